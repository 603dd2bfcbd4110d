//! What happens when messages arrive faster than they leave.
//!
//! A burst waits in the backlog. If most recipients fall far behind, this node's line is the bottleneck, or the sender
//! is faster than its audience, so the sender has to wait. A minority of slow peers cannot hold up the others, and
//! loses its oldest messages once the backlog is full.

use alloc::vec::Vec;

use super::{Gossip, count};
use crate::gossip::{
    Loss,
    state::{
        keys::TopicKey,
        peer_set::{PeerSet, Slot},
        queue::{Purpose, Queued},
    },
};

impl Gossip {
    /// Keeps a message that has no room in the peer's queue, or else drops it. Returns whether it is kept.
    pub(super) fn overflow(&mut self, slot: Slot, message: &Queued) -> bool {
        // An answer that comes late breaks a promise, and the peer can request the message again.
        if message.purpose == Purpose::Answer || !self.backlog.admits(&self.config, slot, message.len()) {
            self.drop_for(slot, message, Loss::QueueFull);
            return false;
        }
        self.backlog.push(self.now, slot, message);
        while let Some((oldest, peers)) = self.backlog.evict(&self.config) {
            for slot in peers.iter() {
                self.drop_for(slot, &oldest, Loss::QueueFull);
            }
        }
        true
    }

    pub(super) fn drop_for(&mut self, slot: Slot, message: &Queued, cause: Loss) {
        let Some(peer) = self.peers.get(slot).map(|peer| peer.id) else { return };
        // The carrier reports the messages for a peer that is gone.
        let is_owed = message.purpose == Purpose::Publish || self.depends(message.envelope.topic, slot);
        if self.is_ending && is_owed && cause == Loss::QueueFull {
            count(self.undelivered.entry(peer).or_default(), 1);
        }
        self.report_missed(&message.envelope.name, peer, cause);
        self.offer_later(slot, message);
    }

    pub(super) fn drop_backlog(&mut self, slot: Slot, cause: Loss) {
        while let Some(message) = self.backlog.remove_next(slot) {
            self.drop_for(slot, &message, cause);
        }
    }

    /// Drops the backlog of stalled peers, and outdated messages. Runs at each heartbeat.
    pub(super) fn expire_backlog(&mut self) {
        for slot in self.backlog.find_stalled(self.now) {
            self.drop_backlog(slot, Loss::QueueFull);
        }

        // A peer with other sources could take a very late copy for a new message, or for a replay.
        let max_age = self.config.seen_time.checked_div(4).unwrap_or_default();
        for slot in self.backlog.readers().iter() {
            while let Some(oldest) = self.backlog.peek(slot)
                && oldest.since.saturating_add(max_age) <= self.now
                && !self.depends(oldest.envelope.topic, slot)
                && let Some(oldest) = self.backlog.remove_next(slot)
            {
                self.drop_for(slot, &oldest, Loss::QueueFull);
            }
        }
        self.release_senders();
    }

    /// Whether most of `recipients` are far behind, and have no other source.
    ///
    /// Peers with other sources do not count as behind, or the nodes of a busy mesh would wait for each other.
    pub(super) fn is_congested(&self, key: TopicKey, recipients: impl Iterator<Item = Slot>) -> bool {
        if !self.backlog.is_crowded(&self.config) {
            return false;
        }
        let is_behind =
            |slot: &Slot| self.backlog.is_far_behind(self.now, &self.config, *slot) && self.depends(key, *slot);
        let (behind, others): (Vec<Slot>, Vec<Slot>) = recipients.partition(is_behind);
        behind.len() > others.len()
    }

    /// Stops reading from the senders of a message while its recipients are congested.
    pub(super) fn hold_up_senders(&mut self, key: TopicKey, senders: &PeerSet, recipients: &PeerSet) {
        if self.is_congested(key, recipients.iter().filter(|slot| !senders.contains(*slot))) {
            self.held_up.extend(senders.iter().map(|slot| (slot, key)));
        }
    }

    /// Reads again from the senders whose recipients have caught up.
    pub(super) fn release_senders(&mut self) {
        for (sender, key) in self.held_up.clone() {
            if !self.is_congested(key, self.forwarded_to(key).iter().filter(|slot| *slot != sender)) {
                self.held_up.remove(&sender);
                self.peers.wake(sender);
            }
        }
    }

    /// Takes the peer's next message from the backlog, unless it is longer than `max_len`.
    pub(super) fn pop_backlog(&mut self, slot: Slot, max_len: usize) -> Option<Queued> {
        let was_behind = !self.held_up.is_empty() && self.backlog.is_far_behind(self.now, &self.config, slot);
        let message = self.backlog.pop(self.now, slot, max_len)?;
        if was_behind && !self.backlog.is_far_behind(self.now, &self.config, slot) {
            self.release_senders();
        }
        Some(message)
    }
}
