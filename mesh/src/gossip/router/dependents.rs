//! Subscribers that may get a topic's messages from no other peer, such as the clients of a hub.
//!
//! Gossipsub assumes that a peer outside the mesh has other neighbours. No message tells whether it has, so this node
//! reads the standard control messages as evidence, which works with every implementation.
//!
//! A peer outside the mesh is *fed*, which means that it is forwarded every message, in these cases:
//!
//! * It has just subscribed, has dialed this node, and does not listen. Its GRAFT can come much later.
//! * It was pruned for lack of room. A peer that finds no other mesh grafts again after each backoff, and so stays fed.
//! * It has requested a message that a mesh would have brought it long before.
//!
//! A peer that has never sent an id cannot be offered messages. If it shows no other source, it is sent each message in
//! the message's last heartbeat of gossip.
//!
//! Feeding ends after a time, or when the peer sends IDONTWANT or PRUNE. A Septa node with a complete mesh answers a
//! duplicate from outside its mesh with IDONTWANT, so a large mesh pays for a wrong guess with about one copy.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use super::Gossip;
use crate::gossip::{
    score::Threshold,
    state::{
        cache::Envelope,
        keys::TopicKey,
        peer::Dialect,
        peer_set::{PeerSet, Slot},
        queue::{Purpose, Queued},
    },
};

/// Heartbeats for which a peer is fed beyond its backoff. go- and js-libp2p can graft 17 heartbeats after its end.
const FEED_HEARTBEATS: u32 = 30;
/// Evidence of another source lasts between one and two times this many heartbeats.
const EVIDENCE_HEARTBEATS: u64 = 15;

impl Gossip {
    /// Feeds a subscriber that cannot join the mesh for the time of `backoff`.
    pub(super) fn feed(&mut self, key: TopicKey, slot: Slot, backoff: Duration) {
        // A node without a mesh is a bootstrapper, which is meant to forward nothing.
        if self.config.mesh_size == 0 || self.is_barred(slot) {
            return;
        }
        let until = self.after(backoff.saturating_add(self.config.heartbeats(FEED_HEARTBEATS)));
        if let Some(topic) = self.topics.get_mut(&key).filter(|topic| topic.subscribers.contains(slot)) {
            let end = topic.fed.entry(slot).or_insert(until);
            *end = until.max(*end);
        }
    }

    /// Feeds a peer that has requested a message, if that shows that no mesh serves the peer.
    ///
    /// `has_requested_all` tells that the peer has requested a whole offer which could not name all that it may lack.
    pub(super) fn feed_if_starved(&mut self, slot: Slot, answer: &Queued, has_requested_all: bool) {
        let key = answer.envelope.topic;
        let (Some(cached), Some(peer)) = (self.cache.get(answer.serial), self.peers.get(slot)) else { return };
        // Every newcomer requests the messages from before its arrival, and a recent one can be on its way.
        let is_overdue =
            peer.connected_at <= cached.since && cached.since.saturating_add(self.config.heartbeat) <= self.now;
        if is_overdue && (has_requested_all || self.depends(key, slot)) {
            self.feed(key, slot, Duration::ZERO);
            self.catch_up(key, slot);
        }
    }

    /// Feeds a new subscriber that no other peer can dial, until it has had the time to graft.
    pub(super) fn feed_if_client(&mut self, key: TopicKey, slot: Slot) {
        if self.peers.get(slot).is_some_and(|peer| !peer.is_outbound && peer.listens == Some(false)) {
            self.feed(key, slot, Duration::ZERO);
        }
    }

    /// Sends a new mesh peer the messages that have passed it since its arrival, unless it has another source.
    ///
    /// Offers would not do: a mesh peer gets none while the form of its ids is a guess, and none follow a shutdown.
    pub(super) fn welcome(&mut self, key: TopicKey, slot: Slot) {
        self.stop_feeding(key, slot);
        if self.depends(key, slot) {
            self.send_missed(key, slot);
        }
    }

    /// Sends a fed peer the messages that have passed it since its arrival.
    pub(super) fn catch_up(&mut self, key: TopicKey, slot: Slot) {
        if self.topics.get(&key).is_some_and(|topic| topic.fed.contains_key(&slot)) {
            self.send_missed(key, slot);
        }
    }

