//! The parameters of a new [`Connection`](crate::Connection), and its messages to and from its node.

mod mailbox;

pub(crate) use mailbox::{ConnectionMessage, NodeMessage, Query, Report, Silence};
pub use mailbox::{Mailbox, SLOTS, Slotted, ToConnection, ToNode};

use alloc::boxed::Box;

use crate::{
    Multiaddr, PeerId, Seed,
    websocket::{Config, Setup},
};

/// Identifies a connection within its node. Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub struct ConnectionId(pub(crate) u64);

impl ConnectionId {
    /// Returns the id as a number, for event loops that identify sockets by a token.
    pub fn to_bits(self) -> u64 {
        self.0
    }

    /// Restores an id that [`to_bits`](Self::to_bits) returned. Any other number names no connection.
    pub fn from_bits(bits: u64) -> Self {
        Self(bits)
    }
}

/// Which end of a connection this is. It never changes during a connection's life.
///
/// The dialer proposes protocols, is the Noise initiator and the Yamux client (odd stream ids).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[doc(alias("Side", "Direction"))]
pub enum Role {
    /// The end that initiated the connection.
    Dialer,
    /// The end that accepted it.
    Listener,
}

/// The peer that this end expects. A mismatch closes the connection before anything else is sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExpectedPeer {
    /// Only this peer is accepted.
    Exactly(PeerId),
    /// Any peer that proves the identity it claims. The usual choice of a listener; a dialer that
    /// chooses it cannot tell an impostor from the peer it wanted.
    Any,
}

/// The parameters of one connection: its role, the expected peer and the seed of its randomness.
///
/// They are the same for Noise and TLS, and for a TCP socket and a circuit through a relay.
#[derive(Debug)]
pub struct Link {
    pub(crate) role: Role,
    pub(crate) expected: ExpectedPeer,
    pub(crate) seed: Seed,
    pub(crate) id: Option<ConnectionId>,
    /// Whether idle streams keep the connection open after another has replaced it.
    pub(crate) keeps_streams: bool,
    /// Whether the node must learn of its silence even without streams, because peers arrive through it.
    pub(crate) is_pinned: bool,
    pub(crate) websocket: Option<Box<Setup>>,
}

impl Link {
    /// Creates the link of a dialer. Name the peer, or opt out with [`ExpectedPeer::Any`].
    pub fn dialer(expected: ExpectedPeer, seed: Seed) -> Self {
        Self { role: Role::Dialer, expected, seed, id: None, keeps_streams: false, is_pinned: false, websocket: None }
    }

    /// Creates the link of a listener, which learns the peer's identity from the handshake.
    pub fn listener(seed: Seed) -> Self {
        Self {
            role: Role::Listener,
            expected: ExpectedPeer::Any,
            seed,
            id: None,
            keeps_streams: false,
            is_pinned: false,
            websocket: None,
        }
    }

    /// Runs the connection inside a WebSocket if `addr`, which was dialed or listened on, names one.
    #[must_use]
    pub fn over_websocket(self, addr: &Multiaddr, config: &Config) -> Self {
        let setup = addr.location().filter(|it| it.transport.is_websocket()).map(|location| match self.role {
            Role::Dialer => Setup::Dial(config.clone(), addr.clone()),
            Role::Listener => {
                let served = [location.transport].into_iter().collect();
                Setup::Accept { config: config.clone(), served, is_proxy: false }
            }
        });
        Self { websocket: setup.map(Box::new), ..self }
    }

    /// Assigns the connection to a node, which decides on admission and receives its reports.
    pub(crate) fn of_node(mut self, id: ConnectionId) -> Self {
        self.id = Some(id);
        self
    }

    /// Returns the connection's id within its node, or `None` if there is no node.
    pub fn id(&self) -> Option<ConnectionId> {
        self.id
    }
}
