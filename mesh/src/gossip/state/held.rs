//! Own messages that were published to no peer, and wait for subscribers.

use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};

use septa_core::Instant;

use super::{
    cache::Serial,
    keys::TopicKey,
    peer_set::{PeerSet, Slot},
    queue::{Load, Queued},
};
use crate::gossip::Config;

#[derive(Default)]
pub(crate) struct Held {
    messages: VecDeque<Entry>,
    load: Load,
    /// Messages that made room for others, and that no peer got. Counted until a later one expires.
    displaced: usize,
    /// Those of them that the cache may still have, so that a peer can ask for them. The cache's limit bounds them.
    cached: BTreeSet<Serial>,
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
    ///
    /// `first_cached` is the oldest message in the cache.
    pub(crate) fn push(&mut self, config: &Config, message: Queued, first_cached: Serial) -> usize {
        let before = self.messages.len();
        while !self.load.admits(config, message.len()) {
            if let Some(oldest) = self.pop_oldest().filter(|oldest| !oldest.is_released) {
                self.displaced = self.displaced.saturating_add(1);
                self.cached.extend(oldest.message.serial);
            }
        }
        let dropped = before.saturating_sub(self.messages.len());

        while self.cached.first().is_some_and(|serial| *serial < first_cached) {
            self.cached.pop_first();
        }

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

    /// Notes that a peer gets a message from the cache, which may be a displaced one.
    pub(crate) fn handle_served(&mut self, serial: Option<Serial>) {
        if let Some(serial) = serial
            && self.cached.remove(&serial)
        {
            self.displaced = self.displaced.saturating_sub(1);
        }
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
            self.cached.clear();
        }
    }

    fn pop_oldest(&mut self) -> Option<Entry> {
        let oldest = self.messages.pop_front()?;
        self.load.remove(oldest.message.len());
        Some(oldest)
    }
}