    /// Queues the cached messages since the peer's arrival that it was neither sent nor offered.
    fn send_missed(&mut self, key: TopicKey, slot: Slot) {
        let Some(peer) = self.peers.get_mut(slot) else { return };
        if !peer.traffic().caught_up.insert(key) {
            return;
        }
        for (serial, envelope) in self.cache.unannounced(key, slot, peer.connected_at) {
            self.enqueue(slot, &Queued { envelope, serial: Some(serial), purpose: Purpose::Forward, since: self.now });
        }
    }

    /// Sends the messages whose gossip ends now to a peer that cannot be offered them, unless it has another source.
    pub(super) fn send_unofferable(&mut self, key: TopicKey, slot: Slot) {
        let Some(peer) = self.peers.get(slot).filter(|peer| matches!(peer.dialect, Dialect::Probed(_))) else { return };
        if self.config.mesh_size == 0 || self.is_barred(slot) || !self.depends(key, slot) {
            return;
        }

        let arrival = peer.connected_at;
        for serial in Vec::from_iter(self.cache.unoffered(key, slot, self.history_gossip.saturating_sub(1))) {
            if let Some(cached) = self.cache.get(Some(serial)).filter(|cached| arrival <= cached.since) {
                let envelope = cached.envelope.clone();
                self.enqueue(
                    slot,
                    &Queued { envelope, serial: Some(serial), purpose: Purpose::Forward, since: self.now },
                );
            }
        }
    }

    /// Notes that the peer has had a message of the topic that it did not get from this node, and did not write.
    pub(super) fn note_other_source(&mut self, key: TopicKey, slot: Slot) {
        if let Some(topic) = self.topics.get_mut(&key) {
            topic.supplied[0].insert(slot);
        }
        if let Some(peer) = self.peers.get_mut(slot) {
            peer.forwarded.take_if(|forwarded| forwarded.topic == Some(key));
        }
    }

    pub(super) fn stop_feeding(&mut self, key: TopicKey, slot: Slot) {
        if let Some(topic) = self.topics.get_mut(&key) {
            topic.fed.remove(&slot);
        }
    }

    /// Tells a peer that has sent a duplicate to stop feeding this node, if the mesh is complete without the peer.
    pub(super) fn decline_feeding(&mut self, slot: Slot, envelope: &Envelope) {
        let (Some(topic), Some(peer)) = (self.topics.get(&envelope.topic), self.peers.get(slot)) else { return };
        let is_needed = topic.mesh.contains(slot) || topic.mesh.len() < self.config.mesh_low.max(1);
        // An author sends its messages to every subscriber.
        if is_needed || envelope.is_by(&peer.id) || self.is_flooded(slot) || !peer.reads_idontwant {
            return;
        }
        if let Some(form) = peer.dialect.form() {
            self.peers.send(slot, |control| control.decline(&envelope.id(form)));
        }
    }

    /// Whether the peer may have no other source for the topic's messages.
    pub(super) fn depends(&self, key: TopicKey, slot: Slot) -> bool {
        self.topics.get(&key).is_none_or(|topic| {
            topic.fed.contains_key(&slot) || !topic.supplied.iter().any(|peers| peers.contains(slot))
        })
    }

    /// The peers to which a topic's messages are forwarded.
    pub(super) fn forwarded_to(&self, key: TopicKey) -> PeerSet {
        let mut peers = self.mesh_of(key);
        for slot in self.topics.get(&key).into_iter().flat_map(|topic| topic.fed.keys()) {
            if !self.is_below(*slot, Threshold::Mesh) {
                peers.insert(*slot);
            }
        }
        self.with_flooded(key, peers)
    }

    /// Runs at each heartbeat.
    pub(super) fn age_dependents(&mut self) {
        for topic in self.topics.values_mut() {
            topic.fed.retain(|_, until| self.now < *until);
            if self.heartbeat_count.is_multiple_of(EVIDENCE_HEARTBEATS) {
                topic.supplied[1] = mem::take(&mut topic.supplied[0]);
            }
        }
    }
}
