//! Errors of nodes: the peer or address concerned, and what to do.

use std::{fmt, time::Duration};

use septa_core::{
    AddressError, InvalidProtocolId, Multiaddr, PeerId, ProtocolId,
    connection::CloseReason,
    machine::Unreached,
    multiaddr::Transport,
    node::{BansFull, BookError, DialError, FailedAttempt, LossSummary, PeerState, SetBackoffError, Undelivered},
};

use crate::{
    error::{OpenStreamError, transport_advice},
    storage::StorageError,
};

/// The node was shut down. The call did nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the node was shut down")]
pub struct ShutDown;

/// The node has shut down, but not everything was delivered or stored.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub struct ShutdownError {
    /// The first 64 reports of data that may not have arrived.
    pub undelivered: Vec<Undelivered>,
    /// The number of further reports.
    pub omitted: u64,
    /// Why the address book was not stored.
    pub storage: Option<StorageError>,
    /// The number of times that data of peers was dropped [unread](super::Event::Unread).
    pub unread: u64,
    /// The protocols of all reports, also of the omitted ones, in the order of their names. At most 256.
    pub protocols: Vec<ProtocolId>,
}

impl fmt::Display for ShutdownError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { undelivered, omitted, storage, unread, protocols } = self.clone();
        let losses = LossSummary { undelivered, omitted, unread, protocols };
        match storage {
            None => losses.fmt(f),
            Some(storage) if losses == LossSummary::default() => storage.fmt(f),
            Some(storage) => write!(f, "{losses}; {storage}"),
        }
    }
}

/// The node was not created.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] septa_core::InvalidConfig),
    /// The storage could not be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

septa_core::error_hints!(BuildError {
    Self::Storage(error) => error.hint()?,
});

/// The peer was not reached. Its intent is unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReachError {
    /// No dial was started.
    #[error("cannot connect to {peer}: {error}")]
    Refused {
        /// The peer.
        peer: PeerId,
        /// The reason.
        error: DialError,
    },
    /// Every address failed.
    #[error("cannot connect to {peer}: {}", list(attempts))]
    Failed {
        /// The peer.
        peer: PeerId,
        /// The failure of each address. Empty if no address is known.
        attempts: Vec<FailedAttempt>,
        /// Time until the node retries on its own, if it does.
        retry_in: Option<Duration>,
    },
    /// The dial was cancelled, or the connection ended before the peer was established.
    #[error("the connection to {peer} was given up{}", because(*state))]
    Ended {
        /// The peer.
        peer: PeerId,
        /// The peer's current state.
        state: PeerState,
    },
    /// The connection was established and lost again at once. The peer may have refused this node.
    #[error("the connection to {peer} was lost at once: {reason}")]
    Lost {
        /// The peer.
        peer: PeerId,
        /// The reason.
        reason: Box<CloseReason>,
    },
    /// Hole punching has failed, and the relay cuts its circuits after some time or bytes.
    ///
    /// The circuit stays open for pings. [`allow_limited_relays`](super::NodeBuilder::allow_limited_relays) lets the
    /// application use it.
    #[error("only the limited relay {relay} leads to {peer}, and hole punching has failed; {}", self.advice())]
    OnlyLimitedRelay {
        /// The peer.
        peer: PeerId,
        /// The relay.
        relay: PeerId,
    },
    /// The address has no peer ID.
    #[error("{addr} does not name a peer: {}", self.advice())]
    NoPeer {
        /// The address.
        addr: Multiaddr,
    },
    /// The address has no TCP host and port, or uses an unsupported transport.
    #[error("cannot connect to {addr}: {}", self.advice())]
    Unsupported {
        /// The address.
        addr: Multiaddr,
    },
    /// The node was shut down.
    #[error(transparent)]
    ShutDown(#[from] ShutDown),
}

const COOLDOWN_HINT: &str = "wait before the next attempt";
const NO_ADDRESS_HINT: &str = "connect to its address first, or keep that address";

