//! Own messages that were published to no peer, and wait for subscribers.

use alloc::{collections::VecDeque, vec::Vec};

use septa_core::Instant;

use super::{
    keys::TopicKey,
    peer_set::{PeerSet, Slot},
    queue::{Load, Queued},
};
use crate::gossip::Config;

#[derive(Default)]
pub(crate) struct Held {
    messages: VecDeque<Entry>,
    load: Load,
    /// Messages that made room for others before any peer got them. Counted until a later one expires.
    displaced: usize,
}

struct Entry {
    message: Queued,
    /// The connected peers that got it. Stops a peer from getting copies by subscribing again and again.
    told: PeerSet,
    /// Whether any peer got it.
    is_released: bool,
}

impl Held {
    pub(crate) fn bytes(&self) -> usize {
        self.load.bytes
    }

    /// Counts the recent messages that no peer got.
    pub(crate) fn unreleased(&self) -> usize {
        self.messages.iter().filter(|entry| !entry.is_released).count().saturating_add(self.displaced)
    }

    /// Adds a message. Returns how many of the oldest were dropped for it.
    pub(crate) fn push(&mut self, config: &Config, message: Queued) -> usize {
        let before = self.messages.len();
        while !self.load.admits(config, message.len()) {
            if self.pop_oldest().is_some_and(|oldest| !oldest.is_released) {
                self.displaced = self.displaced.saturating_add(1);
            }
        }
        let dropped = before.saturating_sub(self.messages.len());

        self.load.add(message.len());
        self.messages.push_back(Entry { message, told: PeerSet::default(), is_released: false });
        dropped
    }

    /// Returns the topic's messages that the peer has not had yet.
    pub(crate) fn release(&mut self, now: Instant, topic: TopicKey, slot: Slot) -> Vec<Queued> {
        let mut released = Vec::new();
        for entry in self.messages.iter_mut().filter(|entry| entry.message.envelope.topic == topic) {
            if entry.told.insert(slot) {
                entry.is_released = true;
                released.push(Queued { since: now, ..entry.message.clone() });
            }
        }
        released
    }

    pub(crate) fn forget(&mut self, slot: Slot) {
        for entry in &mut self.messages {
            entry.told.remove(slot);
        }
    }

    pub(crate) fn expire(&mut self, now: Instant, config: &Config) {
        while self.messages.front().is_some_and(|first| first.message.since.saturating_add(config.hold_time) < now) {
            self.pop_oldest();
            self.displaced = 0;
        }
    }

    fn pop_oldest(&mut self) -> Option<Entry> {
        let oldest = self.messages.pop_front()?;
        self.load.remove(oldest.message.len());
        Some(oldest)
    }
}
