//! Errors of endpoints and connections: the peer or address concerned, and what to do.

use std::{io, net::SocketAddr, time::Duration};

use septa_core::{
    Multiaddr, PeerId,
    connection::{self, CloseReason, OpenError, ReadError, RefuseReason, WriteError},
    hints::hint_in,
    multiaddr::Transport,
    multistream,
    node::InvalidValues,
    protocol::{identify, perf, ping},
    validation::Checker,
};

mod of_system;

use crate::system_error::{describe, describe_resolver, resolver_hint};
pub(crate) use of_system::explain_connect;
use of_system::{CONNECT_HINTS, LISTEN_HINTS, describe_with, hint_with};

/// All invalid values of an endpoint's configuration. The endpoint was not created.
#[derive(Clone, PartialEq, Eq, Debug, Default, thiserror::Error)]
#[error("{0}")]
pub struct ConfigErrors(pub(crate) Checker<ConfigError>);

impl ConfigErrors {
    /// The errors, at least one.
    pub fn iter(&self) -> impl Iterator<Item = &ConfigError> {
        self.0.iter()
    }
}

/// An invalid value of an endpoint's configuration.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The connection configuration is invalid.
    #[error(transparent)]
    Connection(connection::ConfigErrors),
    /// A limit or timeout is zero.
    #[error("{name} must not be zero")]
    Zero {
        /// The name of the field.
        name: &'static str,
    },
    /// The configuration of a node is invalid.
    #[error(transparent)]
    Node(InvalidValues),
    /// The list of relays is invalid.
    #[error(transparent)]
    Relays(septa_nat::InvalidRelay),
    /// The dialer is to propose TLS, which is turned off.
    #[error("dial_security asks for TLS, but tls(false), noise_protocol or a key log has turned it off; {}", self.advice())]
    TlsIsOff,
    /// The agent version is longer than the 256 bytes that peers keep.
    #[error("the agent version has {len} bytes; at most 256 are kept by peers")]
    AgentVersionTooLong {
        /// Its length in bytes.
        len: usize,
    },
    /// The protocol version is longer than the 256 bytes that peers keep.
    #[error("the protocol version has {len} bytes; at most 256 are kept by peers")]
    ProtocolVersionTooLong {
        /// Its length in bytes.
        len: usize,
    },
    /// A setting would send packets around the closure of [`dial_with`](crate::NodeBuilder::dial_with).
    #[error("{name} would go around the closure of dial_with; {}", self.advice())]
    BypassesDialer {
        /// The name of the setting.
        name: &'static str,
    },
}

septa_core::error_hints!(ConfigError {
    Self::Relays(error) => error.hint()?,
    Self::TlsIsOff | Self::BypassesDialer { .. } => "remove one of the two",
});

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
    /// The endpoint was shut down.
    #[error("the endpoint was shut down")]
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

/// An inbound connection failed. The listener continues, except after [`ShutDown`](AcceptError::ShutDown).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AcceptError {
    /// The operating system could not accept a connection; the listener retries automatically.
    #[error("cannot accept connections: {}; trying again in {retry_in:?}", describe(*kind))]
    Io {
        /// The cause. `QuotaExceeded` means that there are too many open files.
        kind: io::ErrorKind,
        /// Time until the listener retries.
        retry_in: Duration,
    },
    /// The operating system could not accept a connection, for a reason that has no [`ErrorKind`](io::ErrorKind). The
    /// listener retries automatically.
    #[error("cannot accept connections: {cause}; trying again in {retry_in:?}")]
    System {
        /// The operating system's description.
        cause: String,
        /// Time until the listener retries.
        retry_in: Duration,
    },
    /// The handshake failed.
    #[error("the connection from {remote} failed: {reason}")]
    Upgrade {
        /// The address of the peer.
        remote: SocketAddr,
        /// The reason.
        reason: Box<CloseReason>,
    },
    /// The endpoint has reached its connection limit; the new connection was dropped.
    #[error("the connection from {remote} was dropped: the limit of {limit} connections is reached; {}", self.advice())]
    TooManyConnections {
        /// The address of the peer.
        remote: SocketAddr,
        /// [`Limits::max_connections`](crate::Limits::max_connections).
        limit: usize,
    },
    /// The endpoint or the listener was shut down; there will be no more connections.
    #[error("the listener was shut down")]
    ShutDown,
}

