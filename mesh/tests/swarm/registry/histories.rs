//! Keys with more than one history. Nothing may be lost or replaced, and every conflict must be shown.

use std::{ops::Range, time::Duration};

use septa_mesh::registry::{
    Record, Saved,
    fixtures::{admit, artifact, key, release, save, signed},
};

use super::{
    DAY, Net, TODAY,
    node::{Conduct, Node},
};
use crate::network::{SECOND, UPLOAD_BYTES_PER_SECOND};

const BOB: usize = 1;
const TEAM: Range<usize> = 0..10;
const NEWCOMER: usize = 10;
const SPARE: usize = 11;
const FIRST: (&str, &str) = ("tool@1.0.0", "first");

/// Ten followers, of which Bob has published `FIRST`.
fn team() -> Net {
    let mut net = Net::new(20, UPLOAD_BYTES_PER_SECOND, |_| Vec::new());
    net.link(TEAM, 4);
    net.append(0, TODAY, &admit("bob", BOB));
    net.settle();
    net.publish(BOB, TODAY, &[FIRST]);
    net
}

impl Net {
    fn settle(&mut self) {
        self.swarm.run(20 * SECOND);
    }

    fn publish(&mut self, node: usize, clock: Duration, releases: &[(&str, &str)]) {
        releases.iter().for_each(|(version, content)| self.append(node, clock, &release(version, content)));
        self.settle();
    }

    fn backup(&mut self, node: usize) -> Vec<Saved> {
        save(&mut self.swarm.machine_mut(node).follower)
    }

    fn restart(&mut self, node: usize, signer: usize, saved: Vec<Saved>) {
        self.swarm.restart(node, Node::new(self.swarm.now(), node, signer, saved));
    }

    fn join(&mut self, node: usize) {
        (4..7).for_each(|other| self.swarm.connect(node, other));
        self.settle();
    }

    #[track_caller]
    fn assert_catalogues(&self, nodes: Range<usize>, releases: &[(&str, &str)], conflicts: usize) {
        let mut expected =
            Vec::from_iter(releases.iter().map(|(name, bytes)| (format!("bob/{name}"), artifact(bytes).id)));
        expected.sort();
        for node in nodes {
            let catalogue = self.swarm.machines()[node].follower.catalogue();
            let all = catalogue.search("").into_iter().flat_map(|hit| catalogue.releases(&hit.name));
            let mut found = Vec::from_iter(all.map(|release| (release.to_string(), release.id)));
            found.sort();
            assert_eq!((&found, catalogue.conflicts().len()), (&expected, conflicts), "node {node}");
        }
    }
}

#[test]
fn old_heads_undo_nothing() {
    let (mut net, second) = (team(), ("tool@1.1.0", "second"));
    let old = net.backup(5);
    net.append(BOB, TODAY, &Record::Yank("tool".parse().unwrap(), "1.0.0".parse().unwrap()));
    net.publish(BOB, TODAY, &[second]);
    for node in SPARE..20 {
        net.restart(node, node, old.clone());
        net.swarm.machine_mut(node).conduct = Conduct::Stale;
        (0..=NEWCOMER).for_each(|other| net.swarm.connect(node, other));
    }
    net.settle();
    net.assert_catalogues(NEWCOMER..SPARE, &[FIRST], 0);
    net.join(NEWCOMER);
    net.assert_catalogues(0..SPARE, &[second], 0);
}

#[test]
fn a_thief_replaces_no_version() {
    let mut net = team();
    let stolen = signed(BOB, 2 * TODAY.as_secs(), &[release(FIRST.0, "malware")]);
    net.restart(SPARE, SPARE, vec![signed(0, 0, &[admit("bob", BOB)]), stolen]);
    net.join(SPARE);
    net.join(NEWCOMER);
    net.assert_catalogues(0..SPARE, &[FIRST], 1);

    // The owner replaces the key, and Bob publishes the version again.
    net.append(0, TODAY, &Record::Remove(key(BOB)));
    net.append(0, TODAY, &admit("bob", 2));
    net.settle();
    net.assert_catalogues(0..SPARE, &[], 1);
    net.publish(2, TODAY, &[FIRST]);
    net.assert_catalogues(0..SPARE, &[FIRST], 1);
}

#[test]
fn two_computers_with_a_copied_key_lose_nothing() {
    let mut net = team();
    net.restart(SPARE, BOB, Vec::new());
    net.join(SPARE);
    let names = Vec::from_iter((0..40).map(|n| format!("tool@2.{n}.0")));
    for pair in names.chunks(2) {
        net.append(BOB, TODAY + DAY, &release(&pair[0], ""));
        net.append(SPARE, TODAY - DAY, &release(&pair[1], ""));
        net.swarm.run(SECOND / 3);
    }
    net.swarm.run(60 * SECOND);
    let head = net.swarm.machines()[BOB].follower.head(&key(BOB)).cloned();
    net.join(NEWCOMER);
    net.assert_catalogues(0..SPARE + 1, &Vec::from_iter(names.iter().map(|name| (&**name, "")).chain([FIRST])), 0);
    assert_eq!(net.swarm.machines()[SPARE].follower.head(&key(BOB)), head.as_ref(), "they never stop merging");
}

#[test]
fn a_restored_backup_loses_and_replaces_nothing() {
    let forgotten = [("tool@1.1.0", "seen"), ("tool@1.2.0", "")];
    let offline = [("tool@1.1.0", "rebuilt"), ("new@1.0.0", ""), ("new@2.0.0", "")];
    // Its head number ends up below, at, and above the one that the others have.
    for count in 0..=offline.len() {
        let mut net = team();
        let backup = net.backup(BOB);
        net.publish(BOB, TODAY, &forgotten);
        net.restart(BOB, BOB, backup);
        net.publish(BOB, TODAY, &offline[..count]);
        net.join(BOB);
        net.join(NEWCOMER);
        net.assert_catalogues(2..SPARE, &[&[FIRST], &forgotten[..], &offline[1..count.max(1)]].concat(), count.min(1));
        assert_eq!(net.swarm.machines()[BOB].follower.catalogue().conflicts().len(), count.min(1));
    }
}

#[test]
fn the_registry_works_while_the_owner_is_away_for_a_year() {
    let (mut net, later) = (team(), ("tool@1.1.0", ""));
    // The year passes without heartbeats, as for computers that sleep.
    let next_year = net.swarm.now().saturating_add(365 * DAY);
    (0..20).for_each(|node| net.swarm.machine_mut(node).asleep_until = next_year);
    net.swarm.set_online(0, false);
    net.swarm.run(365 * DAY);
    net.link(1..SPARE, 4);
    net.settle();
    net.assert_catalogues(1..SPARE, &[FIRST], 0);
    net.publish(BOB, TODAY, &[later]);
    net.swarm.set_online(0, true);
    net.join(0);
    net.assert_catalogues(0..SPARE, &[FIRST, later], 0);
}

#[test]
fn clocks_that_jump_do_not_matter() {
    let (mut net, mut published) = (team(), vec![FIRST]);
    let clocks = [TODAY + DAY, TODAY - DAY, Duration::MAX - DAY, Duration::ZERO];
    for (clock, version) in clocks.into_iter().zip(["a@1.0.0", "b@1.0.0", "c@1.0.0", "d@1.0.0"]) {
        net.publish(BOB, clock, &[(version, "")]);
        published.push((version, ""));
        net.assert_catalogues(TEAM, &published, 0);
    }
}
