//! The errors of a cluster, its state and its caches.

use alloc::string::String;

use crate::{MetaTooLarge, Problem, TopicError, cache, snapshots::NotSaved, state};
use septa_core::InvalidConfig;

/// The instance has left its cluster, or its node was shut down.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("this instance has left the cluster, or its node was shut down")]
pub struct Closed;

/// Why an instance was not started on a host.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The options are invalid.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// The host is already in a cluster, or runs no machines.
    #[error(transparent)]
    Host(#[from] septa_core::machine::AcceptError),
}

/// Why a hand-off is incomplete. After [`leave`](super::Cluster::leave), the others treat the instance as crashed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LeaveError {
    /// The [leave timeout](super::ClusterOptions::leave_timeout) has passed.
    #[error("the other members did not confirm the hand-off in time; {}", self.advice())]
    TimedOut,
    /// The deadline of the node's shutdown has passed, or an earlier call has timed out.
    #[error("the instance stopped before its hand-off was complete; {}", self.advice())]
    Closed,
    /// The instance held data, and was cut off from all other members.
    #[error("{}", Problem::NotHandedOff)]
    CutOff,
    /// The last snapshot has failed. The instance's problems have the cause.
    #[error("the state could not be saved, so its latest writes end with the last member; {}", self.advice())]
    NotSaved,
}

septa_core::error_hints!(LeaveError {
    Self::TimedOut => "check the network, or raise the leave timeout",
    Self::Closed => "give it more time",
    Self::NotSaved => "check the store of snapshots",
    Self::CutOff => Problem::NotHandedOff.hint()?,
});

/// Why an operation on a cache, the state or the metadata has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The cache has refused the request, or no owner has answered.
    #[error(transparent)]
    Cache(#[from] cache::Error),
    /// The state has refused the write. Nothing has changed.
    #[error(transparent)]
    State(#[from] state::Error),
    /// The metadata would be too large. Nothing has changed.
    #[error(transparent)]
    Meta(#[from] MetaTooLarge),
    /// The value has no stored form, for this reason. Nothing was written.
    #[error("the value cannot be encoded: {0}")]
    Encode(String),
    /// The state has a value of another [type or version](super::Tag) at this key.
    #[error("the value of {0:?} has another type or version; {advice}", advice = self.advice())]
    OtherType(String),
    /// This option of a cache is zero.
    #[error("the `{0}` of a cache must not be zero")]
    ZeroOption(&'static str),
    /// The instance has left its cluster, or its node was shut down. A write that was running may take effect.
    #[error("{}", Closed)]
    Closed,
    /// A topic has refused the command.
    #[error(transparent)]
    Topic(#[from] TopicError),
    /// A flush of the state has failed.
    #[error(transparent)]
    NotSaved(#[from] NotSaved),
}

septa_core::error_hints!(Error {
    Self::Cache(error) => error.hint()?,
    Self::State(error) => error.hint()?,
    Self::Topic(error) => error.hint()?,
    Self::OtherType(_) => "read it as the type that was written, or put the version into the key",
});

/// Why a [lookup](super::Lookup), as by `Cache::get_or_load`, has no value.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError<E> {
    /// This caller's loader has failed.
    // Not a `source`, so that `E` can be a string, a boxed error or `anyhow::Error`.
    #[error("{0}")]
    Loader(E),
    /// This caller's [load timeout](super::CacheOptions::load_timeout) has passed.
    #[error("the value was not loaded in time; {}", self.advice())]
    TimedOut,
    /// The key is too long, or too many requests are running. The loader was not called.
    #[error(transparent)]
    Refused(Error),
}

septa_core::error_hints!(LoadError<E> {
    Self::TimedOut => "check its source, or raise `load_timeout`",
    Self::Refused(error) => error.hint()?,
});

septa_core::error_codes!(Error {
    Self::Cache(error) => error.classify(),
    Self::State(error) => error.classify(),
    Self::Meta(_) => ("too_long", false),
    Self::Encode(_) | Self::OtherType(_) | Self::ZeroOption(_) => ("invalid_argument", false),
    Self::Closed | Self::Topic(TopicError::Left) => ("closed", false),
    Self::Topic(_) => ("too_long", false),
    Self::NotSaved(_) => ("not_saved", true),
});

septa_core::error_codes!(LoadError<E> {
    // Only the caller can judge its loader's error.
    Self::Loader(_) => ("loader_failed", false),
    Self::TimedOut => ("timed_out", true),
    Self::Refused(error) => error.classify(),
});
