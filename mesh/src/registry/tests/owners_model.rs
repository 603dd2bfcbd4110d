//! Compares the owners, releases and yanks of one name with a model, for records in any order.
//!
//! A publisher or key goes offline just before its removal, and goes on with any clock. The model ignores what it does.

use alloc::collections::{BTreeMap, BTreeSet};
use core::cmp::Reverse;

use proptest::prelude::*;

use super::{team::*, *};

/// The publisher of each key.
const NAMES: [&str; 5] = ["alice", "bob", "bob", "carol", "dave"];

#[derive(Clone, Copy, Debug)]
enum Action {
    Publish(u64),
    /// Picks one of the known releases.
    Yank(usize),
    Add(usize),
    Remove(usize),
    RemoveKey(usize),
    Confirm,
}

#[derive(Default)]
struct Model {
    /// The earliest first.
    members: Vec<&'static str>,
    former: BTreeSet<&'static str>,
    removed_keys: BTreeSet<usize>,
    /// The key of each version.
    releases: BTreeMap<Reverse<Version>, usize>,
    yanked: BTreeSet<Version>,
}

impl Model {
    fn is_online(&self, key: usize) -> bool {
        !self.removed_keys.contains(&key) && (key == ALICE || !self.former.contains(NAMES[key]))
    }

    fn owners(&self) -> Vec<&'static str> {
        let has_key = |name: &str| (0..=DAVE).any(|key| NAMES[key] == name && !self.removed_keys.contains(&key));
        self.members.iter().copied().filter(|name| !self.former.contains(name) && has_key(name)).collect()
    }

    fn outcome(&self) -> [String; 2] {
        let counts = |(version, key): &(&Reverse<Version>, &usize)| {
            !self.yanked.contains(&version.0) && !self.removed_keys.contains(*key)
        };
        let releases = self.releases.iter().filter(counts);
        [text(self.owners()), text(releases.map(|(version, key)| format!("{}/t@{}", NAMES[*key], version.0)))]
    }
}

struct World {
    team: Team,
    model: Model,
    /// Makes versions differ.
    serial: u64,
}

impl World {
    fn new() -> Self {
        let mut world = Self { team: Team::new(), model: Model::default(), serial: 0 };
        world.model.members.push("bob");
        world.step(BOB, Action::Publish(1), 11);
        world.step(BOB, Action::Add(CAROL), 11);
        world
    }

    fn step(&mut self, who: usize, action: Action, day: u64) {
        let is_online = self.model.is_online(who);
        let is_owner = is_online && self.model.owners().contains(&NAMES[who]);
        let can_change = is_owner || who == ALICE;
        match action {
            Action::Publish(major) => {
                self.serial += 1;
                let version = Version::new(major, self.serial, 0);
                let result = self.team.publish(who, day, &format!("t@{version}"));
                assert!(!is_online || result.is_ok() == is_owner, "{result:?}");
                self.model.releases.extend(is_owner.then_some((Reverse(version), who)));
            }
            Action::Yank(pick) => {
                let (Reverse(version), key) = self.model.releases.iter().cycle().nth(pick).unwrap();
                if !self.model.removed_keys.contains(key) {
                    let result = self.team.append(who, day, &yank(&format!("t@{version}")));
                    assert!(!is_owner || result.is_ok(), "{result:?}");
                    self.model.yanked.extend(is_owner.then(|| version.clone()));
                }
            }
            Action::Add(other) if !self.model.former.contains(NAMES[other]) => {
                let is_done = self.team.set(who, day, &format!("{}/t", NAMES[other]), true).is_ok();
                assert!(!is_online || can_change || !is_done);
                if is_done && can_change && !self.model.members.contains(&NAMES[other]) {
                    self.model.members.push(NAMES[other]);
                }
            }
            Action::Remove(other) if self.model.owners().contains(&NAMES[other]) => {
                let is_done = self.team.set(who, day, &format!("{}/t", NAMES[other]), false).is_ok();
                assert!(!is_online || is_done == (can_change && self.model.owners().len() > 1));
                if is_done && can_change {
                    self.model.former.insert(NAMES[other]);
                    // Until the confirmation, an earlier member can answer a removal by removing its author.
                    let place = |key: usize| self.model.members.iter().position(|name| *name == NAMES[key]);
                    if place(other) <= place(who) {
                        self.spread(who);
                        self.confirm();
                    }
                }
            }
            Action::RemoveKey(other) if other != ALICE && self.model.owners() != [NAMES[other]] => {
                self.team.append(ALICE, 10, &Record::Remove(key(other))).unwrap();
                self.model.removed_keys.insert(other);
                self.spread(ALICE);
            }
            Action::Confirm => self.confirm(),
            _ => {}
        }
        self.spread(who);
    }

