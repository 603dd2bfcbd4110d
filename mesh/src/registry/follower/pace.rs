//! A rate limit that delays instead of refusing.

use septa_core::Instant;

use crate::registry::Config;

/// Allows one use for each [`Config::pause`], after a [`Config::burst`].
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Pace {
    /// When the whole burst is available again.
    rested: Option<Instant>,
}

impl Pace {
    /// The earliest instant of the next use.
    pub(super) fn opens(self, config: &Config) -> Instant {
        let credit = Instant::EPOCH.saturating_add(config.pause.saturating_mul(config.burst.saturating_sub(1)));
        Instant::EPOCH.saturating_add(self.rested.unwrap_or(Instant::EPOCH).saturating_duration_since(credit))
    }

    pub(super) fn spend(&mut self, now: Instant, config: &Config) {
        self.rested = Some(self.rested.unwrap_or(now).max(now).saturating_add(config.pause));
    }
}
