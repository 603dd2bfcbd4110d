//! Token buckets.

use core::time::Duration;

use crate::{Instant, validation::Checker};

/// Longest time that an empty bucket can take to refill. A slower rate limit would amount to a ban.
pub const MAX_FILL_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// The rate of a token bucket, which starts with `burst` tokens and regains one every `interval`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rate {
    /// Capacity of the bucket: the number of events allowed at once.
    pub burst: u32,
    /// Time to regain one token. `burst` times `interval` must not exceed [`MAX_FILL_TIME`].
    pub interval: Duration,
}

impl Rate {
    /// Returns a rate of `count` events a second, all of which can come at once.
    pub fn per_second(count: u32) -> Self {
        Self { burst: count, interval: Duration::from_secs(1).checked_div(count).unwrap_or(MAX_FILL_TIME) }
    }

    pub(crate) fn validate_into(&self, check: &mut Checker, burst: &'static str, interval: &'static str) {
        check.nonzero([(burst, self.burst)]);
        check.nonzero([(interval, self.interval)]);
        check.ordered(interval, "MAX_FILL_TIME / burst", self.fill_time() <= MAX_FILL_TIME);
    }

    /// Takes a token from a bucket that will be full at `full_at`. Returns the new `full_at`, or `None` if the bucket
    /// is empty.
    ///
    /// That instant is the bucket's whole state. Each token moves it by one interval, so there is no rounding or drift.
    /// A new bucket is full at any earlier time.
    pub fn take(self, full_at: Instant, now: Instant) -> Option<Instant> {
        let full_at = full_at.max(now).saturating_add(self.interval);
        // Once time saturates, every bucket would look full, so refuse instead.
        let has_token = full_at != Instant::NEVER && full_at.saturating_duration_since(now) <= self.fill_time();
        has_token.then_some(full_at)
    }

    pub(crate) fn fill_time(&self) -> Duration {
        self.interval.saturating_mul(self.burst)
    }
}

/// A token bucket that starts full.
#[derive(Clone, Debug)]
pub(crate) struct TokenBucket {
    rate: Rate,
    full_at: Instant,
    latest: Instant,
}

impl TokenBucket {
    pub(crate) fn new(rate: Rate) -> Self {
        Self { rate, full_at: Instant::EPOCH, latest: Instant::EPOCH }
    }

    /// Takes a token. Returns false if the bucket is empty.
    pub(crate) fn try_take(&mut self, now: Instant) -> bool {
        self.latest = self.latest.max(now);
        let taken = self.rate.take(self.full_at, self.latest);
        self.full_at = taken.unwrap_or(self.full_at);
        taken.is_some()
    }

    /// Whether the bucket is full, and therefore equivalent to a new one.
    #[cfg(test)]
    pub(crate) fn is_full(&self, now: Instant) -> bool {
        self.full_at <= now.max(self.latest)
    }
}
