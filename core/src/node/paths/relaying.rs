//! A node's circuits, pinned relays and running punches.

use alloc::vec::Vec;
use core::{net::SocketAddr, time::Duration};

use crate::{
    ConnectionId, Instant, PeerId, Role,
    collections::OrdMap,
    multiaddr::Transport,
    node::{AttemptId, Circuit},
};

/// A node's state about relays. Every table has at most one entry for each connection, pin or member.
#[derive(Default, Debug)]
pub(crate) struct Relaying {
    /// The local port from which each [pinned](crate::node::Node::pin) peer is dialed.
    pub(super) pinned: OrdMap<PeerId, u16>,
    pub(super) circuits: OrdMap<ConnectionId, Relayed>,
    /// Number of circuits through each relay.
    pub(super) carried: OrdMap<PeerId, usize>,
    /// The peers for which this node is a relay without limits, and how many circuits each can have.
    pub(super) members: OrdMap<PeerId, u16>,
    pub(crate) punches: OrdMap<(PeerId, Transport), Punching>,
}

#[derive(Debug)]
pub(super) struct Relayed {
    pub(super) circuit: Circuit,
    /// Whether hole punching has been given up.
    pub(super) is_final: bool,
}

/// One try to connect directly to a relayed peer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Punch {
    /// The peer.
    pub peer: PeerId,
    /// Its addresses. Those that are banned or outside the [scope](crate::node::Circuit::scope) of its circuit are ignored.
    pub addrs: Vec<SocketAddr>,
    /// The role of this end in the handshake, whichever end has connected the socket.
    pub role: Role,
    /// The local port to connect from.
    pub port: u16,
    /// How long the addresses are dialed. With zero, sockets from them are only expected.
    pub window: Duration,
}

/// The last punch of a peer over one transport.
#[derive(Debug)]
pub(crate) struct Punching {
    pub(super) punch: Punch,
    pub(super) attempts: Vec<(AttemptId, SocketAddr)>,
    pub(super) dials_until: Option<Instant>,
    /// When the listener of a QUIC punch sends its next datagrams.
    pub(super) next_datagram: Option<Instant>,
    pub(super) expects_until: Instant,
    /// Accepted sockets that can still take the role. Bounds the harm of a peer that names the address of another.
    pub(super) sockets_left: usize,
}