    fn confirm(&mut self) {
        let (alice, peer) = &mut self.team.0[ALICE];
        sync(alice, *peer);
        alice.confirm_owners(START, Duration::from_secs(10 * DAY));
        self.spread(ALICE);
    }

    fn spread(&mut self, from: usize) {
        for to in (0..=DAVE).filter(|to| *to != from && self.model.is_online(*to)) {
            self.team.tell(from, to);
        }
    }

    /// All records but the admissions, which a follower needs before it takes a key's index.
    fn records(&self) -> Vec<(usize, Record)> {
        let mut records = Vec::new();
        for (author, (node, _)) in self.team.0.iter().enumerate() {
            let entries = node.ledger.get(&key(author)).map(|saved| index::entries(&saved.index).unwrap());
            records.extend(entries.iter().flatten().map(|entry| (author, entry.decode().unwrap().unwrap())));
        }
        records.retain(|(_, record)| !matches!(record, Record::Admit(..)));
        records
    }
}

fn outcome<'a>(keys: &[septa_core::PeerId], records: impl Iterator<Item = &'a (usize, Record)>) -> [String; 2] {
    let mut all = Catalogue::new(keys[ALICE]);
    all.extend(keys[ALICE], NAMES.iter().zip(keys).map(|(name, key)| Record::Admit(name.parse().unwrap(), *key)));
    for (author, record) in records {
        all.extend(keys[*author], [record.clone()]);
    }

    // Full names and dependencies lead to the same releases as the bare name.
    let names = BTreeSet::from(NAMES).into_iter().map(|name| format!("{name}/t").parse().unwrap());
    let mut by_full_name = Vec::from_iter(names.flat_map(|name| all.releases(&name)));
    by_full_name.sort_by_key(|release| Reverse(&release.version));
    assert_eq!(text(by_full_name), available(&all));
    [text(all.owners(&"t".parse().unwrap())), available(&all)]
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        4 => (1..4u64).prop_map(Action::Publish),
        3 => (0..8usize).prop_map(Action::Yank),
        3 => (0..=DAVE).prop_map(Action::Add),
        4 => (0..=DAVE).prop_map(Action::Remove),
        1 => (0..=DAVE).prop_map(Action::RemoveKey),
        1 => Just(Action::Confirm),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn shuffled_records_give_what_the_model_predicts(
        steps in prop::collection::vec((0..=DAVE, action(), 1..30u64), 0..30),
        orders in prop::collection::vec(prop::collection::vec(any::<u16>(), 100), 3),
    ) {
        let mut world = World::new();
        for (who, action, day) in steps {
            world.step(who, action, day);
        }
        let keys = Vec::from_iter((0..=DAVE).map(key));
        let records = world.records();
        for ranks in orders {
            let mut shuffled = Vec::from_iter(ranks.iter().cycle().zip(&records));
            shuffled.sort_by_key(|(rank, _)| **rank);
            prop_assert_eq!(outcome(&keys, shuffled.into_iter().map(|(_, record)| record)), world.model.outcome());
        }
        let of_newcomer = records.iter().filter(|(author, _)| !world.model.removed_keys.contains(author));
        prop_assert_eq!(outcome(&keys, of_newcomer), world.model.outcome());
    }
}

#[test]
fn a_removal_and_the_records_around_it_give_one_result_in_every_order() {
    let mut world = World::new();
    let earlier = world.records();
    world.step(CAROL, Action::Publish(2), 12);
    world.step(BOB, Action::Remove(CAROL), 20);
    world.step(CAROL, Action::Publish(1), 12);
    world.step(CAROL, Action::Yank(1), 12);
    world.step(CAROL, Action::Remove(BOB), 12);
    let keys = Vec::from_iter((0..=DAVE).map(key));
    let later = Vec::from_iter(world.records().into_iter().filter(|record| !earlier.contains(record)));
    assert_eq!(later.len(), 5);

    for mut number in 0..120 {
        let mut rest = later.clone();
        let mut order = earlier.clone();
        while !rest.is_empty() {
            let choices = rest.len();
            order.push(rest.remove(number % choices));
            number /= choices;
        }
        assert_eq!(outcome(&keys, order.iter()), ["bob", "carol/t@2.2.0 bob/t@1.1.0"]);
    }
}
