//! Actions that the node asks its driver to perform, and events for the application.

use alloc::{string::String, vec::Vec};

use super::{
    AttemptId, Ban, BookError, Circuit, Component, DialId, Dialed, Endpoints, FailedAttempt, LimitName, Path,
    PeerState, Undelivered,
};
use crate::{
    ConnectionId, FormatError, Instant, Multiaddr, PeerId, ProtocolId, Role,
    connection::{CloseReason, DenyReason},
    link::ToConnection,
};

/// A request to the driver.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Action {
    /// Resolve a `/dns..` address and pass the result to [`handle_resolved`](super::Node::handle_resolved). If
    /// resolution fails, call [`handle_dial_failed`](super::Node::handle_dial_failed).
    Resolve {
        /// The attempt.
        id: AttemptId,
        /// The name and port to resolve.
        addr: Multiaddr,
    },
    /// Connect a transport and pass it to [`handle_dialed`](super::Node::handle_dialed), or report its failure with
    /// [`handle_dial_failed`](super::Node::handle_dial_failed).
    StartDial {
        /// The attempt.
        id: AttemptId,
        /// The address to connect to.
        addr: Multiaddr,
    },
    /// Abort an attempt. The node ignores any later result for it.
    AbortDial {
        /// The attempt.
        id: AttemptId,
    },
    /// Put a message into the mailbox of a connection.
    Send {
        /// The connection.
        to: ConnectionId,
        /// The message.
        message: ToConnection,
    },
    /// Send any datagram from the socket of a QUIC listener, so that the NAT lets the peer's dial in.
    PunchUdp {
        /// The peer's address.
        addr: core::net::SocketAddr,
    },
}

