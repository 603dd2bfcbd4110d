//! Enforces the rates of a topic. Stops floods of valid messages.
//!
//! A message that exceeds a rate does not count as seen, so a later copy can still pass. No peer is penalised for it,
//! because a forwarder need not have the same rates.

use alloc::boxed::Box;

use septa_core::{Instant, PeerId, node::Rate};

use super::Gossip;
use crate::gossip::{
    Loss, Signing,
    state::{keys::TopicKey, peer_set::Slot, rates::Rates},
    wire::Message,
};

impl Gossip {
    /// Sets the rates of a joined topic, and refills its buckets. Returns false if the topic is not joined.
    ///
    /// A message that exceeds a rate is neither delivered nor forwarded, and no peer is penalised for it.
    ///
    /// * `forwarder` limits the new messages of each connected peer, before their signatures are checked. Half of the
    ///   burst is reserved for authors that this node has heard before, so invented ones cannot crowd them out.
    /// * `author` limits the messages of each author, and counts only those whose signature holds. Its excess does not
    ///   count against a forwarder. This node keeps to it with half the burst: [`publish`](Self::publish) then fails as
    ///   for full queues. It has no effect with [`Signing::Unsigned`].
    #[doc(alias = "rate limit")]
    pub fn set_rates(&mut self, topic: &str, forwarder: Option<Rate>, author: Option<Rate>) -> bool {
        let author = author.filter(|_| self.config.signing == Signing::Signed);
        let rates = forwarder.or(author).map(|_| Box::new(Rates::new(forwarder, author)));
        let Some(topic) = self.topics.get_mut(&self.keys.topic(topic)) else { return false };
        topic.rates = rates;
        true
    }

    fn rates(&self, topic: TopicKey) -> Option<&Rates> {
        self.topics.get(&topic)?.rates.as_deref()
    }

    /// Whether the author has no token. A forged name gains nothing, so this can precede the check of the signature.
    pub(super) fn exceeds_rate(&self, topic: TopicKey, author: &PeerId) -> bool {
        let authors = self.rates(topic).and_then(|rates| rates.authors.as_ref());
        authors.is_some_and(|authors| !authors.has_token(self.now, self.keys.hash(author.as_bytes()), false))
    }

    /// Counts a message whose signature holds.
    pub(super) fn charge_author(&mut self, topic: TopicKey, author: &PeerId) {
        if let Some(authors) = self.topics.get_mut(&topic).and_then(|topic| topic.rates.as_mut()?.authors.as_mut()) {
            authors.take(self.now, self.keys.hash(author.as_bytes()));
        }
    }

    /// Counts a message that is about to be checked.
    pub(super) fn charge_forwarder(&mut self, topic: TopicKey, slot: Slot, message: &Message<'_>) -> Result<(), Loss> {
        let forwarders = self.topics.get_mut(&topic).and_then(|topic| topic.rates.as_mut()?.forwarders.as_mut());
        let (Some(forwarders), Some(peer)) = (forwarders, self.peers.get(slot)) else { return Ok(()) };
        let via = peer.id;
        let author = message.origin().map(|origin| origin.author);
        let remembers_authors = self.config.signing == Signing::Signed && self.config.replay_window;
        let is_new = |author: PeerId| author != via && !self.replays.knows(self.keys.hash(author.as_bytes()));
        let forwarder = self.keys.hash(via.as_bytes());
        if !forwarders.has_token(self.now, forwarder, remembers_authors && author.is_some_and(is_new)) {
            return Err(Loss::ForwarderRate);
        }

        forwarders.take(self.now, forwarder);
        Ok(())
    }

    /// Returns when this node's own rate lets it publish again, if it does not now.
    pub(super) fn own_pause(&self, topic: TopicKey) -> Option<Instant> {
        self.rates(topic)?.own_pause(self.now)
    }

    /// Counts an own message.
    pub(super) fn charge_own(&mut self, topic: TopicKey) {
        if let Some(rates) = self.topics.get_mut(&topic).and_then(|topic| topic.rates.as_mut()) {
            rates.take_own(self.now);
            self.publishable_at = self.publishable_at.min(rates.own_pause(self.now).unwrap_or(Instant::NEVER));
        }
    }

    /// Finds the next end of a pause. The deadline only advances the time, which a waiting publisher needs.
    pub(super) fn end_own_pauses(&mut self) {
        if self.publishable_at <= self.now {
            let ends = self.topics.keys().filter_map(|topic| self.own_pause(*topic));
            self.publishable_at = ends.min().unwrap_or(Instant::NEVER);
        }
    }
}
