//! Peers that get every message and are in no mesh: explicit peers (gossipsub 1.1) and those that speak floodsub.
//!
//! A floodsub peer is sent everything on one lasting stream. That is the floodsub of go-libp2p, and of the gossipsub
//! routers of js- and rust-libp2p.

use alloc::vec::Vec;

use septa_core::{AddressError, Instant, Multiaddr, PeerId, ToMultiaddr, machine::Wish};

use super::Gossip;
use crate::gossip::{
    score::Threshold,
    state::{
        keys::TopicKey,
        peer_set::{PeerSet, Slot},
    },
};

/// Heartbeats after which the addresses of disconnected explicit peers are added again, as the book can drop them.
const RELEARN_HEARTBEATS: u64 = 10;

/// Only the application adds entries.
#[derive(Default)]
pub(super) struct ExplicitPeers {
    pub(super) ids: Vec<PeerId>,
    addrs: Vec<(PeerId, Multiaddr)>,
    /// Those that are connected.
    pub(super) slots: PeerSet,
}

impl Gossip {
    /// Sends a peer every message of its topics, and accepts its messages whatever its score or penalty. Returns its id.
    ///
    /// `address` ends in the peer's id, or is only that id. Further calls add further addresses. The peer is dialed
    /// whenever it is not connected. It is in no mesh, so it should make this node an explicit peer, too. This node's
    /// own id is skipped, so that all nodes can use one list.
    ///
    /// # Errors
    /// The address is invalid, or does not end in `/p2p/PEER_ID`. Nothing has changed.
    #[doc(alias("WithDirectPeers", "directPeers"))]
    pub fn add_explicit_peer(&mut self, now: Instant, address: impl ToMultiaddr) -> Result<PeerId, AddressError> {
        let parsed = address.to_multiaddr()?;
        if let Some(peer) = parsed.peer_id().filter(|_| parsed.without_peer().is_none()) {
            self.make_explicit(now, &peer);
            return Ok(peer);
        }

        let (peer, addr) = address.to_peer()?;
        if peer != self.identity.peer_id() && self.explicit.addrs.iter().all(|(_, known)| *known != addr) {
            self.explicit.addrs.push((peer, addr.clone()));
            self.commands.push_back(Wish::Learn { peer, addr, source: None });
        }
        self.make_explicit(now, &peer);
        Ok(peer)
    }

    fn make_explicit(&mut self, now: Instant, peer: &PeerId) {
        self.advance(now);
        if *peer == self.identity.peer_id() || self.explicit.ids.contains(peer) {
            return;
        }
        self.explicit.ids.push(*peer);
        self.commands.push_back(Wish::Keep(*peer));

        let Some((slot, _)) = self.peers.find(peer) else { return };
        self.explicit.slots.insert(slot);
        let meshes = self.topics.iter().filter(|(_, topic)| topic.mesh.contains(slot));
        for key in meshes.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.prune(key, slot, self.config.prune_backoff);
        }
    }

    /// Makes an explicit peer an ordinary one. Its connection stays open. Returns false if it was not explicit.
    pub fn remove_explicit_peer(&mut self, peer: &PeerId) -> bool {
        let Some(index) = self.explicit.ids.iter().position(|id| id == peer) else { return false };
        self.explicit.ids.swap_remove(index);
        self.explicit.addrs.retain(|(id, _)| id != peer);
        self.commands.push_back(Wish::Release(*peer));
        if let Some((slot, _)) = self.peers.find(peer) {
            self.explicit.slots.remove(slot);
        }
        true
    }

    /// Runs at each heartbeat.
    pub(super) fn relearn_explicit_addrs(&mut self) {
        if !self.heartbeat_count.is_multiple_of(RELEARN_HEARTBEATS) || !self.commands.is_empty() {
            return;
        }
        for (peer, addr) in self.explicit.addrs.iter().filter(|(peer, _)| self.peers.find(peer).is_none()) {
            self.commands.push_back(Wish::Learn { peer: *peer, addr: addr.clone(), source: None });
        }
    }

    pub(super) fn is_flooded(&self, slot: Slot) -> bool {
        self.explicit.slots.contains(slot) || self.floodsub.contains(slot)
    }

    /// Adds the subscribers that get every message of a topic to `peers`.
    pub(super) fn with_flooded(&self, key: TopicKey, mut peers: PeerSet) -> PeerSet {
        if self.explicit.slots.is_empty() && self.floodsub.is_empty() {
            return peers;
        }
        for slot in self.subscribers(key).iter() {
            if self.is_flooded(slot) && !self.is_below(slot, Threshold::Publish) {
                peers.insert(slot);
            }
        }
        peers
    }
}
