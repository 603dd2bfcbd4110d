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
    /// Each with the peers that got it. Stops a peer from getting copies by subscribing again and again.
    messages: VecDeque<(Queued, PeerSet)>,
    load: Load,
}

impl Held {
    pub(crate) fn bytes(&self) -> usize {
        self.load.bytes
    }

    /// Adds a message. Returns how many of the oldest were dropped for it.
    pub(crate) fn push(&mut self, config: &Config, message: Queued) -> usize {
        let before = self.messages.len();
        while !self.load.admits(config, message.len()) {
            self.drop_oldest();
        }
        let dropped = before.saturating_sub(self.messages.len());
        self.load.add(message.len());
        self.messages.push_back((message, PeerSet::default()));
        dropped
    }

    /// Returns the topic's messages that the peer has not had yet.
    pub(crate) fn release(&mut self, now: Instant, topic: TopicKey, slot: Slot) -> Vec<Queued> {
        let on_topic = self.messages.iter_mut().filter(|(message, _)| message.envelope.topic == topic);
        on_topic
            .filter_map(|(message, told)| told.insert(slot).then(|| Queued { since: now, ..message.clone() }))
            .collect()
    }

    pub(crate) fn forget(&mut self, slot: Slot) {
        self.messages.iter_mut().for_each(|(_, told)| _ = told.remove(slot));
    }

    pub(crate) fn expire(&mut self, now: Instant, config: &Config) {
        while self.messages.front().is_some_and(|(first, _)| first.since.saturating_add(config.hold_time) < now) {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        if let Some((oldest, _)) = self.messages.pop_front() {
            self.load.remove(oldest.len());
        }
    }
}