/// An event for the application. At most [`MAX_EVENTS`](super::MAX_EVENTS) are queued.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias = "SwarmEvent")]
pub enum Event {
    /// The state of a peer has changed.
    State {
        /// The peer.
        peer: PeerId,
        /// The new state.
        state: PeerState,
    },
    /// A connection to a peer has opened. Exactly one [`Closed`](Self::Closed) follows.
    #[doc(alias = "ConnectionEstablished")]
    Opened {
        /// The peer.
        peer: PeerId,
        /// The connection.
        connection: ConnectionId,
        /// The role of this node.
        role: Role,
        /// The addresses of both ends.
        endpoints: Endpoints,
    },
    /// A connection has closed. Also emitted for a connection that never opened because its handshake failed.
    #[doc(alias = "ConnectionClosed")]
    Closed {
        /// The peer, if it was known.
        peer: Option<PeerId>,
        /// The connection.
        connection: ConnectionId,
        /// Whether it had [opened](Self::Opened).
        was_open: bool,
        /// The reason.
        reason: CloseReason,
    },
    /// A connection's handshake failed for a reason other than a [denial](Self::Denied) by this node.
    ///
    /// [`Closed`](Self::Closed) follows. Emitted only [on request](super::Node::report_failed_handshakes).
    #[doc(alias = "IncomingConnectionError")]
    HandshakeFailed {
        /// The peer, if it was known.
        peer: Option<PeerId>,
        /// The connection.
        connection: ConnectionId,
        /// The role of this node.
        role: Role,
        /// The address of the other end.
        remote: Multiaddr,
        /// The reason.
        reason: CloseReason,
    },
    /// This node refused an inbound connection, or refused a peer after authenticating it.
    Denied {
        /// The peer, if it was known.
        peer: Option<PeerId>,
        /// The address of the other end.
        remote: Multiaddr,
        /// The reason.
        reason: DenyReason,
    },
    /// A peer or a network was banned, manually or because of its score.
    Banned {
        /// The ban.
        ban: Ban,
    },
    /// A ban has expired, was lifted, or was dropped to make room for another one.
    Unbanned {
        /// The ban.
        ban: Ban,
    },
    /// All addresses of a peer have failed.
    #[doc(alias = "OutgoingConnectionError")]
    DialFailed {
        /// The peer.
        peer: PeerId,
        /// The dial that failed.
        dial: DialId,
        /// Number of consecutive failures so far, counting failed dials and short-lived connections.
        failures: u32,
        /// When the next dial begins; `None` if none is scheduled.
        retry_at: Option<Instant>,
        /// The failure of each address, in the order in which they failed. At most 32, however many addresses a name
        /// resolves to. Empty if no address of the peer is known.
        attempts: Vec<FailedAttempt>,
    },
    /// An address that the user gave for a peer was not added to the address book.
    AddrRefused {
        /// The peer.
        peer: PeerId,
        /// The address.
        addr: Multiaddr,
        /// The reason.
        error: BookError,
    },
    /// A limit took effect. Not emitted again until usage has dropped below 80 % of the limit, or for
    /// [`Streams`](LimitName::Streams) until no call waits.
    LimitReached {
        /// The limit.
        name: LimitName,
    },
    /// A component of the node stopped working.
    ///
    /// Emitted on the first failure, not on every retry. [`Recovered`](Self::Recovered) follows when the component
    /// works again.
    Failing {
        /// The component.
        component: Component,
        /// The cause as the operating system describes it, with a remedy if one is known.
        cause: String,
    },
    /// A component of the node that was [failing](Self::Failing) works again.
    Recovered {
        /// The component.
        component: Component,
    },
    /// A peer has sent a message that is longer than this end accepts, and its stream was reset. Reported once
    /// for each connection and channel.
    MessageTooLong {
        /// The peer.
        peer: PeerId,
        /// The connection.
        connection: ConnectionId,
        /// The protocol of the channel.
        protocol: ProtocolId,
        /// The longest message that is accepted, in bytes.
        max_len: usize,
    },
    /// A dial of [`dial_addr`](super::Node::dial_addr) has ended.
    AddrDialed {
        /// The dial.
        dial: DialId,
        /// The peers that were reached, and the addresses that failed.
        outcome: Dialed,
    },
    /// New streams to a peer take another path: its first connection is relayed, or a direct one has taken over.
    PathChanged {
        /// The peer.
        peer: PeerId,
        /// The connection for new streams.
        connection: ConnectionId,
        /// Its path.
        path: Path,
    },
    /// Hole punching has failed or is impossible, so the connection to a peer stays relayed.
    ///
    /// The node goes on trying with backoff, so [`PathChanged`](Self::PathChanged) can still follow.
    StaysRelayed {
        /// The peer.
        peer: PeerId,
        /// The circuit. If it is restricted, the application cannot use the peer.
        circuit: Circuit,
    },
    /// Data that the application has sent may not have arrived, or cannot be delivered now.
    Undelivered(Undelivered),
    /// A peer has sent a typed message or request that this end cannot decode, and it was refused. Reported once for
    /// each connection and protocol. A channel also reports the later messages, up to 64 a minute.
    Undecodable {
        /// The peer.
        peer: PeerId,
        /// The protocol of the channel or the requests.
        protocol: ProtocolId,
        /// The cause, such as a missing field.
        error: FormatError,
    },
    /// A handler that was given to the async node's `serve` has returned an error, and its stream was reset.
    HandlerFailed {
        /// The peer that opened the stream.
        peer: PeerId,
        /// The protocol.
        protocol: ProtocolId,
        /// The text of the error and of its sources, with unprintable characters escaped.
        error: String,
    },
    /// Messages for a [`Machine`](crate::machine::Machine) were dropped before it took them, because their sender has
    /// left or replaced its stream. Not reported for a [best-effort](crate::machine::Protocol::is_best_effort) machine.
    ///
    /// For every machine, it reports the messages for which the deadline of a shutdown has left no time. For a topic,
    /// it reports those that get no verdict from the validator during a shutdown, or have none when the mesh ends.
    ///
    /// It also reports an inbound stream that is dropped with unread data, if its sender has left or if it was finished
    /// without a response. Call `stop` or `reset` first to discard data on purpose. One event can stand for several
    /// streams of a connection.
    Unread {
        /// The sender.
        peer: PeerId,
        /// The machine's preferred protocol, or that of the stream.
        protocol: ProtocolId,
    },
    /// The machine has [slept](super::Node::handle_wake). The node checks its connections, and has ended all backoffs.
    Woke,
    /// A dial has no working address, and waits for the node's [finders](super::Node::add_finder), such as a DHT.
    Searching {
        /// The peer.
        peer: PeerId,
    },
}
