//! Incremental snapshots, so that the cost of saving depends on the number of changes, not on the size of the book.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use super::ban_age::BanAge;
use crate::{
    Instant, PeerId,
    node::{BanRecord, BanSubject, KnownPeer, Node, Snapshot, WallTime},
};

/// Changes to a [`Snapshot`] since it was taken or last updated.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Changes {
    /// Time by which to age the snapshot's bans. Those in [`bans`](Self::bans) are already up to date.
    pub passed: Duration,
    /// When the changes were taken.
    pub saved: WallTime,
    /// Peers that are new or have changed.
    pub peers: Vec<KnownPeer>,
    /// Peers that are no longer known.
    pub removed_peers: Vec<PeerId>,
    /// Bans and remembered offences that are new or have changed.
    pub bans: Vec<BanRecord>,
    /// Bans that were lifted, and offences that were forgotten.
    pub removed_bans: Vec<BanSubject>,
}

impl Snapshot {
    /// Applies changes to the snapshot. O(n) in its size.
    pub fn apply(&mut self, changes: &Changes) {
        let peers = core::mem::take(&mut self.peers).into_iter().map(|known| (known.peer, known));
        let mut peers: BTreeMap<PeerId, KnownPeer> = peers.collect();
        peers.extend(changes.peers.iter().map(|known| (known.peer, known.clone())));
        for peer in &changes.removed_peers {
            peers.remove(peer);
        }
        self.peers = peers.into_values().collect();

        let aged = self.bans.iter().map(|record| (record.subject, record.after(changes.passed, changes.saved)));
        let mut bans: BTreeMap<BanSubject, BanRecord> = aged.collect();
        bans.extend(changes.bans.iter().map(|record| (record.subject, *record)));
        for subject in &changes.removed_bans {
            bans.remove(subject);
        }
        self.bans = bans.into_values().collect();
    }
}

impl Node {
    /// Returns the changes since the last call of [`changes_stored`](Self::changes_stored). `wall` is the current
    /// time.
    ///
    /// Returns `None` if the changes are not known: take and store a full [`snapshot`](Self::snapshot) instead. This
    /// happens until the first snapshot is stored, unless the node was [restored](Self::restored) from one. It also
    /// happens when the number of changes exceeds the limit on peers or bans.
    pub fn changes(&mut self, now: Instant, wall: WallTime) -> Option<Changes> {
        let now = now.max(self.now);
        self.ban_age.taken = now;
        let peers = self.book.changed.take();
        let bans = self.bans.changed.take();
        let mut changes = Changes { passed: self.ban_age.at(now), saved: wall, ..Changes::default() };
        for peer in peers? {
            match self.book.get(&peer, now, wall) {
                Some(known) => changes.peers.push(known),
                None => changes.removed_peers.push(peer),
            }
        }

        for subject in bans? {
            match self.bans.to_record(subject, now, wall) {
                Some(record) => changes.bans.push(record),
                None => changes.removed_bans.push(subject),
            }
        }
        Some(changes)
    }

    /// Reports that the last [`changes`](Self::changes), or the snapshot in their place, were stored.
    pub fn changes_stored(&mut self) {
        self.book.changed.stored();
        self.bans.changed.stored();
        self.ban_age = BanAge::new(self.ban_age.taken);
    }
}
