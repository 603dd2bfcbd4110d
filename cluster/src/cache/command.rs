//! The commands that callers give the cache, and their outcomes.

use bytes::Bytes;

use crate::clock::ClockSkew;

/// An operation on a bucket. A `tag` names a value's type and version; a value with another tag is a miss.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the fields are the same throughout")]
pub enum Command<'a> {
    /// Reads a key. Ends in [`Outcome::Value`] or [`Outcome::Miss`].
    Get { key: &'a [u8], tag: u64 },
    /// Reads a key, and has one caller at a time load it if it is missing or no owner answers.
    ///
    /// Ends in [`Outcome::Value`], [`Outcome::Load`] or [`Error::LoadTimedOut`].
    GetOrLoad { key: &'a [u8], tag: u64 },
    /// Stores the result of [`Outcome::Load`] unless a write came in between, and passes it to the waiting callers.
    ///
    /// The request keeps the id `load`, and ends in [`Outcome::Done`] whether or not the value was stored.
    /// [`Error::TooLong`] also ends the load.
    Fill { load: RequestId, value: &'a [u8] },
    /// Writes a key. Ends in [`Outcome::Done`].
    Put { key: &'a [u8], tag: u64, value: &'a [u8] },
    /// Removes a key. Ends in [`Outcome::Done`].
    Remove { key: &'a [u8] },
    /// Removes all keys of the bucket. Ends in [`Outcome::Done`].
    Clear,
}

/// Identifies a running [`Command`]. Later requests have greater ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub(super) u64);

/// The end of a [`Command`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The key's value.
    Value(Bytes),
    /// The key has no current value with this tag.
    Miss,
    /// The caller must load the value, and then give [`Command::Fill`], report the failure or cancel the request.
    Load {
        /// The expired value, for use if the load fails.
        stale: Option<Bytes>,
    },
    /// The write has finished.
    Done,
    /// The command has failed.
    Failed(Error),
}

/// Why a [`Command`] has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A name, key or value is too long. Nothing was written.
    #[error("the {what} has {len} bytes, but the limit is {max}")]
    TooLong {
        /// "cache name", "key" or "value".
        what: &'static str,
        /// Its length in bytes.
        len: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// An owner cannot keep the value, and has dropped the key's previous one. An owner with more memory may keep it.
    #[error("the entry needs more than half of an owner's cache memory of {max_bytes} bytes; {}", self.advice())]
    TooLarge {
        /// That owner's [`max_bytes`](super::Config::max_bytes).
        max_bytes: u64,
    },
    /// Too many requests are running. Nothing was written.
    #[error("too many cache requests are running; {}", self.advice())]
    Busy,
    /// No owner has answered in time. A write may still take effect.
    #[error("no owner of the key answered in time; {}", self.advice())]
    Unavailable,
    /// Another caller's load of the key has not ended in time. It goes on.
    #[error("another caller is still loading the key; {}", self.advice())]
    LoadTimedOut,
    /// This instance is no longer a member. Nothing was written.
    #[error("this instance has left the cluster")]
    Left,
    /// Too many different buckets have been cleared. Nothing was written.
    #[error("{}", crate::state::Error::TooManyCleared)]
    TooManyCleared,
    /// This instance refuses writes. Nothing was written.
    #[error(transparent)]
    Clock(#[from] ClockSkew),
    /// Too few owners have stored a write for its [level](super::WriteLevel). It has taken effect on those.
    #[error("only {stored} of the {needed} owners that the write needs have stored it; {}", self.advice())]
    TooFewReplicas {
        /// The owners that have it.
        stored: usize,
        /// The owners that its level asks for.
        needed: usize,
    },
}

septa_core::error_hints!(Error {
    Self::TooLarge { .. } => "raise max_bytes",
    Self::Busy => "try again, or raise max_requests",
    Self::Unavailable => "try again, and check that the members can reach each other",
    Self::LoadTimedOut => "check the source, or raise load_timeout",
    Self::Clock(error) => error.hint()?,
    Self::TooFewReplicas { .. } => {
        "try again, and check that enough members run and reach each other. While one is too old to know `owners`, \
         keys have only two"
    },
    Self::TooManyCleared => crate::state::Error::TooManyCleared.hint()?,
});

septa_core::error_codes!(Error {
    Self::TooLong { .. } | Self::TooLarge { .. } => ("too_long", false),
    Self::Busy => ("limit_reached", true),
    Self::Unavailable | Self::LoadTimedOut => ("timed_out", true),
    Self::Left => ("closed", false),
    Self::TooManyCleared => ("limit_reached", false),
    Self::Clock(_) => ("clock_skew", true),
    Self::TooFewReplicas { .. } => ("too_few_replicas", true),
});

/// The counters of an instance's cache, over all buckets.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Stats {
    /// Reads by this instance's callers that found a value.
    pub hits: u64,
    /// Reads by this instance's callers that found none.
    pub misses: u64,
    /// Entries that this instance dropped before their expiry to make room.
    pub evictions: u64,
    /// Entries that this instance holds, including removals and expired ones that are not freed yet.
    pub entries: usize,
    /// Memory that those entries and their tables use.
    pub bytes: usize,
    /// Whether this instance has no copies to send or to receive. If that holds for all, all copies are in place.
    pub is_settled: bool,
}
