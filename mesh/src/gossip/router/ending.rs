//! Decides which messages a shutdown delivers, or else reports as lost.
//!
//! These are always this node's own messages. Once the mesh ends, no repair follows, so they then also include the
//! forwarded messages that a peer may get from no other node.

use core::mem;

use super::Gossip;
use crate::gossip::state::{
    peer::Forwarded,
    peer_set::Slot,
    queue::{Purpose, Queued},
    session::RESUME_TIME,
};

impl Gossip {
    /// Notes a message that the peer's stream has taken.
    pub(super) fn note_written(&mut self, slot: Slot, message: &Queued) {
        let topic = message.envelope.topic;
        if message.purpose != Purpose::Publish
            && self.depends(topic, slot)
            && let Some(peer) = self.peers.get_mut(slot)
        {
            let is_only_topic = peer.forwarded.is_none_or(|it| it.topic == Some(topic) || it.until <= self.now);
            let until = self.now.saturating_add(RESUME_TIME);
            peer.forwarded = Some(Forwarded { topic: is_only_topic.then_some(topic), until });
        }
    }

    /// Notes that the mesh is closed, or that its node has begun to shut down.
    pub(super) fn begin_ending(&mut self) {
        if mem::replace(&mut self.is_ending, true) {
            return;
        }
        for slot in self.peers.slots().iter() {
            if self.owes_written(slot) {
                self.peers.wake(slot);
            }
        }
    }

    /// Whether the mesh ends while the peer's stream can still hold messages that the peer gets from no other node.
    pub(super) fn owes_written(&self, slot: Slot) -> bool {
        let is_owed = |it: Forwarded| self.now < it.until && it.topic.is_none_or(|topic| self.depends(topic, slot));
        self.is_ending && self.peers.get(slot).and_then(|peer| peer.forwarded).is_some_and(is_owed)
    }

    /// Counts the queued messages for a peer that are delivered or reported as lost.
    pub(super) fn owed_to(&self, slot: Slot) -> usize {
        match self.peers.get(slot).and_then(|peer| peer.traffic.as_ref()) {
            None => 0,
            Some(traffic) if self.is_ending && traffic.is_relied_on => {
                traffic.queue.load().messages.saturating_add(self.backlog.len(slot))
            }
            Some(traffic) => traffic.queue.own().saturating_add(self.backlog.own(slot)),
        }
    }
}
