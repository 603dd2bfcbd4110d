//! Keeps the places that a full node has freed for newcomers.

use core::time::Duration;

use crate::{Instant, PeerId, collections::OrdMap};

/// How long an evicted peer stays out. A waiting caller dials within this time, and a call of the evicted peer itself
/// still has most of its default timeout left.
const TIME_OUTSIDE: Duration = Duration::from_secs(4);

/// The idle peers that were evicted lately, each with the end of its time. Many of them redial at once.
///
/// Bounded by the evictions in that time.
#[derive(Debug, Default)]
pub(crate) struct Evicted(OrdMap<PeerId, Instant>);

impl Evicted {
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId) {
        self.0.retain(|_, until| now < *until);
        self.0.insert(peer, now.saturating_add(TIME_OUTSIDE));
    }

    pub(super) fn contains(&self, now: Instant, peer: &PeerId) -> bool {
        self.0.get(peer).is_some_and(|until| now < *until)
    }
}
