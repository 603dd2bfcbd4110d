//! The interface between a carrier and the node that it runs on.

use alloc::vec::Vec;
use core::{task::Poll, time::Duration};

use bytes::Bytes;

use super::{Arrival, Failure, Wish};
use crate::{
    Connection, ConnectionId, Instant, Multiaddr, PeerId, ProtocolId,
    connection::{Priority, ReadError, RefuseReason, Tracking, WriteError},
    node::{DialError, DialFailure, DialId, Event, MessageCounts, Node, PeerState, Scope, Standing},
    stream_id::StreamId,
    yamux::MemoryPool,
};

/// Longest chunk that is read at once, in bytes.
pub(crate) const MAX_CHUNK: usize = 64 * 1024;

/// A node with its connections, as a [`Carrier`](super::Carrier) uses it.
///
/// [`Host`](crate::Host) and the async driver implement it; applications need not. After a method has returned
/// `Pending` for a stream, the owner must call [`handle_ready`](super::Carrier::handle_ready) when that may have
/// changed.
pub trait Transport {
    /// Number of node events that did not reach the carrier. When it changes, the carrier checks every peer.
    fn lost_events(&mut self) -> u64;

    /// The peers that the node [tracks](Node::tracked).
    fn peers(&mut self) -> Vec<PeerId>;

    /// The current [`Status::of`] a peer.
    fn status(&mut self, peer: &PeerId) -> Status;

    /// Describes the peer of a connection that [`status`](Self::status) returned. `None` if it has ended.
    #[doc(alias = "connection_info")]
    fn arrival(&mut self, connection: ConnectionId) -> Option<Arrival>;

    /// What a connection can be used for. That of a connection that has ended is the default.
    fn usability(&mut self, connection: ConnectionId) -> Usability;

    /// The traffic of a connection. That of a connection that has ended is the default.
    fn activity(&mut self, connection: ConnectionId) -> Activity;

    /// The streams of a connection, by protocol. While it is `None`, [`Wish::CloseIdle`] has no effect.
    fn protocol_stats(&mut self, connection: ConnectionId) -> Option<Vec<crate::connection::ProtocolStats>>;

    /// Calls [`Node::count_messages`].
    fn count_messages(&mut self, peer: &PeerId, connection: ConnectionId, messages: MessageCounts);

    /// Calls [`Wish::apply`].
    #[doc(alias = "run_command")]
    fn grant(&mut self, now: Instant, command: &Wish);

    /// Calls [`Node::dial_addr`].
    ///
    /// # Errors
    /// No dial has begun.
    fn dial_addr(&mut self, now: Instant, addr: &Multiaddr, scope: Scope) -> Result<DialId, DialFailure>;

    /// Calls [`Node::redial`].
    fn redial(&mut self, now: Instant, peer: PeerId) -> bool;

    /// Calls [`Node::dial_for_call`].
    fn dial_for_call(&mut self, now: Instant, peer: PeerId, is_explicit: bool) -> Result<(), DialError>;

    /// Calls [`Node::dial_successor`].
    fn dial_successor(&mut self, now: Instant, peer: PeerId);

    /// Calls [`Node::standing`].
    fn standing(&mut self, peer: &PeerId) -> Standing;

    /// Calls [`Node::stop_waiting_for`].
    fn stop_waiting_for(&mut self, peer: &PeerId);

    /// Calls [`Connection::stale_until`](crate::Connection::stale_until).
    fn stale_until(&mut self, now: Instant, connection: ConnectionId) -> Option<Instant>;

    /// Calls [`Stream::is_unhandled`](crate::connection::Stream::is_unhandled).
    fn is_unhandled(&mut self, stream: StreamId) -> bool;

    /// The memory that the node's connections share.
    fn memory(&mut self) -> MemoryPool;

    /// Calls [`Node::dial_candidates`].
    fn dial_candidates(&mut self, max: usize) -> Vec<PeerId>;

    /// Whether the node is shutting down, and no longer waits for the application's work.
    fn is_shutting_down(&mut self) -> bool;

    /// Whether the node's shutdown has begun. From then on, only its deadline ends a wait.
    fn has_shutdown_begun(&mut self) -> bool;

