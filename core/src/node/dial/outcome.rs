//! The outcome of a dial, and why one fails or cannot begin.

use alloc::{string::String, vec::Vec};
use core::time::Duration;

use crate::{
    Multiaddr, PeerId,
    connection::{CloseReason, DenyReason},
};

/// The outcome of [`Node::dial_addr`](crate::node::Node::dial_addr). Both lists together have at most 32 entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Dialed {
    /// The address, as it was given.
    pub addr: Multiaddr,
    /// The peers that proved their identity there. Each got a connection, or already had one.
    pub reached: Vec<PeerId>,
    /// The failure of each other address that was tried.
    pub failed: Vec<FailedAttempt>,
}

impl Dialed {
    /// Describes a dial that failed as a whole.
    pub fn failure(addr: Multiaddr, why: DialFailure) -> Self {
        Self { failed: [FailedAttempt { addr: addr.clone(), why }].into(), reached: Vec::new(), addr }
    }
}

/// An address that could not be dialed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailedAttempt {
    /// The address, or the name that could not be resolved.
    pub addr: Multiaddr,
    /// The reason.
    pub why: DialFailure,
}

/// Why dialing an address failed. Drivers report failures of the transport; the node itself adds
/// [`Closed`](Self::Closed) and [`Denied`](Self::Denied).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DialFailure {
    /// The other end refused the connection.
    #[error("the other end refused")]
    Refused,
    /// The host or its network cannot be reached.
    #[error("no route to the host (check the network of this machine and the address)")]
    Unreachable,
    /// There was no answer in time.
    #[error("no answer in time (a firewall may drop the packets, or the host is off)")]
    TimedOut,
    /// The name has no address.
    #[error("Name or service not known (check the spelling)")]
    ResolveFailed,
    /// The transport failed for an unknown reason.
    #[error("the transport failed")]
    Other,
    /// The operating system reported an error.
    #[error("{cause}")]
    System {
        /// The cause as the operating system describes it, with a remedy if one is known.
        cause: String,
    },
    /// The driver has no transport for the address.
    #[error("no transport for this address")]
    Unsupported,
    /// The transport was connected, but the connection closed before it was open.
    #[error("the handshake failed: {0}{suspicion}", suspicion = possible_limit(.0))]
    Closed(CloseReason),
    /// This node does not allow the connection now: the network is banned, or a connection limit is reached.
    #[error("denied by this node: {0}")]
    Denied(DenyReason),
    /// The address has a narrower [`Scope`](crate::node::Scope) than the dial allows.
    #[error("not dialed: a private or loopback address from a source that is not trusted with those")]
    OutOfScope,
    /// The [dial of an address](crate::node::Node::dial_addr) has reached another node with the identity of this one.
    #[error("another node there has the identity of this one (give each node its own identity file)")]
    SharedIdentity,
    /// The relay of a circuit address was not reached, or has not opened the circuit.
    #[error("{cause}")]
    Relay {
        /// The cause, with a remedy if one is known.
        cause: String,
    },
    /// The peer was reached only through a relay that limits its circuits.
    #[error("only a limited relay leads to the peer, and hole punching has failed")]
    OnlyLimitedRelay,
}

/// Explains a handshake that the peer may have ended at a limit, without naming one.
fn possible_limit(reason: &CloseReason) -> &'static str {
    if reason.may_be_limit() && reason.limit().is_none() {
        " (a node does that at its limit or rate of connections, and to a banned address)"
    } else {
        ""
    }
}

crate::error_hints!(DialFailure {
    Self::Closed(reason) => reason.hint()?,
    Self::Denied(reason) => reason.hint()?,
});

/// Why a dial was not started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DialError {
    /// The peer is banned or not on the allow-list.
    #[error("the peer is banned; {}", self.advice())]
    Banned,
    /// The peer is neither connected nor being dialed, and no address of it is known outside banned networks.
    #[error("the peer has no known address that can be dialed; {}", self.advice())]
    NoAddresses,
    /// The peer is already connected.
    #[error("the peer is already connected")]
    AlreadyConnected,
    /// The peer is this node itself.
    #[error("the peer is this node itself")]
    SelfDial,
    /// An address that was given for the peer belongs to another one.
    #[error("an address ends in the id of another peer, {other}")]
    OtherPeer {
        /// The peer whose id the address ends in.
        other: PeerId,
    },
    /// The application handshake has just failed with this peer.
    #[error("the application handshake failed recently; {}", self.advice())]
    Cooldown {
        /// Time until the peer can be dialed again.
        left: Duration,
    },
    /// The address book is full, and none of its peers can be evicted.
    #[error("the address book is full; {}", self.advice())]
    Full,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    ShuttingDown,
}

crate::error_hints!(DialError {
    Self::Banned => "lift the ban first",
    Self::NoAddresses => "connect to its address first, or keep that address",
    Self::Cooldown { left } => format_args!("try again in {left:?}"),
    Self::Full => "remove a peer or raise the limit",
});

crate::error_codes!(DialFailure {
    Self::Refused => ("connection_refused", true),
    Self::Unreachable | Self::Other | Self::System { .. } | Self::Relay { .. } => ("unreachable", true),
    Self::TimedOut => ("timed_out", true),
    Self::ResolveFailed => ("name_not_found", true),
    Self::Unsupported | Self::OutOfScope => ("invalid_address", false),
    Self::Closed(reason) => reason.classify(),
    Self::Denied(reason) => reason.classify(),
    Self::SharedIdentity => ("to_self", false),
    Self::OnlyLimitedRelay => ("limited_relay", true),
});

crate::error_codes!(DialError {
    Self::Banned => ("banned", false),
    Self::NoAddresses => ("no_address", false),
    Self::AlreadyConnected => ("duplicate", false),
    Self::SelfDial => ("to_self", false),
    Self::OtherPeer { .. } => ("invalid_address", false),
    Self::Cooldown { .. } => ("cooldown", true),
    Self::Full => ("limit_reached", false),
    Self::ShuttingDown => ("closed", false),
});
