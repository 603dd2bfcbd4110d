//! A topic that this node has joined.

use alloc::{boxed::Box, collections::BTreeMap, sync::Arc};

use septa_core::{Instant, metrics::Tally};

use super::{
    peer_set::{PeerSet, Slot},
    rates::Rates,
};
use crate::gossip::TopicConfig;

#[derive(Default)]
pub(crate) struct Topic {
    pub(crate) name: Arc<str>,
    pub(crate) config: TopicConfig,
    pub(crate) subscribers: PeerSet,
    /// Rises with each change of the subscribers.
    pub(crate) revision: u64,
    /// A subset of the subscribers.
    pub(crate) mesh: PeerSet,
    /// The subscribers that are forwarded every message even if they are outside the mesh, and until when.
    pub(crate) fed: BTreeMap<Slot, Instant>,
    /// The subscribers that have shown another source of messages, in this period and in the previous one.
    pub(crate) supplied: [PeerSet; 2],
    /// Peers that have sent a GRAFT within their current backoff.
    pub(crate) warned: PeerSet,
    /// Only with an expected rate.
    pub(crate) audit: Option<Box<Audit>>,
    /// Only with a rate.
    pub(crate) rates: Option<Box<Rates>>,
    pub(crate) published: u64,
    pub(crate) delivered: u64,
    pub(crate) dropped: Tally,
}

/// Counts deliveries for a period.
pub(crate) struct Audit {
    pub(crate) end: Instant,
    /// The deliveries of each peer that has been in the mesh since the period began.
    pub(crate) deliveries: BTreeMap<Slot, u64>,
    /// Peers outside the mesh that have delivered a message of another author first.
    pub(crate) repairers: PeerSet,
    /// Mesh peers and authors that have delivered a message first.
    pub(crate) leaders: PeerSet,
    /// New messages from all peers.
    pub(crate) received: u64,
    /// New messages from repairers.
    pub(crate) repaired: u64,
    /// Whether the mesh did its job in the period before.
    pub(crate) was_sound: bool,
}

impl Audit {
    pub(crate) fn new(end: Instant, mesh: &PeerSet, was_sound: bool) -> Self {
        let deliveries = mesh.iter().map(|slot| (slot, 0)).collect();
        Self {
            end,
            deliveries,
            repairers: PeerSet::default(),
            leaders: PeerSet::default(),
            received: 0,
            repaired: 0,
            was_sound,
        }
    }
}

impl Topic {
    pub(crate) fn set_subscriber(&mut self, slot: Slot, is_subscriber: bool) {
        let has_changed = if is_subscriber { self.subscribers.insert(slot) } else { self.subscribers.remove(slot) };
        self.revision = self.revision.saturating_add(has_changed.into());
        if !is_subscriber {
            self.fed.remove(&slot);
            for peers in &mut self.supplied {
                peers.remove(slot);
            }
        }
    }

    pub(crate) fn leave_mesh(&mut self, slot: Slot) -> bool {
        if let Some(audit) = &mut self.audit {
            audit.deliveries.remove(&slot);
            audit.repairers.remove(slot);
        }
        self.mesh.remove(slot)
    }

    /// Counts the peer's first copy of a valid message.
    pub(crate) fn credit(&mut self, slot: Slot) {
        if let Some(count) = self.audit.as_mut().and_then(|audit| audit.deliveries.get_mut(&slot)) {
            *count = count.saturating_add(1);
        }
    }

    /// Counts a new message, which `senders` delivered before it was forwarded.
    pub(crate) fn credit_first(&mut self, senders: &PeerSet, is_from_author: bool) {
        let Some(audit) = &mut self.audit else { return };
        let is_repair = !is_from_author && !senders.iter().any(|slot| self.mesh.contains(slot));
        audit.received = audit.received.saturating_add(1);
        audit.repaired = audit.repaired.saturating_add(is_repair.into());

        let first = if is_repair { &mut audit.repairers } else { &mut audit.leaders };
        for slot in senders.iter() {
            first.insert(slot);
        }
        for slot in senders.iter() {
            self.credit(slot);
        }
    }

    /// Whether the mesh cannot be relied on, so that messages are offered to every subscriber.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.audit.as_ref().is_some_and(|audit| !audit.was_sound || !audit.repairers.is_empty())
    }
}
