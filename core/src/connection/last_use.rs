//! Tells a full node for how long a connection has not been used.
//!
//! Noting the time of each read and write would slow them down. So the counters are compared whenever a timer fires, which
//! keep-alive makes happen every 15 s.

use core::time::Duration;

use crate::Instant;

/// Shortest time between two looks at a connection in use, since a look goes through all its streams.
const MIN_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastUse {
    /// The sum of the counters at the last look. It wraps around.
    counters: u32,
    /// When a look first found that sum.
    since: Option<Instant>,
}

impl LastUse {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.since.is_none_or(|since| now.saturating_duration_since(since) >= MIN_INTERVAL)
    }

    pub(super) fn update(&mut self, now: Instant, counters: u32) {
        if self.since.is_none() || counters != self.counters {
            *self = Self { counters, since: Some(now) };
        }
    }

    /// Returns at least how long the counters have had this sum.
    pub(super) fn unused_for(&self, now: Instant, counters: u32) -> Duration {
        let since = self.since.filter(|_| counters == self.counters);
        since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }
}
