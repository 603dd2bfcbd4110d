//! The upkeep of each topic's mesh: GRAFT, PRUNE and backoffs (gossipsub 1.1).
//!
//! A shutdown sends no PRUNE, because the backoff would outlast a restart.

use alloc::vec::Vec;
use core::time::Duration;

use super::Gossip;
use crate::gossip::{
    score::{Conduct, Threshold},
    state::{
        control::MeshChange,
        keys::TopicKey,
        peer_set::{PeerSet, Slot},
    },
};

/// A GRAFT this early is refused without a penalty. py-libp2p rounds the start of a backoff down to a second.
const BACKOFF_ROUNDING: Duration = Duration::from_secs(1);

impl Gossip {
    pub(super) fn mesh_of(&self, key: TopicKey) -> PeerSet {
        self.topics.get(&key).map(|topic| topic.mesh.clone()).unwrap_or_default()
    }

    fn is_outbound(&self, slot: Slot) -> bool {
        self.peers.get(slot).is_some_and(|peer| peer.is_outbound)
    }

    pub(super) fn is_barred(&self, slot: Slot) -> bool {
        self.is_below(slot, Threshold::Mesh)
    }

    fn can_graft(&self, key: TopicKey, slot: Slot) -> bool {
        !self.is_barred(slot)
            && !self.is_flooded(slot)
            && self.peers.get(slot).is_some_and(|peer| self.backoffs.allow_graft(self.now, &peer.id, key))
    }

    /// The subscribers that can be grafted.
    pub(super) fn candidates(&self, key: TopicKey) -> impl Iterator<Item = Slot> {
        let mesh = self.mesh_of(key);
        self.subscribers(key).iter().filter(move |slot| !mesh.contains(*slot) && self.can_graft(key, *slot))
    }

    /// Grafts a new subscriber without waiting for the heartbeat, if the mesh is small.
    pub(super) fn graft_if_needed(&mut self, key: TopicKey, slot: Slot) {
        if self.topics.get(&key).is_some_and(|topic| topic.mesh.len() < self.config.mesh_low)
            && self.can_graft(key, slot)
        {
            self.graft(key, slot);
        }
    }

    /// Grafts at most `count` of `candidates`. Returns how many.
    pub(super) fn graft_some(&mut self, key: TopicKey, candidates: Vec<Slot>, count: usize) -> usize {
        let chosen = self.choose(candidates, count);
        for slot in &chosen {
            self.graft(key, *slot);
        }
        chosen.len()
    }

    fn graft(&mut self, key: TopicKey, slot: Slot) {
        if let Some(topic) = self.topics.get_mut(&key)
            && topic.mesh.insert(slot)
        {
            topic.warned.remove(slot);
            self.peers.send(slot, |control| control.change(&topic.name, MeshChange::Graft));
            self.observe(slot, Conduct::JoinedMesh(key));
            self.welcome(key, slot);
        }
    }

    /// Removes the peer from the mesh or refuses it, and tells it so.
    pub(super) fn prune(&mut self, key: TopicKey, slot: Slot, backoff: Duration) {
        self.send_prune(key, slot, backoff, false);
    }

    /// Prunes a peer for no fault of its own. With peer exchange, it is told of other subscribers.
    pub(super) fn prune_with_peers(&mut self, key: TopicKey, slot: Slot, backoff: Duration) {
        self.send_prune(key, slot, backoff, self.prune_exchange.is_some() && !self.is_barred(slot));
    }

    fn send_prune(&mut self, key: TopicKey, slot: Slot, backoff: Duration, lists_peers: bool) {
        if self.floodsub.contains(slot) {
            return;
        }
        let (Some(topic), Some(peer)) = (self.topics.get_mut(&key), self.peers.get(slot)) else { return };
        let was_member = topic.leave_mesh(slot);
        self.backoffs.extend(peer.id, key, self.now.saturating_add(backoff));
        self.peers.send(slot, |control| control.change(&topic.name, MeshChange::prune(backoff, lists_peers)));
        if was_member {
            self.observe(slot, Conduct::LeftMesh(key));
        }
    }

    /// Removes a peer that has left the mesh itself. A GRAFT that still waits would now break its backoff.
    pub(super) fn drop_from_mesh(&mut self, key: TopicKey, slot: Slot) {
        if let Some(topic) = self.topics.get_mut(&key)
            && topic.leave_mesh(slot)
        {
            self.peers.send(slot, |control| control.cancel_change(&topic.name));
            self.observe(slot, Conduct::LeftMesh(key));
        }
    }

