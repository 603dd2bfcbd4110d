//! Tells the application which peers have joined and left a topic.
//!
//! Changes are not queued as they happen, because peers could then fill memory. The current peers are compared with
//! those that the application knows, when it asks.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use septa_core::{Instant, PeerId};

use crate::gossip::Gossip;

/// How long a peer can take to subscribe again on its new connection, before it has left.
pub(super) const MOVE_TIMEOUT: Duration = Duration::from_secs(5);

/// A change of the connected peers that have joined a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(alias("Subscribed", "Unsubscribed", "NeighborUp", "NeighborDown"))]
pub enum PeerChange {
    /// The peer has subscribed, or has connected as a subscriber.
    Joined(PeerId),
    /// The peer has unsubscribed or disconnected.
    Left(PeerId),
}

#[derive(Default)]
pub(super) struct Roster {
    /// The peers that the application knows once it has taken `changes`.
    peers: BTreeSet<PeerId>,
    changes: VecDeque<PeerChange>,
    /// Those of `peers` that move to another connection, and until when they still count.
    moving: BTreeMap<PeerId, Instant>,
    /// The revision of the topic's subscribers that `peers` is from.
    revision: Option<u64>,
    /// Whether the application has found no change, and waits for an event.
    pub(super) is_awaited: bool,
}

impl Roster {
    /// Whether [`next`](Self::next) is worth a call.
    pub(super) fn may_have_changed(&self, gossip: &Gossip, topic: &str) -> bool {
        !self.changes.is_empty() || self.revision != gossip.revision_of_peers(topic)
    }

    pub(super) fn await_move(&mut self, peer: PeerId, until: Instant) {
        if self.peers.contains(&peer) {
            self.moving.insert(peer, until);
        }
    }

    pub(super) fn forget_move(&mut self, peer: &PeerId) {
        if self.moving.remove(peer).is_some() {
            self.revision = None;
        }
    }

    /// Gives up the peers that have not come back in time. Returns when the next one is due.
    pub(super) fn end_moves(&mut self, now: Instant) -> Option<Instant> {
        let before = self.moving.len();
        self.moving.retain(|_, until| now < *until);
        if self.moving.len() < before {
            self.revision = None;
        }
        self.moving.values().min().copied()
    }

    pub(super) fn next(&mut self, gossip: &Gossip, topic: &str) -> Option<PeerChange> {
        if self.changes.is_empty() && self.may_have_changed(gossip, topic) {
            let mut current: BTreeSet<PeerId> = gossip.peers(topic).collect();
            self.moving.retain(|peer, _| !current.contains(peer));
            current.extend(self.moving.keys());

            let left = self.peers.difference(&current).copied().map(PeerChange::Left);
            let joined = current.difference(&self.peers).copied().map(PeerChange::Joined);
            self.changes = left.chain(joined).collect();
            self.peers = current;
            self.revision = gossip.revision_of_peers(topic);
        }

        self.is_awaited = self.changes.is_empty();
        self.changes.pop_front()
    }
}
