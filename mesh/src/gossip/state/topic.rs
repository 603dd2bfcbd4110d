//! A topic that this node has joined.

use alloc::{boxed::Box, collections::BTreeMap, sync::Arc, vec::Vec};

use septa_core::{Instant, PeerId};

use super::peer_set::{PeerSet, Slot};
use crate::gossip::{Loss, TopicConfig};

#[derive(Default)]
pub(crate) struct Topic {
    pub(crate) name: Arc<str>,
    pub(crate) config: TopicConfig,
    pub(crate) subscribers: PeerSet,
    /// A subset of the subscribers.
    pub(crate) mesh: PeerSet,
    /// Peers that have sent a GRAFT within their current backoff.
    pub(crate) warned: PeerSet,
    /// At most one for each cause.
    pub(crate) losses: Vec<Losses>,
    /// Only with an expected rate.
    pub(crate) audit: Option<Box<Audit>>,
}

/// Messages dropped for one cause.
pub(crate) struct Losses {
    pub(crate) cause: Loss,
    pub(crate) count: u64,
    pub(crate) last_peer: PeerId,
    pub(crate) last_at: Instant,
}

/// Counts deliveries for a period.
pub(crate) struct Audit {
    pub(crate) end: Instant,
    /// The deliveries of each peer that has been in the mesh since the period began.
    pub(crate) deliveries: BTreeMap<Slot, u64>,
    /// Peers outside the mesh that have delivered a message of another author first.
    pub(crate) repairers: PeerSet,
    pub(crate) published: u64,
    /// Whether the mesh did its job in the period before.
    pub(crate) was_sound: bool,
}

impl Topic {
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

    /// Whether the mesh cannot be relied on, so that messages are offered to every subscriber.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.audit.as_ref().is_some_and(|audit| !audit.was_sound || !audit.repairers.is_empty())
    }
}
