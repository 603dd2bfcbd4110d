//! Converts between Septa's time and that of quinn.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{self, Duration, SystemTime},
};

use septa_core::Instant;

/// quinn subtracts delays from the current time, which must not reach before the start of the system.
const HEADROOM: Duration = Duration::from_secs(24 * 3600);

/// A `std` instant cannot be created, only read. quinn uses nothing but differences, so any origin gives the same run.
#[derive(Debug)]
pub(crate) struct Clock {
    origin: time::Instant,
    /// For the tokens of Retry packets, which only this endpoint reads.
    nanos: AtomicU64,
}

impl Clock {
    #[expect(clippy::disallowed_methods, reason = "the value has no effect")]
    pub(crate) fn new() -> Self {
        Self { origin: time::Instant::now() + HEADROOM, nanos: AtomicU64::new(0) }
    }

    pub(crate) fn set(&self, now: Instant) {
        self.nanos.store(now.as_nanos(), Relaxed);
    }

    pub(crate) fn to_std(&self, now: Instant) -> time::Instant {
        self.origin.checked_add(Duration::from_nanos(now.as_nanos())).unwrap_or(self.origin)
    }

    pub(crate) fn to_core(&self, at: time::Instant) -> Instant {
        Instant::EPOCH.saturating_add(at.saturating_duration_since(self.origin))
    }
}

impl quinn_proto::TimeSource for Clock {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(self.nanos.load(Relaxed))
    }
}