    pub(super) fn handle_graft(&mut self, name: &[u8], slot: Slot) {
        let key = self.keys.topic(name);
        // An explicit peer that grafts has not made this node explicit, and would count on a mesh link.
        let is_refused = self.is_barred(slot) || self.is_flooded(slot);
        let (Some(topic), Some(peer)) = (self.topics.get_mut(&key), self.peers.get(slot)) else {
            return self.handle_stray_graft(key, name, slot);
        };
        if topic.mesh.contains(slot) {
            // Both ends have grafted. If ours is still queued, it could only cross a later PRUNE.
            return self.peers.send(slot, |control| control.cancel_change(&topic.name));
        }
        if let Some(rest) = self.backoffs.remaining(self.now, &peer.id, key) {
            // The first may have crossed our PRUNE, or come from a peer that has restarted.
            if !topic.warned.insert(slot) && rest > BACKOFF_ROUNDING {
                self.penalise_early_graft(slot, rest);
            }
            self.feed(key, slot, rest);
            self.prune(key, slot, rest);
            return self.catch_up(key, slot);
        }

        topic.warned.remove(slot);
        let is_full = topic.mesh.len() >= self.config.mesh_high;
        if is_refused {
            return self.prune(key, slot, self.config.prune_backoff);
        }
        if is_full && !(peer.is_outbound && self.config.mesh_size > 0) {
            self.prune_for_room(key, slot);
            return self.catch_up(key, slot);
        }
        topic.mesh.insert(slot);
        self.peers.send(slot, |control| control.cancel_change(&topic.name));
        self.observe(slot, Conduct::JoinedMesh(key));
        self.add_subscriber(key, slot);
        self.welcome(key, slot);
    }

    /// A GRAFT for a topic that is not joined must create no state (GHSA-g3g5-x568-qvqx).
    ///
    /// The exception is a topic whose leaving is still queued. If it is joined again, the peer never learns of that.
    fn handle_stray_graft(&mut self, key: TopicKey, name: &[u8], slot: Slot) {
        if let Some(peer) = self.peers.get(slot)
            && let Some(name) = peer.traffic.as_ref().and_then(|traffic| traffic.control.leaving(name))
        {
            let backoff = self.config.unsubscribe_backoff;
            self.backoffs.extend(peer.id, key, self.now.saturating_add(backoff));
            self.peers.send(slot, |control| control.change(&name, MeshChange::prune(backoff, false)));
        }
    }

    pub(super) fn handle_prune(&mut self, key: TopicKey, slot: Slot, seconds: Option<u64>) {
        let Some(id) = self.peers.get(slot).map(|peer| peer.id) else { return };
        // A topic that was just left still has backoffs, which a PRUNE that crossed ours can extend.
        if self.topics.contains_key(&key) || self.backoffs.remaining(self.now, &id, key).is_some() {
            let asked = seconds.filter(|seconds| *seconds > 0).map_or(self.config.prune_backoff, Duration::from_secs);
            self.backoffs.extend(id, key, self.after(asked.min(self.config.max_backoff)));
            self.drop_from_mesh(key, slot);
            self.stop_feeding(key, slot);
        }
    }

    /// Brings the mesh within its bounds.
    pub(super) fn maintain_mesh(&mut self, key: TopicKey) {
        for slot in self.mesh_of(key).iter() {
            if self.is_barred(slot) {
                self.prune(key, slot, self.config.prune_backoff);
            }
        }
        let mesh = self.mesh_of(key);
        let mut size = mesh.len();
        let is_small = size < self.config.mesh_low.max(1);
        let lacking =
            self.config.mesh_outbound.saturating_sub(mesh.iter().filter(|slot| self.is_outbound(*slot)).count());
        if lacking > 0 {
            let outbound = self.subscribers(key).iter().filter(|slot| self.is_outbound(*slot) && !mesh.contains(*slot));
            let candidates = outbound.filter(|slot| self.can_graft(key, *slot)).collect();
            size = size.saturating_add(self.graft_some(key, candidates, lacking));
        }
        if size > self.config.mesh_high {
            self.cut_mesh(key);
        } else if is_small {
            self.graft_some(key, self.candidates(key).collect(), self.config.mesh_size.saturating_sub(size));
        }
    }

    /// Keeps the required outbound peers, and of the others those with the best scores and the lowest penalties.
    fn cut_mesh(&mut self, key: TopicKey) {
        let mut members = self.choose(self.mesh_of(key).iter().collect(), usize::MAX);
        members.sort_by_key(|slot| self.points(*slot));
        if let Some(scorer) = &self.scorer {
            scorer.put_best_first(&mut members);
        }

        let outbound = members.iter().copied().filter(|slot| self.is_outbound(*slot));
        let required: PeerSet = outbound.take(self.config.mesh_outbound).collect();
        members.sort_by_key(|slot| !required.contains(*slot));
        for slot in members.into_iter().skip(self.config.mesh_size) {
            self.prune_for_room(key, slot);
        }
    }

    /// Prunes a peer because the mesh is full. The peer may have no other neighbour, so it still gets the messages.
    fn prune_for_room(&mut self, key: TopicKey, slot: Slot) {
        self.prune_with_peers(key, slot, self.config.prune_backoff);
        self.feed(key, slot, self.config.prune_backoff);
    }
}
