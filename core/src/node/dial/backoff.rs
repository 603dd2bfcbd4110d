//! The delay before a peer is dialed again.

use core::time::Duration;

use crate::{InvalidConfig, validation::Checker};

/// The delays between failed dials of a peer.
///
/// Delays double from `initial` up to `max`, once for each delay that has run out. Jitter keeps peers that lost the
/// same listener from all reconnecting at once. Durations are rounded down to whole nanoseconds and limited to 584
/// years.
///
/// After a full peer has closed an idle connection to make room, the delay is at least 16 times `initial`. A call or a
/// message for that peer still dials at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    /// Delay after the first failure, before jitter. A lower value reconnects sooner but dials more often. Default: 1
    /// s.
    pub initial: Duration,
    /// Longest delay. A higher value dials unreachable peers less often but notices their return later. Default: 5 min.
    pub max: Duration,
    /// Uptime after which a connection resets the peer's failure count. A connection that fails sooner adds to the
    /// count, so a lower value redials unstable peers more often. A graceful close is not a failure unless the peer is
    /// [transient](crate::node::Intent::Transient): a persistent peer is redialed after `initial`. Default: 60 s.
    pub reset_after: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { initial: Duration::from_secs(1), max: Duration::from_secs(5 * 60), reset_after: Duration::from_secs(60) }
    }
}

impl Backoff {
    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        check.nonzero([("backoff.initial", self.initial), ("backoff.reset_after", self.reset_after)]);
        check.ordered("backoff.initial", "backoff.max", self.initial <= self.max);
        check.finish()
    }

    /// Returns the delay after `failures` earlier failures, with jitter from the 64 bits of `random`.
    ///
    /// With d = min(`initial` x 2^`failures`, `max`), the delay is uniform in [d, 1.25 d], capped at `max`. If d is
    /// `max`, it is uniform in [0.75 d, d].
    pub fn delay(&self, failures: u32, random: u64) -> Duration {
        let max = nanos(self.max);
        let base = nanos(doubled(self.initial, failures, self.max));
        let spread = base / 4;
        let (least, most) =
            if base < max { (base, base.saturating_add(spread).min(max)) } else { (base.saturating_sub(spread), base) };
        let choices = u128::from(most.abs_diff(least)).saturating_add(1);
        let offset = choices.saturating_mul(random.into()) >> 64;
        Duration::from_nanos(least.saturating_add(u64::try_from(offset).unwrap_or(u64::MAX)))
    }
}

/// `base` x 2^`times`, but at most `max`.
pub(crate) fn doubled(base: Duration, times: u32, max: Duration) -> Duration {
    let factor = 1_u128.checked_shl(times).unwrap_or(u128::MAX);
    let product = u128::from(nanos(base)).saturating_mul(factor);
    u64::try_from(product).map_or(max, |product| Duration::from_nanos(product).min(max))
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
