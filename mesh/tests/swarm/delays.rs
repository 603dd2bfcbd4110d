//! The times that messages took to reach their receivers.

use std::{fmt, time::Duration};

/// The time within which a message must arrive despite faults and attacks.
pub(crate) const DEADLINE: Duration = Duration::from_secs(4);

/// One delay for each message and receiver, sorted. A message that never arrived has `Duration::MAX`.
pub(crate) struct Delays(Vec<Duration>);

impl FromIterator<Option<Duration>> for Delays {
    fn from_iter<I: IntoIterator<Item = Option<Duration>>>(delays: I) -> Self {
        let mut delays = Vec::from_iter(delays.into_iter().map(|delay| delay.unwrap_or(Duration::MAX)));
        assert!(!delays.is_empty(), "nothing was measured");
        delays.sort();
        Self(delays)
    }
}

impl Delays {
    pub(crate) fn percentile(&self, percent: usize) -> Duration {
        self.0[(self.0.len() * percent).div_ceil(100) - 1]
    }

    /// The number of deliveries that missed the [`DEADLINE`].
    pub(crate) fn missed(&self) -> usize {
        self.0.len() - self.0.partition_point(|delay| *delay <= DEADLINE)
    }

    pub(crate) fn percent_in_time(&self) -> f64 {
        100.0 - 100.0 * self.missed() as f64 / self.0.len() as f64
    }
}

impl fmt::Display for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3} % of {} within {DEADLINE:?}", self.percent_in_time(), self.0.len())?;
        [50, 99, 100].into_iter().try_for_each(|percent| match self.percentile(percent) {
            Duration::MAX => write!(f, ", p{percent} lost"),
            delay => write!(f, ", p{percent} {} ms", delay.as_millis()),
        })
    }
}
