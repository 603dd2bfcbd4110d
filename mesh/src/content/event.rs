//! The machine's output for the application.

use septa_core::{PeerId, machine::Failure};

use crate::hash::{ContentId, HashList};

/// Something that the application has to know or do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A fetch has gained nothing for a second. Pass any that a DHT knows to
    /// [`add_provider`](super::Transfers::add_provider).
    ProvidersWanted(ContentId),
    /// Every piece is verified and written. The content is served until it is [removed](super::Transfers::remove).
    Fetched(HashList),
    /// A fetch has ended, and its pieces are no longer served.
    Failed(ContentId, FetchError),
    /// Held content no longer fits its hashes or cannot be read. It is no longer served.
    Lost(ContentId),
}

/// The state of a running fetch.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Progress {
    /// The size in bytes, once it is proven.
    pub size: Option<u64>,
    /// Bytes that are verified and written.
    pub done: u64,
    /// The part of `done` that an earlier attempt has left.
    pub resumed: u64,
    /// Number of peers that have offered pieces and still answer.
    #[doc(alias = "providers")]
    pub holders: usize,
}

/// Why a fetch has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FetchError {
    /// There was no peer to ask.
    #[error("no peer is connected; {}", self.advice())]
    NoPeers,
    /// The peers that were asked do not have the content.
    #[error("no reachable peer has the content; {}", self.advice())]
    NotFound,
    /// A peer that was named as a provider has never answered.
    #[error("cannot ask {0} for the content: {1}")]
    Unanswered(PeerId, Failure),
    /// The last provider is shutting down, or its connection has ended and no new one could be made.
    #[error("the only holder, {0}, has left; {advice}", advice = self.advice())]
    ProviderLeft(PeerId),
    /// The last provider has stopped serving the content.
    #[error("the only holder, {0}, no longer has the content; {advice}", advice = self.advice())]
    Withdrawn(PeerId),
    /// The last provider has sent hashes or bytes that do not fit the id.
    #[error("the only holder, {0}, has sent data that does not fit the id")]
    Corrupt(PeerId),
    /// Providers are connected, but are busy, silent or have only a part.
    #[error("no peer delivers the missing pieces; {}", self.advice())]
    Stalled,
    /// The providers state a size above [`Request::max_size`](super::Request::max_size).
    #[error("the content is said to have {size} bytes, and at most {max} are allowed")]
    TooLarge {
        /// The stated size.
        size: u64,
        /// The limit.
        max: u64,
    },
    /// A [job](super::Job) has failed, or a written piece has changed.
    #[error("the fetched pieces cannot be written or read back")]
    Disk,
    /// [`Config::max_fetches`](super::Config::max_fetches) are running.
    #[error("too many fetches are running; {}", self.advice())]
    TooManyFetches,
    /// The content is already held or being fetched.
    #[error("the content is already held or being fetched")]
    Duplicate,
    /// The node's shutdown no longer waits for the application's calls.
    #[error("the node was shut down")]
    Closed,
}

septa_core::error_hints!(FetchError {
    Self::NoPeers => "give the address of one that has the content",
    Self::NotFound => "check the id and that a provider is running, and name a provider of release 0.1.2 with `from`",
    Self::ProviderLeft(_) => "fetch again when it is back",
    Self::Withdrawn(_) => "its file was changed or removed",
    Self::Stalled => "try again later",
    Self::TooManyFetches => "wait for one, or raise max_fetches",
});

septa_core::error_codes!(FetchError {
    Self::NoPeers => ("not_connected", true),
    Self::NotFound | Self::Withdrawn(_) => ("no_provider", true),
    Self::Unanswered(_, Failure::Unsupported) => ("unsupported", false),
    Self::Unanswered(_, Failure::TimedOut) | Self::Stalled => ("timed_out", true),
    Self::Unanswered(_, Failure::Unreachable) => ("unreachable", true),
    Self::Unanswered(_, Failure::Violation) | Self::Corrupt(_) => ("protocol_violation", false),
    Self::Unanswered(..) | Self::ProviderLeft(_) => ("lost", true),
    Self::TooLarge { .. } => ("too_long", false),
    Self::Disk => ("io", false),
    Self::TooManyFetches => ("limit_reached", true),
    Self::Duplicate => ("already_exists", false),
    Self::Closed => ("closed", false),
});
