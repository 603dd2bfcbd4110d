//! Why a connection ended.

use alloc::string::String;
use core::fmt;

use crate::{
    ProtocolId,
    channel::handshake::{self, Party},
    connection::{
        codes::{Named, connection as codes},
        error::RefuseReason,
    },
    multistream, noise, pnet, tls, websocket, yamux,
};

/// Why a connection ended. Every handle to the connection reports the same reason.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CloseReason {
    /// This end closed the connection, after everything written before was handed to the transport.
    #[error("closed by this node")]
    Local,
    /// This end closed the connection, but the peer did not take or confirm all written data in time.
    #[error("closed by this node; the peer did not take all data in time")]
    DrainTimeout,
    /// The peer closed with a Yamux GoAway, or the same code in QUIC. Code 0 is an ordinary close; some peers send it when a connection has
    /// carried no stream for a while.
    #[error("closed by the peer with {}", Named::of_connection(*code))]
    Remote {
        /// See [`codes::connection`](crate::connection::codes::connection).
        code: u32,
    },
    /// The transport ended between two frames without a GoAway, or was [reset](crate::Connection::handle_reset) with
    /// no data in flight. go-libp2p closes every connection this way.
    #[error("the peer ended the connection")]
    Eof,
    /// The transport ended inside a frame or record: the peer crashed or the connection was cut.
    #[error("the connection was cut off in the middle of a message")]
    Truncated,
    /// The transport failed or was reset, and data in flight is lost.
    #[error("the connection was cut off by the peer or the network; data in flight is lost")]
    Io,
    /// The transport failed, and the operating system reported a cause.
    #[error("the network failed: {cause}")]
    Failed {
        /// The cause as the operating system describes it.
        cause: String,
    },
    /// The connection was not open within the upgrade timeout. One that was held ready for a failover also ends so if
    /// the peer says nothing in the 3 s after it is put to use.
    #[error("the peer did not complete the handshake in time")]
    UpgradeTimeout,
    /// The peer sent nothing within the keep-alive timeout after a Yamux ping.
    #[error("the peer does not answer pings")]
    KeepAliveTimeout,
    /// The transport took no bytes for too long.
    #[error("the peer does not read")]
    WriteStall,
    /// The peer supports none of the offered security protocols or stream multiplexers.
    #[error("no {0} in common with the peer: {hint}", hint = .0.hint())]
    NothingInCommon(Layer),
    /// This end denied the authenticated peer.
    #[error("denied: {0}")]
    Denied(DenyReason),
    /// The listener ended the connection right after the handshake, before any Yamux frame of its own: it does not
    /// want this peer now. A listener that names a limit instead is [`Remote`](Self::Remote), with that code.
    ///
    /// An end later than [`DENIAL_WINDOW`](crate::connection::DENIAL_WINDOW) after
    /// [`Event::Open`](crate::connection::Event::Open) is [`Remote`](Self::Remote) or [`Eof`](Self::Eof), because
    /// peers also close connections that carried no stream for a while.
    #[error("denied by the peer")]
    DeniedByRemote,
    /// The application handshake was not done within its timeout.
    #[error("the application handshake was not done in time")]
    HandshakeTimeout,
    /// One application rejected the other. [`rejection`](crate::Connection::rejection) holds its reason.
    #[error("rejected by {by} with code {code}")]
    HandshakeRejected {
        /// The application that rejected the other.
        by: Party,
        /// A code whose meaning the applications define.
        code: u8,
    },
    /// The peer does not support the application handshake, or broke its rules.
    #[error("no application handshake: {0}")]
    HandshakeRefused(HandshakeRefusal),
    /// The peer broke a rule, is not the expected peer, or does not speak libp2p.
    #[error("{}", InWords(.0))]
    Protocol(ProtocolError),
    /// The connection needed more memory than [`max_heap`](crate::host::HostBuilder::max_heap) has left for it.
    #[error("no room within max_heap: {cause}")]
    HeapLimit {
        /// What did not fit, in words.
        cause: &'static str,
    },
    /// This end has [renamed Noise](crate::host::HostBuilder::noise_protocol), and the peer does not use that name.
    #[error("the peer does not support Noise under the name {own}; {}", self.advice())]
    NoiseProtocolMismatch {
        /// The name at this end.
        own: ProtocolId,
    },
}

crate::error_hints!(CloseReason {
    Self::Denied(reason) => reason.hint()?,
    Self::HandshakeRefused(error) => error.hint()?,
    Self::Protocol(error) => error.hint()?,
    Self::Remote { code } => codes::hint(*code)?,
    Self::NothingInCommon(layer) => layer.hint(),
    Self::NoiseProtocolMismatch { .. } => "both ends need the same noise_protocol",
});

impl CloseReason {
    /// Whether the peer turned this node away: [`DeniedByRemote`](Self::DeniedByRemote), or a refused TLS certificate.
    /// A dialer can learn this after the connection has opened at its end.
    pub fn is_denial(&self) -> bool {
        matches!(self, Self::DeniedByRemote | Self::Protocol(ProtocolError::Tls(tls::Error::CertificateRefused(_))))
    }

