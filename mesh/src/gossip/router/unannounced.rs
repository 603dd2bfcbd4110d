//! Finds the topics of a peer whose subscriptions have not arrived.
//!
//! rust-libp2p sends them only on its first connection to a peer, and no message asks for them again. So they are lost
//! whenever two connections overlap: after crossing dials, or if this node restarts before the peer has noticed. Such a
//! peer is sent two messages that it ignores unless it has joined the topic:
//!
//! * One PRUNE. The peer may have this node in its mesh, and then grafts it again if that mesh is small.
//! * IHAVE, until it requests a message.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Gossip, repair::Scope};
use crate::gossip::state::{
    implementation::Implementation,
    keys::TopicKey,
    peer::{Dialect, PeerState},
    peer_set::Slot,
};

/// Heartbeats for which the subscriptions are awaited. The messages of that time can still be offered.
const GREETING_HEARTBEATS: u8 = 3;
/// A backoff of 0 would stand for the default, a minute.
const SHORTEST_BACKOFF: Duration = Duration::from_secs(1);

fn is_unannounced(peer: &PeerState) -> bool {
    peer.implementation == Implementation::Other
        && peer.heartbeats_without_greeting.is_some_and(|count| count >= GREETING_HEARTBEATS)
}

impl Gossip {
    /// Runs at each heartbeat.
    pub(super) fn probe_unannounced(&mut self) {
        let mut overdue = Vec::new();
        let mut unannounced = Vec::new();
        for (slot, peer) in self.peers.iter_mut() {
            let Some(count) = &mut peer.heartbeats_without_greeting else { continue };
            *count = count.saturating_add(1);
            if *count == GREETING_HEARTBEATS {
                overdue.push(slot);
            }
            if is_unannounced(peer) {
                unannounced.push(slot);
            }
        }
        for slot in overdue {
            self.presume_topics(slot);
        }

        unannounced.retain(|slot| self.gets_gossip(*slot));
        if unannounced.is_empty() {
            return;
        }

        for slot in &unannounced {
            self.prompt_grafts(*slot);
        }
        for (key, name) in self.cache.topics() {
            let subscribers = self.subscribers(key);
            let unknown = unannounced.iter().copied().filter(|slot| !subscribers.contains(*slot)).collect();
            for slot in self.choose(unknown, self.config.gossip_peers) {
                // The peer has ignored any earlier offer on this topic, so a wrong form of ids has cost nothing yet.
                if let Some(peer) = self.peers.get_mut(slot)
                    && let Dialect::Probed(form) = peer.dialect
                {
                    peer.dialect = Dialect::Guessed(form);
                }
                self.offer(key, &name, slot, Scope::Probe);
            }
        }
    }

    fn prompt_grafts(&mut self, slot: Slot) {
        let Some(peer) = self.peers.get(slot) else { return };
        if peer.heartbeats_without_greeting != Some(GREETING_HEARTBEATS) {
            return;
        }

        let id = peer.id;
        let unknown = self.topics.iter().filter(|(_, topic)| !topic.subscribers.contains(slot));
        for key in unknown.map(|(key, _)| *key).collect::<Vec<_>>() {
            let backoff = self.backoffs.remaining(self.now, &id, key).unwrap_or(SHORTEST_BACKOFF);
            self.prune(key, slot, backoff);
        }
    }

    /// Takes a request for a message as a subscription, if the peer has announced none.
    pub(super) fn infer_subscription(&mut self, key: TopicKey, slot: Slot) {
        if self.peers.get(slot).is_some_and(is_unannounced) && !self.subscribers(key).contains(slot) {
            self.add_subscriber(key, slot);
            self.graft_if_needed(key, slot);
        }
    }
}
