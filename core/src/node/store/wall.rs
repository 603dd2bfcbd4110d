//! The wall clock, which the node does not trust.

use core::time::Duration;

/// The wall clock time as reported by the driver: whole seconds since 1970-01-01T00:00:00Z, without leap seconds.
///
/// It can be negative, stand still or jump either way. No timer depends on it; it only bridges the time between two
/// processes. Arithmetic saturates.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub struct WallTime(i64);

impl WallTime {
    /// Creates the time `secs` seconds after 1970, or before it if negative.
    pub const fn from_secs(secs: i64) -> Self {
        Self(secs)
    }

    /// Seconds since 1970.
    pub const fn as_secs(self) -> i64 {
        self.0
    }

    /// `self + duration`, rounded down to whole seconds.
    pub const fn saturating_add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add_unsigned(duration.as_secs()))
    }

    /// `self - earlier`, or zero if `earlier` is later.
    pub const fn saturating_duration_since(self, earlier: Self) -> Duration {
        if self.0 > earlier.0 { Duration::from_secs(self.0.abs_diff(earlier.0)) } else { Duration::ZERO }
    }
}
