//! Messages that wait for the application's verdict.

use alloc::{collections::BTreeMap, sync::Arc};

use septa_core::Instant;

use super::{
    cache::Envelope,
    peer_set::{PeerSet, Slot},
    queue::Load,
};
use crate::gossip::{Config, Message, Ticket};

/// A message whose signature holds.
pub(crate) struct Verified {
    pub(crate) envelope: Arc<Envelope>,
    pub(crate) message: Message,
    pub(crate) fingerprint: u64,
    /// The connected peers that have sent these very bytes.
    pub(crate) senders: PeerSet,
}

#[derive(Default)]
pub(crate) struct Pending {
    /// Each with its deadline. A later ticket has a later one.
    waiting: BTreeMap<Ticket, (Instant, Verified)>,
    load: Load,
    issued: u64,
}

impl Pending {
    pub(crate) fn load(&self) -> Load {
        self.load
    }

    pub(crate) fn admits(&self, config: &Config, len: usize) -> bool {
        self.load.messages < config.max_pending_messages
            && self.load.bytes.saturating_add(len) <= config.max_pending_bytes
    }

    /// Whether more than three quarters are in use.
    pub(crate) fn is_crowded(&self, config: &Config) -> bool {
        let is_high = |used: usize, max: usize| used.saturating_mul(4) > max.saturating_mul(3);
        is_high(self.load.messages, config.max_pending_messages) || is_high(self.load.bytes, config.max_pending_bytes)
    }

    pub(crate) fn insert(&mut self, deadline: Instant, verified: Verified) -> Ticket {
        self.issued = self.issued.saturating_add(1);
        self.load.add(verified.envelope.frame.len());
        self.waiting.insert(Ticket(self.issued), (deadline, verified));
        Ticket(self.issued)
    }

    pub(crate) fn add_sender(&mut self, ticket: Ticket, slot: Slot) -> bool {
        self.waiting.get_mut(&ticket).is_some_and(|(_, verified)| verified.senders.insert(slot))
    }

    pub(crate) fn take(&mut self, ticket: Ticket) -> Option<Verified> {
        let (_, verified) = self.waiting.remove(&ticket)?;
        self.load.remove(verified.envelope.frame.len());
        Some(verified)
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = (Ticket, &Message)> {
        self.waiting.iter().map(|(ticket, (_, verified))| (*ticket, &verified.message))
    }

    /// The ticket that ends first, and when.
    pub(crate) fn first(&self) -> Option<(Ticket, Instant)> {
        self.waiting.first_key_value().map(|(ticket, (deadline, _))| (*ticket, *deadline))
    }

    pub(crate) fn forget(&mut self, slot: Slot) {
        for (_, verified) in self.waiting.values_mut() {
            verified.senders.remove(slot);
        }
    }
}
