//! Errors of listeners and connections: the peer or address concerned, and what to do.

use std::{io, net::SocketAddr};

use septa_core::{
    Multiaddr,
    connection::{CloseReason, OpenError, ReadError, RefuseReason, WriteError},
    hints::hint_in,
    multiaddr::Transport,
    multistream,
    protocol::{identify, perf, ping},
};

mod of_system;

pub(crate) use of_system::explain_connect;
use of_system::{LISTEN_HINTS, describe_with, hint_with};

/// Completes the advice for an address that is not supported.
pub(crate) fn transport_advice(addr: &Multiaddr) -> &'static str {
    match (addr.location().map(|at| at.transport), cfg!(feature = "quic")) {
        (Some(Transport::Quic), false) => "; QUIC needs the feature `quic`",
        (Some(Transport::Quic), true) if addr.socket().is_some() => {
            "; QUIC is off with `quic(false)`, `tls(false)`, `dial_with`, a swarm key, another name for Noise or a key log"
        }
        (Some(Transport::SecureWebSocket), _) if !cfg!(feature = "wss") => "; /tls/ws needs the feature `wss`",
        (_, true) => ", also with /ws after it, or with /udp/<port>/quic-v1",
        (_, false) => ", also with /ws after it",
    }
}

/// The listener was not created.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The address is not suitable for listening.
    #[error("cannot listen on {addr}: {}", self.advice())]
    Unsupported {
        /// The address.
        addr: Multiaddr,
    },
    /// The operating system refused.
    #[error("cannot listen on {addr}: {}", describe_with(*kind, LISTEN_HINTS))]
    Io {
        /// The address.
        addr: SocketAddr,
        /// The cause. `QuotaExceeded` means that there are too many open files.
        kind: io::ErrorKind,
    },
    /// The operating system refused for a reason that has no [`ErrorKind`](io::ErrorKind).
    #[error("cannot listen on {addr}: {cause}")]
    System {
        /// The address.
        addr: SocketAddr,
        /// The operating system's description.
        cause: String,
    },
    /// The node was shut down.
    #[error("the node was shut down")]
    ShutDown,
    /// A listener on `/tls/ws` has no usable certificate.
    #[error("cannot listen on {addr}: {cause}")]
    Certificate {
        /// The address.
        addr: Multiaddr,
        /// What is wrong, and with which file.
        cause: String,
    },
    /// The text that was given to [`Node::bind`](crate::Node::bind) is no address to listen on.
    #[error(transparent)]
    Address(septa_core::AddressError),
}

septa_core::error_hints!(ListenError {
    Self::Unsupported { addr } => format_args!(
        "use /ip4/<address>/tcp/<port> or /ip6/<address>/tcp/<port>{}", transport_advice(addr)
    ),
    Self::Io { kind, .. } => hint_with(*kind, LISTEN_HINTS)?,
    Self::Certificate { cause, .. } => hint_in(cause)?,
    Self::Address(error) => error.hint()?,
});

/// The stream was not opened.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenStreamError {
    /// The peer did not accept any of the protocols.
    #[error("the stream was refused: {0}")]
    Refused(RefuseReason),
    /// The list of protocols is empty or too long.
    #[error(transparent)]
    InvalidProposals(multistream::InvalidProposals),
    /// All stream IDs of this connection were used; open a new connection.
    #[error("all stream ids of this connection are used; {}", self.advice())]
    IdsExhausted,
    /// The application handshake is not complete; wait for [`Connection::ready`](crate::Connection::ready).
    #[error("the application handshake is not done yet")]
    NotReady,
    /// The connection is a [restricted](septa_core::node::Circuit::is_restricted) circuit.
    #[error("the connection leads through a limited relay; {}", self.advice())]
    LimitedRelay,
    /// This end is closing the connection.
    #[error("this node is closing the connection")]
    Closing,
    /// The connection has ended.
    #[error("connection lost: {0}")]
    ConnectionLost(CloseReason),
}

septa_core::error_hints!(OpenStreamError {
    Self::Refused(reason) => reason.hint()?,
    Self::IdsExhausted => "make a new connection",
    Self::LimitedRelay => "wait for a direct one, or allow limited relays",
    Self::ConnectionLost(reason) => reason.hint()?,
});

septa_core::error_codes!(OpenStreamError {
    Self::Refused(reason) => reason.classify(),
    Self::InvalidProposals(_) => ("invalid_argument", false),
    Self::IdsExhausted => ("limit_reached", false),
    Self::NotReady | Self::Closing => ("not_connected", true),
    Self::LimitedRelay => ("limited_relay", true),
    Self::ConnectionLost(reason) => reason.classify(),
});

impl From<OpenError> for OpenStreamError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::InvalidProposals(error) => Self::InvalidProposals(error),
            OpenError::IdsExhausted => Self::IdsExhausted,
            OpenError::NotReady => Self::NotReady,
            OpenError::ConnectionLost(reason) => Self::ConnectionLost(reason),
            // Handles exist for open connections only, and a blocked caller waits instead of getting an error.
            _ => Self::Closing,
        }
    }
}

/// The round-trip time was not measured. The connection is unaffected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PingError {
    /// No stream could be opened for it; a peer need not serve ping.
    #[error("cannot ping: {0}")]
    Open(#[from] OpenStreamError),
    /// The peer's answer is wrong or missing.
    #[error(transparent)]
    Protocol(#[from] ping::Error),
    /// The stream failed while reading.
    #[error("cannot ping: {0}")]
    Read(#[from] ReadError),
    /// The stream failed while writing.
    #[error("cannot ping: {0}")]
    Write(#[from] WriteError),
    /// Too many pings are already queued on this connection: wait for some of them.
    #[error("cannot ping: {max} pings wait on this connection already; {}", self.advice())]
    TooManyWaiting {
        /// The maximum number of queued pings.
        max: usize,
    },
}

septa_core::error_hints!(PingError {
    Self::Open(error) => error.hint()?,
    Self::Read(error) => error.hint()?,
    Self::Write(error) => error.hint()?,
    Self::TooManyWaiting { .. } => "wait for their answers first",
});

/// The peer did not identify itself. The connection is unaffected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdentifyError {
    /// No stream could be opened for it; a peer need not serve identify.
    #[error("cannot identify: {0}")]
    Open(#[from] OpenStreamError),
    /// The peer's answer is wrong or missing.
    #[error(transparent)]
    Protocol(#[from] identify::Error),
    /// The stream failed.
    #[error("cannot identify: {0}")]
    Read(#[from] ReadError),
}

septa_core::error_hints!(IdentifyError {
    Self::Open(error) => error.hint()?,
    Self::Read(error) => error.hint()?,
});

/// The perf run has no result. The connection is unaffected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PerfError {
    /// No stream could be opened for it; most peers do not serve perf.
    #[error("cannot measure: {0}")]
    Open(#[from] OpenStreamError),
    /// The peer violated the protocol or stopped making progress.
    #[error(transparent)]
    Protocol(#[from] perf::Error),
    /// The stream failed while reading. A peer that limits downloads resets it.
    #[error("cannot measure: {0}")]
    Read(#[from] ReadError),
    /// The stream failed while writing.
    #[error("cannot measure: {0}")]
    Write(#[from] WriteError),
}

septa_core::error_hints!(PerfError {
    Self::Open(error) => error.hint()?,
    Self::Read(error) => error.hint()?,
    Self::Write(error) => error.hint()?,
});
