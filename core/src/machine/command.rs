//! The commands that a machine gives its node.

use crate::{
    Instant, Multiaddr, PeerId,
    node::{Misbehaviour, Node, Provenance, Punch, Scope, UndeliveredCause},
};

/// A command from a machine to its node. Commands run in order, and have no response unless one is named here.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias("Command", "ToSwarm"))]
pub enum Wish {
    /// Dial the peer. [`handle_connected`](super::Protocol::handle_connected) or
    /// [`handle_dial_failed`](super::Protocol::handle_dial_failed) follows, unless the machine already knows the peer
    /// as connected. Commands for the same peer share one dial and one response.
    Connect(PeerId),
    /// Dial an address once, whichever peers are there; see [`Node::dial_addr`].
    ///
    /// [`handle_dialed`](super::Protocol::handle_dialed) follows. Equal commands share one dial and one response.
    Dial {
        /// The address, with or without a peer id.
        addr: Multiaddr,
        /// The narrowest scope that is dialed. For an address from a peer, use the scope of that peer's own address.
        scope: Scope,
    },
    /// Dial the peer now, and again with the default [`Backoff`](crate::node::Backoff) whenever it is not connected.
    ///
    /// The command ends with the machine. It does not change the peer's stored [`Intent`](crate::node::Intent), so it
    /// does not protect the peer from the watermark or from leaving a full address book.
    Keep(PeerId),
    /// Undo this machine's [`Keep`](Self::Keep). The connection stays open.
    Release(PeerId),
    /// Close the connections to the peer, for every protocol, and stop dialing it.
    Disconnect(PeerId),
    /// Close the connections to the peer, for every protocol, and dial it again.
    Reconnect(PeerId),
    /// Add an address to the address book. It ranks below the peer's own addresses, and cannot displace them.
    Learn {
        /// The peer that the address leads to.
        peer: PeerId,
        /// The address.
        addr: Multiaddr,
        /// The peer that named the address, if one did. Stops strangers from pointing this node at its own machine or
        /// network; see [`Node::add_addr_from`].
        source: Option<PeerId>,
    },
    /// Report the peer for an invalid message that was recognised too late for a [`Violation`](super::Violation).
    Report(PeerId),
    /// Report the peer for [forged data](Misbehaviour::ForgedData). With the default scores, that bans it at once.
    ReportForgery(PeerId),
    /// Ask for the peer's last sign of life: when authenticated bytes of any protocol last arrived from it.
    /// [`handle_last_heard`](super::Protocol::handle_last_heard) follows.
    LastHeard(PeerId),
    /// Ask for at most this many [peers of the book that are worth dialing](Node::dial_candidates).
    /// [`handle_known_peers`](super::Protocol::handle_known_peers) follows.
    KnownPeers(usize),
    /// Exempt a peer from trimming and dial it from this local port, or undo that; see [`Node::pin`].
    Pin(PeerId, Option<u16>),
    /// Try to connect directly to a relayed peer; see [`Node::punch`].
    Punch(Punch),
    /// Give up the hope for a direct connection; see [`Node::stay_relayed`].
    StayRelayed(PeerId),
    /// Undo a [`Learn`](Self::Learn) without a source; see [`Node::withdraw_addr`].
    Withdraw(PeerId, Multiaddr),
    /// Report the peer for any misbehaviour; see [`Node::report`].
    ReportAs(PeerId, Misbehaviour),
    /// The same as [`Punch`](Self::Punch), for QUIC addresses. The port is that of the listener, whatever it names.
    PunchQuic(Punch),
    /// Close the connections to the peer, unless the node or this machine keeps it, or another protocol has a stream.
    CloseIdle(PeerId),
    /// Tell the node that this [finder](Node::add_finder) has passed on all addresses that it knows of the peer.
    EndSearch(PeerId),
    /// Move to another live connection of the peer, if it has one. The peer may run twice, and this process refuses work.
    SwitchConnection(PeerId),
    /// Report data of the application as [undelivered](crate::node::Event::Undelivered), with the machine's first protocol.
    ///
    /// During a shutdown, that makes the shutdown fail.
    ReportLoss {
        /// The intended receiver, if there is one.
        peer: Option<PeerId>,
        /// The number of messages; 0 for other data.
        messages: u64,
        /// The reason.
        cause: UndeliveredCause,
    },
    /// Move to the next process of a peer that has refused a request, if the peer has announced its shutdown.
    DialSuccessor(PeerId),
}

impl Wish {
    /// Carries the command out on a node, for a [`Transport`](super::Transport).
    ///
    /// A command that the node refuses, because the peer is banned or the book is full, changes nothing.
    pub fn apply(&self, now: Instant, node: &mut Node) {
        match self {
            // The peer's status shows whether a dial has begun.
            Self::Connect(peer) => _ = node.connect_for_machine(now, *peer),
            Self::Disconnect(peer) => node.disconnect(now, *peer),
            Self::Learn { peer, addr, source: Some(source) } => node.add_addr_from(now, source, *peer, addr),
            Self::Learn { peer, addr, source: None } => _ = node.add_addr(now, *peer, addr, Provenance::Local),
            Self::Reconnect(peer) => node.reconnect(now, *peer),
            // The carrier has looked at the streams.
            Self::CloseIdle(peer) => node.close_unless_kept(now, *peer),
            Self::Report(peer) => node.report(now, *peer, Misbehaviour::InvalidMessage),
            Self::ReportForgery(peer) => node.report(now, *peer, Misbehaviour::ForgedData),
            Self::ReportAs(peer, misbehaviour) => node.report(now, *peer, *misbehaviour),
            Self::Pin(peer, port) => node.pin(now, *peer, *port),
            Self::Punch(punch) => node.punch(now, punch),
            Self::PunchQuic(punch) => node.punch_over(now, crate::multiaddr::Transport::Quic, punch),
            Self::StayRelayed(peer) => node.stay_relayed(now, *peer),
            Self::Withdraw(peer, addr) => node.withdraw_addr(now, peer, addr),
            Self::EndSearch(peer) => node.end_lookup(now, *peer),
            Self::SwitchConnection(peer) => _ = node.switch_connection(now, *peer),
            Self::DialSuccessor(peer) if node.is_peer_shutting_down(peer) => node.dial_successor(now, *peer),
            Self::DialSuccessor(_) => {}
            // The carrier handles these itself.
            Self::Keep(_)
            | Self::Release(_)
            | Self::LastHeard(_)
            | Self::Dial { .. }
            | Self::KnownPeers(_)
            | Self::ReportLoss { .. } => {}
        }
    }
}
