//! The age of stored bans.

use core::time::Duration;

use crate::{
    Instant,
    node::{Snapshot, WallTime},
};

/// How long bans have been running since they were stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BanAge {
    /// Time between the store and the start of this process, by the wall clock.
    before: Duration,
    /// When the last successful store was taken.
    stored: Instant,
    /// When the last store was taken, successful or not.
    pub(super) taken: Instant,
}

impl BanAge {
    pub(crate) fn new(now: Instant) -> Self {
        Self { before: Duration::ZERO, stored: now, taken: now }
    }

    /// Creates the age for a restored node. All bans of a snapshot were saved at the same time.
    pub(crate) fn restored(snapshot: &Snapshot, now: Instant, wall: WallTime) -> Self {
        let saved = snapshot.bans.first().map(|record| record.saved);
        let before = saved.map_or(Duration::ZERO, |saved| wall.saturating_duration_since(saved));
        Self { before, ..Self::new(now) }
    }

    pub(super) fn at(&self, now: Instant) -> Duration {
        self.before.saturating_add(now.saturating_duration_since(self.stored))
    }
}
