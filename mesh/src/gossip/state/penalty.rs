//! One counter for each peer's misbehaviour. It falls by a point a second.

use alloc::collections::BTreeMap;
use core::time::Duration;

use septa_core::{Instant, PeerId};

/// For a message that every implementation refuses.
pub(crate) const INVALID: u32 = 20;
/// For a message that the application has rejected.
pub(crate) const REJECTED: u32 = 10;
/// For each GRAFT within a backoff but the first.
pub(crate) const EARLY_GRAFT: u32 = 10;
/// For a mesh peer that delivers too little. It does not add up, because an honest peer can have nothing to deliver.
pub(crate) const SILENT: u32 = 10;
/// Maximum number of disconnected peers whose penalty is kept. Stops changing identities from filling memory.
const MAX_DEPARTED: usize = 4096;

/// Holds the instant at which the counter reaches zero, so that decay costs nothing.
#[derive(Clone, Copy, Default)]
pub(crate) struct Penalty(Option<Instant>);

impl Penalty {
    pub(crate) fn new(now: Instant, points: u32) -> Self {
        Self(Some(now.saturating_add(Duration::from_secs(points.into()))))
    }

    pub(crate) fn points(self, now: Instant) -> u32 {
        let Some(end) = self.0 else { return 0 };
        u32::try_from(end.as_nanos().saturating_sub(now.as_nanos()).div_ceil(1_000_000_000)).unwrap_or(u32::MAX)
    }
}

/// The penalties of disconnected peers, so that reconnecting does not clear one.
#[derive(Default)]
pub(crate) struct Departed(BTreeMap<PeerId, Penalty>);

impl Departed {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, peer: &PeerId) -> Penalty {
        self.0.get(peer).copied().unwrap_or_default()
    }

    pub(crate) fn take(&mut self, peer: &PeerId) -> Penalty {
        self.0.remove(peer).unwrap_or_default()
    }

    pub(crate) fn keep(&mut self, now: Instant, peer: PeerId, penalty: Penalty) {
        if penalty.points(now) > 0 && self.0.len() < MAX_DEPARTED {
            self.0.insert(peer, penalty);
        }
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, penalty| penalty.points(now) > 0);
    }
}
