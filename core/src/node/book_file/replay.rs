//! Builds a snapshot from entries in the order in which they were written.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use super::entry::{Entry, Passed, Removal};
use crate::{
    PeerId,
    node::{BanRecord, BanSubject, KnownPeer, Snapshot, WallTime},
};

/// The state after the entries so far.
#[derive(Default)]
pub(super) struct Replay {
    peers: BTreeMap<PeerId, KnownPeer>,
    /// Each ban with the value of [`passed`](Self::passed) when it was added.
    bans: BTreeMap<BanSubject, (Duration, BanRecord)>,
    /// How far bans have advanced since the first entry.
    passed: Duration,
    saved: WallTime,
}

impl Replay {
    pub(super) fn add(&mut self, entry: Entry) {
        match entry {
            Entry::Passed(Passed { passed, saved }) => {
                self.passed = self.passed.saturating_add(passed);
                self.saved = saved;
            }
            Entry::Peer(mut known) => {
                // Most peers have one address, in a vector with room for four.
                known.addrs.shrink_to_fit();
                self.peers.insert(known.peer, known);
            }
            Entry::Ban(record) => _ = self.bans.insert(record.subject, (self.passed, record)),
            Entry::Removal(Removal::RemovedPeer(peer)) => _ = self.peers.remove(&peer),
            Entry::Removal(Removal::RemovedBan(subject)) => _ = self.bans.remove(&subject),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.peers.len().saturating_add(self.bans.len())
    }

    /// Returns the snapshot, and whether changes can be appended.
    ///
    /// Appended changes advance all bans by the same time. A ban that a person added with another time would end too
    /// early or too late.
    pub(super) fn finish(self) -> (Snapshot, bool) {
        let total = self.passed;
        let saved = self.saved;
        let bans: Vec<BanRecord> = self
            .bans
            .into_values()
            .map(|(since, record)| match total.saturating_sub(since) {
                Duration::ZERO => record,
                passed => record.after(passed, saved),
            })
            .collect();
        let are_alike = bans.iter().all(|record| record.saved == saved);
        (Snapshot { peers: self.peers.into_values().collect(), bans }, are_alike)
    }
}
