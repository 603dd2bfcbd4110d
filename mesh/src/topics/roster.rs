//! Tells the application which peers have joined and left a topic.
//!
//! Changes are not queued as they happen, because peers could then fill memory. The current peers are compared with
//! those that the application knows, when it asks.

use alloc::collections::{BTreeSet, VecDeque};

use septa_core::PeerId;

use crate::gossip::Gossip;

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

    pub(super) fn next(&mut self, gossip: &Gossip, topic: &str) -> Option<PeerChange> {
        if self.changes.is_empty() && self.may_have_changed(gossip, topic) {
            let current: BTreeSet<PeerId> = gossip.peers(topic).collect();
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
