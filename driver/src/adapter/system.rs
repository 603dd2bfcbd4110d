//! Time and randomness of the operating system.

use std::{
    fmt, io,
    sync::{Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use septa_core::{Instant, Seed};

/// The monotonic clock of the operating system, counted from the creation of this value.
#[derive(Clone, Copy, Debug)]
pub struct MonotonicClock(std::time::Instant);

impl MonotonicClock {
    /// Creates a clock whose epoch is the current time.
    #[expect(clippy::disallowed_methods, reason = "adapters are where time comes from")]
    pub fn new() -> Self {
        Self(std::time::Instant::now())
    }

    /// Returns the time since the epoch.
    pub fn now(&self) -> Instant {
        Instant::from_nanos(u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }
}

impl Default for MonotonicClock {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns the time since 1970, or zero if the system clock is set to an earlier time.
#[expect(clippy::disallowed_methods, reason = "adapters are where time comes from")]
pub fn unix_time() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Reads an unpredictable seed from the operating system.
///
/// # Errors
/// The operating system provides no randomness.
pub fn new_seed() -> io::Result<Seed> {
    Ok(OsSeeds::new()?.draw())
}

/// A source of unpredictable seeds, derived from one seed of the operating system.
pub struct OsSeeds(Mutex<Seed>);

impl OsSeeds {
    /// Reads the root seed from the operating system.
    ///
    /// # Errors
    /// The operating system provides no randomness.
    #[expect(clippy::disallowed_methods, reason = "adapters are where randomness comes from")]
    pub fn new() -> io::Result<Self> {
        let mut root = [0; 32];
        getrandom::fill(&mut root).map_err(io::Error::other)?;
        Ok(Self(Mutex::new(Seed::from_bytes(root))))
    }

    /// Returns a new seed on each call.
    pub fn draw(&self) -> Seed {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).child("runtime")
    }
}

impl fmt::Debug for OsSeeds {
    /// Does not print the seed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OsSeeds")
    }
}
