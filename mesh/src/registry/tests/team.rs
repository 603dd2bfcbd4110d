//! A team whose members work offline.

use super::*;

pub(super) const ALICE: usize = 0;
pub(super) const BOB: usize = 1;
pub(super) const CAROL: usize = 3;
pub(super) const DAVE: usize = 4;
pub(super) const DAY: u64 = 86_400;

/// Followers that hear of each other only when they meet. Alice has last signed on day 10.
pub(super) struct Team(pub(super) Vec<(Follower, Script)>);

impl Team {
    pub(super) fn new() -> Self {
        let mut team = Self((0..=DAVE).map(|n| member(unpaced(), n)).collect());
        team.0[ALICE].0.append(START, Duration::from_secs(10 * DAY), &admit("dave", DAVE)).unwrap();
        team.meet();
        team
    }

    /// Gives each follower all indexes. Half of them get those in the reverse order.
    pub(super) fn meet(&mut self) {
        let own = |(node, _): &(Follower, Script)| node.ledger.get(&node.key()).cloned();
        let mut indexes = Vec::from_iter(self.0.iter().filter_map(own));
        for (node, peer) in &mut self.0 {
            indexes.iter().for_each(|saved| _ = peer.serve(node, START, saved).unwrap());
            indexes.reverse();
        }
    }

    pub(super) fn publish(&mut self, who: usize, day: u64, text: &str) -> Result<(), String> {
        self.append(who, day, &crate_of(text, who))
    }

    pub(super) fn append(&mut self, who: usize, day: u64, record: &Record) -> Result<(), String> {
        self.0[who].0.append(START, Duration::from_secs(day * DAY), record).map_err(|error| error.to_string())
    }

    pub(super) fn set(&mut self, who: usize, day: u64, name: &str, is_owner: bool) -> Result<(), String> {
        let changed = self.0[who].0.set_owner(START, Duration::from_secs(day * DAY), &name.parse().unwrap(), is_owner);
        changed.map_err(|error| error.to_string())
    }

    /// Gives one follower the index of another.
    pub(super) fn tell(&mut self, from: usize, to: usize) {
        if let Some(saved) = self.0[from].0.ledger.get(&key(from)).cloned() {
            let (node, peer) = &mut self.0[to];
            peer.serve(node, START, &saved).unwrap();
        }
    }

    /// Lets Alice's node catch up with a neighbour, and confirm.
    pub(super) fn confirm(&mut self) {
        self.meet();
        let (node, peer) = &mut self.0[ALICE];
        assert!(!node.has_unconfirmed());
        sync(node, *peer);
        node.confirm_owners(START, Duration::from_secs(10 * DAY));
        assert!(!node.has_unconfirmed());
        self.meet();
    }

    #[track_caller]
    pub(super) fn agrees(&mut self, name: &str, owners: &str, crates: &str) {
        self.meet();
        let name = name.parse().unwrap();
        for (node, _) in &self.0 {
            assert_eq!([text(node.catalogue().owners(&name)), text(node.catalogue().crates(&name))], [owners, crates]);
        }
    }
}

/// The releases of `t` that can be chosen.
pub(super) fn available(catalogue: &Catalogue) -> String {
    let all = catalogue.versions(&"t".parse().unwrap()).unwrap_or_default();
    text(all.into_iter().filter(|release| !catalogue.is_yanked(&release.name, &release.version)))
}

/// Answers the node's current comparison. A long history can have started many, and only the latest counts.
pub(super) fn sync(node: &mut Follower, peer: Script) {
    for round in 0..100 {
        peer.send(node, START, &Message::Compared { round }).unwrap();
    }
    assert!(node.is_synced());
}

pub(super) fn crate_of(text: &str, content: usize) -> Record {
    Record::Release(Package { words: vec![Release::CRATE.into()], ..package(text) }, artifact(&content.to_string()))
}