    /// Returns the limit of the peer that has ended the connection, if the peer has named one.
    pub(crate) fn limit(&self) -> Option<&'static str> {
        match self {
            Self::Remote { code: codes::RESOURCE_LIMIT } => Some("the peer's limit of connections"),
            Self::Remote { code: codes::RATE_LIMITED } => Some("the peer's rate of connections"),
            _ => None,
        }
    }

    /// Whether a handshake that has ended this way can have met a limit. A node checks most before it sends anything.
    pub(crate) fn may_be_limit(&self) -> bool {
        let is_unanswered = matches!(
            self,
            Self::Eof
                | Self::Io
                | Self::DeniedByRemote
                | Self::Protocol(ProtocolError::PrivateNetwork(pnet::Error::Ended))
                | Self::Protocol(ProtocolError::WebSocket(websocket::Error::NoResponse))
        );
        is_unanswered || self.limit().is_some()
    }
}

/// Why the application handshake with the peer is impossible.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeRefusal {
    /// The peer refused the stream of the handshake, before or after the protocol was agreed. A peer whose handshake
    /// is automatic does not support the stream. As the dialer, it opens other streams at once instead.
    #[error(transparent)]
    Stream(RefuseReason),
    /// The peer broke a rule of the handshake, or ended its stream too early. The stream was reset with
    /// [`PROTOCOL_VIOLATION`](crate::connection::codes::stream::PROTOCOL_VIOLATION).
    #[error(transparent)]
    Protocol(handshake::Error),
}

crate::error_hints!(HandshakeRefusal {
    Self::Stream(reason) => reason.hint()?,
});

/// A layer whose protocol is chosen by multistream-select.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Layer {
    /// The security protocol, `/noise` or `/tls/1.0.0`.
    Security,
    /// The stream multiplexer, `/yamux/1.0.0`.
    Muxer,
}

impl Layer {
    /// What the two ends need at the layer.
    fn hint(self) -> &'static str {
        match self {
            Self::Security => "both must allow Noise under the same name, usually /noise, or both /tls/1.0.0",
            Self::Muxer => "it must support /yamux/1.0.0",
        }
    }
}

impl fmt::Display for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Security => "security protocol",
            Self::Muxer => "stream multiplexer",
        })
    }
}

/// The rule that the peer broke.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// A rule of multistream-select, while the connection was being upgraded.
    #[error("multistream-select: {0}")]
    Multistream(#[from] multistream::Error),
    /// A rule of Noise or of noise-libp2p. Also reports an unexpected peer.
    #[error("noise: {0}")]
    Noise(#[from] noise::Error),
    /// A rule of TLS or of libp2p-tls. Also reports an unexpected peer, and the peer's alerts.
    #[error("tls: {0}")]
    Tls(#[from] tls::Error),
    /// A rule of Yamux.
    #[error("yamux: {0}")]
    Yamux(#[from] yamux::Violation),
    /// The ends disagree on whether the muxer was negotiated inside the handshake (libp2p, inlined muxer
    /// negotiation): one speaks multistream-select and the other Yamux.
    #[error("the peer does not agree how the stream multiplexer was chosen")]
    MuxerMismatch,
    /// A rule of QUIC, as its library describes it.
    #[error("quic: {0}")]
    Quic(String),
    /// A WebSocket did not open, or broke.
    #[error(transparent)]
    WebSocket(#[from] websocket::Error),
    /// The peer does not seem to be in the private network of this end.
    #[error(transparent)]
    PrivateNetwork(#[from] pnet::Error),
}

crate::error_hints!(ProtocolError {
    Self::Multistream(error) => error.hint()?,
    Self::Tls(error) => error.hint()?,
    Self::WebSocket(error) => error.hint()?,
    Self::PrivateNetwork(error) => error.hint()?,
});

/// Displays the error, and blames the peer only if it broke the protocol.
struct InWords<'e>(&'e ProtocolError);

impl fmt::Display for InWords<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ProtocolError::Noise(wrong @ noise::Error::WrongPeer { .. }) => write!(f, "another peer answered: {wrong}"),
            ProtocolError::Tls(wrong @ tls::Error::WrongPeer { .. }) => write!(f, "another peer answered: {wrong}"),
            ProtocolError::Tls(
                refusal @ (tls::Error::Certificate(_) | tls::Error::CertificateRefused(_) | tls::Error::Alert(_)),
            ) => refusal.fmt(f),
            ProtocolError::Multistream(foreign @ multistream::Error::NotLibp2p(_)) => foreign.fmt(f),
            ProtocolError::WebSocket(error) => error.fmt(f),
            ProtocolError::PrivateNetwork(error) => error.fmt(f),
            broken => write!(f, "the peer broke the protocol: {broken}"),
        }
    }
}

/// Why this end turned an authenticated peer away.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DenyReason {
    /// The peer is banned or not on the allow-list.
    #[error("the peer is banned")]
    Banned,
    /// A connection limit was reached.
    #[error("a connection limit was reached")]
    Limit,
    /// Another connection to the same peer is kept.
    #[error("another connection to the peer is kept")]
    Duplicate,
    /// The peer is this node itself.
    #[error("the peer is this node itself")]
    SelfDial,
    /// The application's handshake with the peer has just failed.
    #[error("the peer failed the application's handshake a moment ago")]
    Cooldown,
    /// Too many connections came from the same place in too short a time.
    #[error("too many connections in too short a time")]
    RateLimited,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    ShuttingDown,
}

crate::error_hints!(DenyReason {});

impl DenyReason {
    /// Returns the GoAway code that tells the peer the reason.
    pub(in crate::connection) fn go_away_code(self) -> u32 {
        match self {
            Self::Banned | Self::SelfDial | Self::Cooldown => codes::GATED,
            Self::Limit => codes::RESOURCE_LIMIT,
            Self::RateLimited => codes::RATE_LIMITED,
            Self::Duplicate => codes::SUPPLANTED,
            Self::ShuttingDown => codes::SHUTDOWN,
        }
    }
}
