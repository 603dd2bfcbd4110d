//! Decides which messages a shutdown delivers, or else reports as lost.
//!
//! These are always this node's own messages. Once the mesh ends, no repair follows, so they then also include the
//! forwarded messages that a peer may get from no other node.

use core::mem;

use super::Gossip;
use crate::gossip::state::{
    keys::TopicKey,
    peer::Forwarded,
    peer_set::Slot,
    queue::{Purpose, Queued},
    session::RESUME_TIME,
};

impl Gossip {
    /// Notes a message that the peer's stream has taken.
    pub(super) fn note_written(&mut self, slot: Slot, message: &Queued) {
        let topic = message.envelope.topic;
        if message.purpose == Purpose::Forward
            && self.depends(topic, slot)
            && let Some(peer) = self.peers.get_mut(slot)
        {
            let since =
                peer.forwarded.filter(|earlier| earlier.topic == topic).map_or(self.now, |earlier| earlier.since);
            peer.forwarded = Some(Forwarded { topic, since, last_at: self.now });
        }
    }

    /// Notes that the mesh is closed, or that its node has begun to shut down.
    pub(super) fn begin_ending(&mut self) {
        if mem::replace(&mut self.is_ending, true) {
            return;
        }
        for slot in self.peers.slots().iter() {
            if self.peers.get(slot).and_then(|peer| peer.forwarded).is_some_and(|it| self.is_only_source(slot, it)) {
                self.unconfirmed.insert(slot);
                self.peers.wake(slot);
            }
        }
    }

    /// Whether messages that the peer gets from no other node can still be in its stream.
    ///
    /// In a small mesh, a peer can take a round trip to show its other source. It can leave meanwhile, without a loss.
    fn is_only_source(&self, slot: Slot, Forwarded { topic, since, last_at }: Forwarded) -> bool {
        let is_current = self.now < last_at.saturating_add(RESUME_TIME) && self.depends(topic, slot);
        is_current && (since.saturating_add(self.config.heartbeat) <= self.now || self.is_hub(topic))
    }

    /// Whether some subscribers find no other mesh, or none can be dialed by another.
    fn is_hub(&self, key: TopicKey) -> bool {
        let listens = |slot| self.peers.get(slot).is_some_and(|peer| peer.listens == Some(true));
        self.topics.get(&key).is_some_and(|topic| !topic.fed.is_empty()) || !self.subscribers(key).iter().any(listens)
    }

    /// Counts the messages for a peer that are delivered or reported as lost.
    ///
    /// Forwarded messages that the stream has already taken count as one, until [`confirm_written`](Self::confirm_written).
    pub(super) fn owed_to(&self, slot: Slot) -> usize {
        let queued = match self.peers.get(slot).and_then(|peer| peer.traffic.as_ref()) {
            None => 0,
            Some(traffic) if self.is_ending && traffic.is_relied_on => {
                traffic.queue.load().messages.saturating_add(self.backlog.len(slot))
            }
            Some(traffic) => traffic.queue.own().saturating_add(self.backlog.own(slot)),
        };
        queued.saturating_add(self.unconfirmed.contains(slot).into())
    }

    /// Returns true once, if the peer's next batch must be empty.
    ///
    /// That batch lowers the [count](Self::owed_to), so the carrier has all earlier output confirmed. Control messages
    /// stay out of it, because a peer that closes at the same time can turn them down.
    pub(super) fn confirm_written(&mut self, slot: Slot) -> bool {
        let is_due = self.unconfirmed.remove(slot);
        if is_due {
            self.peers.wake(slot);
        }
        is_due
    }
}