    /// Returns how long ago the deadline of the node's shutdown was, if it has passed. It reads the clock, if there is one.
    fn overtime(&mut self) -> Option<Duration>;

    /// Passes an event on to the application as one of the node.
    fn report(&mut self, event: Event);

    /// Joins the line of machines that send to `peer` in `protocol`, unless this one is in it. True if it is the first.
    ///
    /// If not, the owner must call [`handle_connection`](super::Carrier::handle_connection) with `connection` once it
    /// is.
    fn join_line(&mut self, protocol: &ProtocolId, peer: PeerId, connection: Option<ConnectionId>) -> bool;

    /// Undoes [`join_line`](Self::join_line).
    fn leave_line(&mut self, peer: PeerId);

    /// Opens a stream. `None` if the connection takes none now.
    fn open_stream(&mut self, now: Instant, connection: ConnectionId, protocols: &[ProtocolId]) -> Option<StreamId>;

    /// Sets a stream's share of the bandwidth.
    fn set_priority(&mut self, stream: StreamId, priority: Priority);

    /// Calls [`Stream::set_tracking`](crate::connection::Stream::set_tracking).
    fn set_tracking(&mut self, stream: StreamId, tracking: Tracking);

    /// Calls [`Stream::use_own_timeout`](crate::connection::Stream::use_own_timeout).
    fn use_own_timeout(&mut self, stream: StreamId);

    /// Polls for the protocol of a stream.
    fn poll_protocol(&mut self, stream: StreamId) -> Poll<Result<ProtocolId, Failure>>;

    /// Reads 1 to `max` bytes. The end of the stream is [`Failure::Closed`].
    fn poll_read(&mut self, stream: StreamId, max: usize) -> Poll<Result<Bytes, Failure>>;

    /// Like [`poll_read`](Self::poll_read), but copies into `out`, which is not empty. Returns the number of bytes.
    fn poll_read_into(&mut self, stream: StreamId, out: &mut [u8]) -> Poll<Result<usize, Failure>>;

    /// Reads up to 64 KiB. Unlike [`poll_read`](Self::poll_read), it tells the code of a reset. `None` is the end.
    fn poll_read_chunk(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>>;

    /// Calls [`Stream::read_joined`](crate::connection::Stream::read_joined).
    fn poll_read_joined(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>>;

    /// Whether the peer's half of a stream is still open. Data received earlier may be unread even if not.
    fn is_receiving(&mut self, stream: StreamId) -> bool;

    /// Copies at least one byte of `data` to a stream, and returns their number.
    fn poll_write_slice(&mut self, stream: StreamId, data: &[u8]) -> Poll<Result<usize, Failure>>;

    /// Writes at least one byte, and removes the written ones from `chunk`.
    fn poll_write(&mut self, stream: StreamId, chunk: &mut Bytes) -> Poll<Result<(), Failure>>;

    /// Ready once a stream that this end has not finished can no longer be written to.
    fn poll_lost(&mut self, stream: StreamId) -> Poll<Failure>;

    /// Ready once the written bytes have left a stream's buffer.
    fn poll_flushed(&mut self, stream: StreamId) -> Poll<Result<(), Failure>>;

    /// Calls [`Stream::confirm_arrival`](crate::connection::Stream::confirm_arrival).
    fn confirm_arrival(&mut self, stream: StreamId) -> bool;

    /// Lets the peer send `len` bytes without waiting.
    fn grow_window(&mut self, stream: StreamId, len: u32);

    /// Sets whether a graceful close of the connection waits for the stream, as long as that makes progress.
    ///
    /// A held stream is woken when the close begins. The close also sends the bytes that any other stream has taken.
    fn set_held(&mut self, stream: StreamId, is_held: bool);

    /// Sets whether no call waits on the stream. If so, it keeps a replaced connection only while it carries data.
    ///
    /// Returns true if the connection needs the stream's place, so that the stream should end once it is idle.
    fn set_idle(&mut self, stream: StreamId, is_idle: bool) -> bool;

    /// Finishes this end's half of a stream.
    fn finish(&mut self, stream: StreamId);

    /// Gives up a stream. With a code it is reset first.
    fn release(&mut self, stream: StreamId, reset: Option<u32>);

    /// Gives an unused inbound stream back, to be accepted again later. False if it cannot wait.
    fn defer(&mut self, stream: StreamId) -> bool;
}

/// What a connection can be used for. It is cheap to read, so each turn can ask.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usability {
    /// Whether the peer has announced Septa's extensions.
    pub is_septa: bool,
    /// Whether the connection is neither closing nor being replaced.
    pub takes_streams: bool,
    /// Whether the connection has begun to close. A [held](Transport::set_held) stream becomes ready then.
    pub is_closing: bool,
    /// Whether the peer has announced its shutdown.
    pub is_peer_shutting_down: bool,
}

impl Usability {
    /// Reads the state of `connection`.
    #[inline]
    pub fn of(connection: &Connection) -> Self {
        Self {
            is_septa: connection.is_septa(),
            takes_streams: connection.takes_streams(),
            is_closing: !connection.is_open(),
            is_peer_shutting_down: connection.is_peer_shutting_down(),
        }
    }
}

/// The traffic of a connection, for timeouts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Activity {
    /// When authenticated bytes last arrived.
    pub last_received: Option<Instant>,
    /// The bytes that the connection has handed to its transport.
    pub bytes_sent: Option<u64>,
    /// Whether those bytes may still wait in the buffers of a slow line.
    pub may_have_backlog: bool,
    /// Whether the peer has refused identify, or failed to respond. When that becomes true, the owner must call
    /// [`handle_identified`](super::Carrier::handle_identified).
    pub has_identify_failed: bool,
}

