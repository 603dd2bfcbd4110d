//! The limits of the state, and the errors that enforce them.

use core::time::Duration;

use crate::clock::ClockSkew;

/// Maximum length of a key in bytes.
pub const MAX_KEY_LEN: usize = 1024;
/// Maximum length of a value in bytes. Every member holds every value, and other messages wait while one is sent.
pub const MAX_VALUE_LEN: usize = 64 * 1024;
/// Maximum number of caches that have ever been cleared. Stops generated names from filling memory.
pub const MAX_CLEARED: usize = 4096;

/// The settings of the state.
///
/// The quotas stop an application that writes without end from filling every member's memory. They apply to this
/// instance's own writes. Entries from peers are always accepted, or two full halves of a cluster would never converge.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Maximum number of keys, including deleted ones. A deleted key takes at most 40 bytes. Default: 100,000.
    pub max_keys: usize,
    /// Maximum total length of keys and values. A newcomer copies all of it before it is ready. Default: 16 MiB.
    pub max_bytes: usize,
    /// Time between comparisons of state and clock with each peer. A shorter one repairs a missed write sooner, at one
    /// small message for each peer. Must not be zero. Default: 5 s.
    pub compare_interval: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self { max_keys: 100_000, max_bytes: 16 * 1024 * 1024, compare_interval: Duration::from_secs(5) }
    }
}

/// Why a write to the state was refused. Nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The key has this length, which exceeds [`MAX_KEY_LEN`].
    #[error("the key has {0} bytes, but the state allows at most {MAX_KEY_LEN}")]
    KeyTooLong(usize),
    /// The value has this length, which exceeds [`MAX_VALUE_LEN`].
    #[error("the value has {0} bytes, but the state allows at most {MAX_VALUE_LEN}")]
    ValueTooLong(usize),
    /// The key is new, and the state has reached this [`Config::max_keys`].
    #[error("the state has reached its limit of {0} keys, which counts deleted ones; {advice}", advice = self.advice())]
    TooManyKeys(usize),
    /// The state would grow past this [`Config::max_bytes`].
    #[error("the state would exceed its limit of {0} bytes; {advice}", advice = self.advice())]
    TooManyBytes(usize),
    /// [`MAX_CLEARED`] other caches have been cleared.
    #[error("at most {MAX_CLEARED} different caches can be cleared; {}", self.advice())]
    TooManyCleared,
    /// This instance has left, so the write would reach no member.
    #[error("this instance is no longer a member of the cluster")]
    Left,
    /// This instance's clock disagrees with its peers.
    #[error(transparent)]
    Clock(#[from] ClockSkew),
}

septa_core::error_hints!(Error {
    Self::TooManyKeys(_) => "reuse keys or raise `max_keys`",
    Self::TooManyBytes(_) => "delete keys or raise `max_bytes`",
    Self::TooManyCleared => "reuse their names",
    Self::Clock(error) => error.hint()?,
});

septa_core::error_codes!(Error {
    Self::KeyTooLong(_) | Self::ValueTooLong(_) => ("too_long", false),
    Self::TooManyKeys(_) | Self::TooManyBytes(_) | Self::TooManyCleared => ("limit_reached", false),
    Self::Left => ("closed", false),
    Self::Clock(_) => ("clock_skew", true),
});