septa_core::error_hints!(ReachError {
    Self::Ended { state: PeerState::Cooldown, .. } => COOLDOWN_HINT,
    Self::Failed { attempts, .. } if attempts.is_empty() => NO_ADDRESS_HINT,
    Self::Refused { error, .. } => error.hint()?,
    Self::Lost { reason, .. } => reason.hint()?,
    Self::OnlyLimitedRelay { .. } => "use a relay without limits",
    Self::NoPeer { .. } => "add /p2p/<peer id>",
    Self::Unsupported { addr } if matches!(addr.socket(), Some((Transport::Quic, _))) => format_args!(
        "use /ip4, /ip6, /dns, /dns4 or /dns6 with /tcp/<port>{}", transport_advice(addr)
    ),
    Self::Unsupported { .. } => "use /ip4, /ip6, /dns, /dns4 or /dns6 with /tcp/<port>",
    Self::Failed { attempts, .. } => attempts.iter().find_map(|attempt| attempt.why.hint())?,
});

/// The stream was not opened.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The peer is not connected; connect first.
    #[error("there is no connection to {peer}; {}", self.advice())]
    NotConnected {
        /// The peer.
        peer: PeerId,
    },
    /// The connection refused to open it.
    #[error("cannot open a stream to {peer}: {error}")]
    Stream {
        /// The peer.
        peer: PeerId,
        /// The reason.
        error: OpenStreamError,
    },
    /// The node was shut down.
    #[error(transparent)]
    ShutDown(#[from] ShutDown),
    /// The address cannot be dialed, or names no peer.
    #[error(transparent)]
    InvalidAddress(AddressError),
    /// The text is not the name of a protocol.
    #[error(transparent)]
    InvalidProtocol(InvalidProtocolId),
    /// The peer was not reached.
    #[error(transparent)]
    Unreachable(Box<ReachError>),
}

septa_core::error_hints!(OpenError {
    Self::NotConnected { .. } => "connect first",
    Self::Stream { error, .. } => error.hint()?,
    Self::InvalidAddress(error) => error.hint()?,
    Self::Unreachable(error) => error.hint()?,
});

/// The ban was not added.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BanError {
    /// The list of bans is full of permanent ones.
    #[error(transparent)]
    Full(#[from] BansFull),
    /// The node was shut down.
    #[error(transparent)]
    ShutDown(#[from] ShutDown),
}

septa_core::error_hints!(BanError {
    Self::Full(error) => error.hint()?,
});

/// The address book was not changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PeerError {
    /// The address book refused the change.
    #[error(transparent)]
    Book(#[from] BookError),
    /// The delays are invalid.
    #[error(transparent)]
    Backoff(#[from] SetBackoffError),
    /// The node was shut down.
    #[error(transparent)]
    ShutDown(#[from] ShutDown),
}

septa_core::error_hints!(PeerError {
    Self::Book(error) => error.hint()?,
    Self::Backoff(error) => error.hint()?,
});

septa_core::error_codes!(ReachError {
    Self::Refused { error, .. } => error.classify(),
    // One address that may work later is enough.
    Self::Failed { attempts, .. } => {
        let best = attempts.iter().find(|attempt| attempt.why.is_retriable()).or(attempts.first());
        best.map_or(("no_address", false), |attempt| attempt.why.classify())
    },
    Self::Ended { state: PeerState::Cooldown, .. } => ("cooldown", true),
    Self::Ended { .. } => ("lost", true),
    Self::Lost { reason, .. } => reason.classify(),
    Self::OnlyLimitedRelay { .. } => ("limited_relay", true),
    Self::NoPeer { .. } | Self::Unsupported { .. } => ("invalid_address", false),
    Self::ShutDown(_) => ("closed", false),
});

septa_core::error_codes!(OpenError {
    Self::NotConnected { .. } => ("not_connected", true),
    Self::Stream { error, .. } => error.classify(),
    Self::InvalidAddress(error) => error.classify(),
    Self::InvalidProtocol(_) => ("invalid_argument", false),
    Self::Unreachable(error) => error.classify(),
    Self::ShutDown(_) => ("closed", false),
});

/// Describes why a dial ended, given the peer's state.
fn because(state: PeerState) -> String {
    match state {
        PeerState::Cooldown => format!(": the handshake of the applications has failed; {COOLDOWN_HINT}"),
        PeerState::Backoff => ": it was lost again; the node will retry".to_owned(),
        PeerState::Draining => ": the connection was closed before it was ready".to_owned(),
        _ => String::new(),
    }
}

fn list(attempts: &[FailedAttempt]) -> String {
    if attempts.is_empty() {
        return format!("no address is known; {NO_ADDRESS_HINT}");
    }
    Unreached::Failed { attempts: attempts.to_vec(), retry_at: None }.to_string()
}