impl Activity {
    /// Reads the counters of `connection`, which does not know of identify.
    pub fn of(connection: &Connection, has_identify_failed: bool) -> Self {
        Self {
            last_received: connection.last_received(),
            bytes_sent: Some(connection.stats().bytes_sent),
            may_have_backlog: connection.may_have_backlog(),
            has_identify_failed,
        }
    }
}

/// Whether a peer can be talked to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Status {
    /// There is no usable connection, and none is being made.
    Absent,
    /// A dial or a handshake is running.
    Connecting,
    /// Streams can be opened.
    Established {
        /// The connection for new streams.
        connection: ConnectionId,
        /// Whether there is another connection, which can take over without an event.
        has_duplicate: bool,
    },
    /// Streams can be opened only on a [restricted](crate::node::Circuit::is_restricted) circuit.
    Restricted {
        /// The circuit.
        connection: ConnectionId,
        /// Whether there is another connection, which can take over without an event.
        has_duplicate: bool,
        /// Whether no direct connection is to be expected.
        is_final: bool,
    },
}

impl Status {
    /// Returns the status of a peer of `node`.
    pub fn of(node: &Node, peer: &PeerId) -> Self {
        match (node.state(peer), node.connection_to(peer)) {
            (PeerState::Established, Some(connection)) => {
                Self::Established { connection, has_duplicate: node.connection_count(peer) > 1 }
            }
            (PeerState::Connected, Some(connection)) if node.restricted_connection(peer).is_some() => {
                Self::Restricted {
                    connection,
                    has_duplicate: node.connection_count(peer) > 1,
                    is_final: node.only_limited_relay(peer).is_some(),
                }
            }
            (PeerState::Connecting | PeerState::Connected, _) => Self::Connecting,
            _ => Self::Absent,
        }
    }
}

impl From<RefuseReason> for Failure {
    fn from(reason: RefuseReason) -> Self {
        match reason {
            RefuseReason::Unsupported => Self::Unsupported,
            RefuseReason::TimedOut => Self::TimedOut,
            _ => Self::Reset,
        }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Refused(reason) => reason.into(),
            ReadError::ConnectionLost(_) => Self::Disconnected,
            _ => Self::Reset,
        }
    }
}

impl From<WriteError> for Failure {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Refused(reason) => reason.into(),
            WriteError::ConnectionLost(_) => Self::Disconnected,
            _ => Self::Reset,
        }
    }
}