septa_core::error_hints!(AcceptError {
    Self::Upgrade { reason, .. } => reason.hint()?,
    Self::TooManyConnections { .. } => "raise max_connections",
    Self::Io { kind, .. } => hint_with(*kind, &[])?,
});

/// The connection was not established; nothing of it remains.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The address has no host and port, or a transport that is unknown or turned off.
    #[error("cannot connect to {addr}: {}", self.advice())]
    Unsupported {
        /// The address.
        addr: Multiaddr,
    },
    /// The address has no peer ID.
    #[error("{addr} does not name a peer: {}", self.advice())]
    NoPeer {
        /// The address.
        addr: Multiaddr,
    },
    /// The address names another peer than the expected one.
    #[error("{addr} names another peer than the expected {expected}")]
    OtherPeer {
        /// The address.
        addr: Multiaddr,
        /// The peer that the caller expects.
        expected: PeerId,
    },
    /// The name has no addresses, or no name server answered.
    #[error("cannot resolve {host}: {}", describe_resolver(*kind))]
    Resolve {
        /// The name.
        host: String,
        /// `NotFound` if there is no such name, `TimedOut` if no name server answered.
        kind: io::ErrorKind,
    },
    /// The resolver failed for a reason that has no [`ErrorKind`](io::ErrorKind).
    #[error("cannot resolve {host}: {cause}")]
    Resolver {
        /// The name.
        host: String,
        /// The operating system's description.
        cause: String,
    },
    /// The socket failed. If several addresses were tried, this is the error of the last.
    #[error("cannot connect to {addr}: {}", describe_with(*kind, CONNECT_HINTS))]
    Io {
        /// The address.
        addr: SocketAddr,
        /// The cause. `QuotaExceeded` means that there are too many open files.
        kind: io::ErrorKind,
    },
    /// The socket failed for a reason that has no [`ErrorKind`](io::ErrorKind).
    #[error("cannot connect to {addr}: {cause}")]
    System {
        /// The address.
        addr: SocketAddr,
        /// The operating system's description.
        cause: String,
    },
    /// No connection was established in time.
    #[error("cannot connect to {addr}: no answer in time ({})", self.advice())]
    Timeout {
        /// The address passed by the caller.
        addr: Multiaddr,
    },
    /// The handshake failed. Over QUIC, that includes a peer that never responded.
    #[error("cannot connect to {addr}: {reason}")]
    Upgrade {
        /// The address.
        addr: SocketAddr,
        /// The reason.
        reason: Box<CloseReason>,
    },
    /// The endpoint has reached its connection limit; close a connection or raise the limit.
    #[error("the limit of {limit} connections is reached; {}", self.advice())]
    TooManyConnections {
        /// [`Limits::max_connections`](crate::Limits::max_connections).
        limit: usize,
    },
    /// The endpoint was shut down.
    #[error("the endpoint was shut down")]
    ShutDown,
}

septa_core::error_hints!(ConnectError {
    Self::Unsupported { addr } => format_args!(
        "use /ip4, /ip6, /dns, /dns4 or /dns6 with /tcp/<port>{}", transport_advice(addr)
    ),
    Self::NoPeer { .. } => "add /p2p/<peer id>, or allow any peer",
    Self::Upgrade { reason, .. } => reason.hint()?,
    Self::TooManyConnections { .. } => "close one or raise max_connections",
    Self::Io { kind, .. } => hint_with(*kind, CONNECT_HINTS)?,
    Self::Resolve { kind, .. } => resolver_hint(*kind)?,
    Self::Timeout { .. } => "a firewall may drop the packets, or the host is off",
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

septa_core::error_codes!(ConnectError {
    Self::Unsupported { .. } | Self::NoPeer { .. } | Self::OtherPeer { .. } => ("invalid_address", false),
    Self::Resolve { kind: io::ErrorKind::NotFound, .. } => ("name_not_found", true),
    Self::Io { kind: io::ErrorKind::ConnectionRefused, .. } => ("connection_refused", true),
    Self::Timeout { .. } | Self::Io { kind: io::ErrorKind::TimedOut, .. } => ("timed_out", true),
    Self::Resolve { .. } | Self::Resolver { .. } | Self::Io { .. } | Self::System { .. } => ("unreachable", true),
    Self::Upgrade { reason, .. } => reason.classify(),
    Self::TooManyConnections { .. } => ("limit_reached", true),
    Self::ShutDown => ("closed", false),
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
