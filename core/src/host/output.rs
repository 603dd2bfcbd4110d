//! The outputs of a host: requests to its event loop, bytes to send, and events for the application.

use alloc::vec::Vec;
use core::time::Duration;

use super::MachineId;
use crate::{
    ConnectionId, Multiaddr, PeerId, ProtocolId,
    connection::{self, OpenError, RefuseReason},
    node::{self, AttemptId},
    protocol::ping,
    stream_id::StreamId,
};

/// A result of [`Host::poll`](super::Host::poll).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// A request to the event loop.
    Action(Action),
    /// Bytes to write to a socket.
    Transmit(Transmit),
    /// An event for the application.
    Event(Event),
}

/// A request to the event loop.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Action {
    /// Resolve a `/dns..` address and pass the result to [`handle_resolved`](super::Host::handle_resolved).
    Resolve {
        /// The attempt.
        id: AttemptId,
        /// The name and port to resolve.
        addr: Multiaddr,
    },
    /// Connect a socket and report the result to [`handle_connected`](super::Host::handle_connected) or
    /// [`handle_dial_failed`](super::Host::handle_dial_failed).
    Connect {
        /// The new socket.
        id: ConnectionId,
        /// The address to connect to.
        addr: Multiaddr,
    },
    /// Everything was sent: half-close the socket, and continue to read.
    Shutdown {
        /// The socket.
        id: ConnectionId,
        /// Its [tag](super::Host::set_tag).
        tag: u64,
    },
    /// Drop the socket, connected or not. The last action for every socket.
    Close {
        /// The socket.
        id: ConnectionId,
        /// Its [tag](super::Host::set_tag).
        tag: u64,
    },
    /// The same as [`Connect`](Self::Connect), from a chosen port. Only after [`share_ports`](super::Host::share_ports).
    ConnectFrom {
        /// The new socket.
        id: ConnectionId,
        /// The address to connect to.
        addr: Multiaddr,
        /// The local ports, which the socket must share. Use the next if the system refuses one. 0 is any port.
        ports: Vec<u16>,
    },
    /// Send the datagrams at the front of the buffer. Drop them if the socket is full or fails: QUIC repeats them.
    SendDatagrams(super::Datagrams),
}

/// Bytes for one socket. Write them and report the result to [`handle_sent`](super::Host::handle_sent).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Transmit {
    /// The socket.
    pub id: ConnectionId,
    /// Its [tag](super::Host::set_tag).
    pub tag: u64,
    /// Length of the output, at the front of the buffer.
    pub len: usize,
}

/// An event for the application. Events of streams follow the arming rule of [`connection::Event`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias = "SwarmEvent")]
pub enum Event {
    /// An event about peers and connections.
    ///
    /// [`Closed`](node::Event::Closed) comes after the last event of the connection's streams.
    Node(node::Event),
    /// An event of a connection of a [bare](super::Host::bare) host. Other hosts report the events below instead.
    Connection {
        /// The connection.
        connection: ConnectionId,
        /// Its event.
        event: connection::Event,
    },
    /// A peer has opened a stream.
    ///
    /// If the peer closes at once, the connection may never be reported as opened, although the stream can be read.
    Accepted {
        /// The peer.
        peer: PeerId,
        /// The new stream.
        stream: StreamId,
        /// Its protocol.
        protocol: ProtocolId,
    },
    /// The peer has agreed on the protocol of a stream that this end opened.
    Negotiated {
        /// The stream.
        stream: StreamId,
        /// Its [tag](crate::connection::Stream::set_tag).
        tag: u64,
    },
    /// The peer has not agreed on a protocol. Release the stream.
    Refused {
        /// The stream.
        stream: StreamId,
        /// Its [tag](crate::connection::Stream::set_tag).
        tag: u64,
        /// The reason.
        reason: RefuseReason,
    },
    /// A stream has data, its end or an error to read.
    Readable {
        /// The stream.
        stream: StreamId,
        /// Its [tag](crate::connection::Stream::set_tag).
        tag: u64,
    },
    /// A stream takes data again, or writing to it fails.
    Writable {
        /// The stream.
        stream: StreamId,
        /// Its [tag](crate::connection::Stream::set_tag).
        tag: u64,
    },
    /// [`open`](super::Host::open) was blocked on this connection and may succeed now.
    OpenUnblocked {
        /// The connection.
        connection: ConnectionId,
    },
    /// A message of the application handshake can be read from the [connection](super::Host::connection).
    HandshakeReadable {
        /// The connection.
        connection: ConnectionId,
    },
    /// A peer has sent new identify information: see [`remote_info`](super::Host::remote_info).
    Identified {
        /// The peer.
        peer: PeerId,
        /// The connection on which it arrived.
        connection: ConnectionId,
    },
    /// A [ping](super::Host::ping) has ended.
    Pinged {
        /// The peer.
        peer: PeerId,
        /// The connection that was measured.
        connection: ConnectionId,
        /// The round-trip time.
        outcome: Result<Duration, PingError>,
    },
    /// The [shutdown](super::Host::shutdown_gracefully) is complete: no socket is left. The last event.
    ShutDown,
    /// A peer has refused identify, or has not answered it. The connection stays open.
    IdentifyFailed {
        /// The peer.
        peer: PeerId,
        /// The connection on which it was asked.
        connection: ConnectionId,
    },
    /// A machine has events. Take them with [`next_event`](super::Host::next_event) until it returns `None`.
    Machine(MachineId),
}

/// Why a ping has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PingError {
    /// No stream could be opened for it.
    #[error("the peer cannot be pinged: {0}")]
    Open(#[from] OpenError),
    /// The host is [bare](super::Host::bare).
    #[error("a bare host does not send pings")]
    Bare,
    /// The peer does not answer pings.
    #[error("the peer refused the ping: {0}")]
    Refused(RefuseReason),
    /// The answer is missing or wrong.
    #[error(transparent)]
    Protocol(#[from] ping::Error),
    /// The connection closed before the answer arrived.
    #[error("the connection closed during the ping")]
    Closed,
}

crate::error_hints!(PingError {
    Self::Open(error) => error.hint()?,
    Self::Refused(reason) => reason.hint()?,
});
