//! The interface between a carrier and the node that it runs on.

use alloc::vec::Vec;
use core::{
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;

use super::{Arrival, Failure, Wish};
use crate::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId,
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

    /// Whether the peer of a connection has refused identify, or failed to respond. When that becomes true, the owner
    /// must call [`handle_identified`](super::Carrier::handle_identified). With the default, the carrier waits for
    /// [`identify_timeout`](super::Limits::identify_timeout).
    fn has_identify_failed(&mut self, _connection: ConnectionId) -> bool {
        false
    }

    /// When authenticated bytes last arrived on a connection.
    fn last_received(&mut self, connection: ConnectionId) -> Option<Instant>;

    /// The streams of a connection, by protocol. While it is `None`, [`Wish::CloseIdle`] has no effect.
    fn protocol_stats(&mut self, _connection: ConnectionId) -> Option<Vec<crate::connection::ProtocolStats>> {
        None
    }

    /// The bytes that a connection has handed to its transport.
    #[doc(hidden)]
    fn bytes_sent(&mut self, _connection: ConnectionId) -> Option<u64> {
        None
    }

    /// Whether those bytes may still wait in the buffers of a slow line.
    #[doc(hidden)]
    fn may_have_backlog(&mut self, _connection: ConnectionId) -> bool {
        false
    }

    /// Calls [`Node::count_messages`].
    #[doc(hidden)]
    fn count_messages(&mut self, _peer: &PeerId, _connection: ConnectionId, _messages: MessageCounts) {}

    /// Calls [`Wish::apply`].
    #[doc(alias = "run_command")]
    fn grant(&mut self, now: Instant, command: &Wish);

    /// Calls [`Node::dial_addr`].
    ///
    /// # Errors
    /// No dial has begun.
    fn dial_addr(&mut self, now: Instant, addr: &Multiaddr, scope: Scope) -> Result<DialId, DialFailure>;

    /// Calls [`Node::redial`].
    #[doc(hidden)]
    fn redial(&mut self, _now: Instant, _peer: PeerId) -> bool {
        false
    }

    /// Calls [`Node::dial_for_call`].
    #[doc(hidden)]
    fn dial_for_call(&mut self, _now: Instant, _peer: PeerId, _is_explicit: bool) -> Result<(), DialError> {
        Ok(())
    }

    /// Calls [`Node::dial_successor`].
    #[doc(hidden)]
    fn dial_successor(&mut self, _now: Instant, _peer: PeerId) {}

    /// Calls [`Node::is_kept`].
    #[doc(hidden)]
    fn is_kept(&mut self, _peer: &PeerId) -> bool {
        true
    }

    /// Calls [`Node::standing`].
    #[doc(hidden)]
    fn standing(&mut self, _peer: &PeerId) -> Standing {
        Standing::default()
    }

    /// Calls [`Node::stop_waiting_for`].
    #[doc(hidden)]
    fn stop_waiting_for(&mut self, _peer: &PeerId) {}

    /// Calls [`Connection::is_septa`](crate::Connection::is_septa).
    #[doc(hidden)]
    fn is_septa(&mut self, _connection: ConnectionId) -> bool {
        false
    }

    /// Calls [`Connection::stale_until`](crate::Connection::stale_until).
    #[doc(hidden)]
    fn stale_until(&mut self, _now: Instant, _connection: ConnectionId) -> Option<Instant> {
        None
    }

    /// Whether the connection of a stream has begun to close. A [held](Self::hold) stream becomes ready then.
    #[doc(hidden)]
    fn is_closing(&mut self, _stream: StreamId) -> bool {
        false
    }

    /// Calls [`Stream::is_unhandled`](crate::connection::Stream::is_unhandled).
    #[doc(hidden)]
    fn is_unhandled(&mut self, _stream: StreamId) -> bool {
        false
    }

    /// The memory that the node's connections share.
    #[doc(hidden)]
    fn memory(&mut self) -> MemoryPool {
        MemoryPool::default()
    }

    /// Calls [`Node::dial_candidates`].
    fn dial_candidates(&mut self, max: usize) -> Vec<PeerId>;

    /// Whether the node is shutting down, and no longer waits for the application's work.
    fn is_shutting_down(&mut self) -> bool {
        false
    }

    /// Whether the node's shutdown has begun. From then on, only its deadline ends a wait.
    #[doc(hidden)]
    fn has_shutdown_begun(&mut self) -> bool {
        false
    }

    /// Returns how long ago the deadline of the node's shutdown was, if it has passed. It reads the clock, if there is one.
    #[doc(hidden)]
    fn overtime(&mut self) -> Option<Duration> {
        None
    }

    /// Passes an event on to the application as one of the node.
    fn report(&mut self, _event: Event) {}

    /// Whether a connection that [`status`](Self::status) returned is neither closing nor being replaced.
    fn takes_streams(&mut self, connection: ConnectionId) -> bool {
        self.arrival(connection).is_some()
    }

    /// Joins the line of machines that send to `peer` in `protocol`, unless this one is in it. True if it is the first.
    ///
    /// If not, the owner must call [`handle_connection`](super::Carrier::handle_connection) with `connection` once it
    /// is. The default suits a transport on which a machine has to stop before another can have its protocol.
    #[doc(hidden)]
    fn join_line(&mut self, _protocol: &ProtocolId, _peer: PeerId, _connection: Option<ConnectionId>) -> bool {
        true
    }

    /// Undoes [`join_line`](Self::join_line).
    #[doc(hidden)]
    fn leave_line(&mut self, _peer: PeerId) {}

    /// Opens a stream. `None` if the connection takes none now.
    fn open_stream(&mut self, now: Instant, connection: ConnectionId, protocols: &[ProtocolId]) -> Option<StreamId>;

    /// Sets a stream's share of the bandwidth.
    fn set_priority(&mut self, stream: StreamId, priority: Priority);

    /// Calls [`Stream::set_tracking`](crate::connection::Stream::set_tracking).
    #[doc(hidden)]
    fn set_tracking(&mut self, _stream: StreamId, _tracking: Tracking) {}

    /// Calls [`Stream::use_own_timeout`](crate::connection::Stream::use_own_timeout).
    #[doc(hidden)]
    fn use_own_timeout(&mut self, _stream: StreamId) {}

    /// Polls for the protocol of a stream.
    fn poll_protocol(&mut self, stream: StreamId) -> Poll<Result<ProtocolId, Failure>>;

    /// Reads 1 to `max` bytes. The end of the stream is [`Failure::Closed`].
    fn poll_read(&mut self, stream: StreamId, max: usize) -> Poll<Result<Bytes, Failure>>;

    /// Like [`poll_read`](Self::poll_read), but copies into `out`, which is not empty. Returns the number of bytes.
    fn poll_read_into(&mut self, stream: StreamId, out: &mut [u8]) -> Poll<Result<usize, Failure>> {
        let chunk = ready!(self.poll_read(stream, out.len()))?;
        out.get_mut(..chunk.len()).ok_or(Failure::Reset)?.copy_from_slice(&chunk);
        Poll::Ready(Ok(chunk.len()))
    }

    /// Reads up to 64 KiB. Unlike [`poll_read`](Self::poll_read), it tells the code of a reset. `None` is the end.
    fn poll_read_chunk(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read(stream, MAX_CHUNK).map(|read| match read {
            Ok(chunk) => Ok(Some(chunk)),
            Err(Failure::Closed) => Ok(None),
            Err(Failure::Unsupported) => Err(ReadError::Refused(RefuseReason::Unsupported)),
            Err(Failure::Reset) => Err(ReadError::Reset(0)),
            Err(_) => Err(ReadError::Unknown),
        })
    }

    /// Calls [`Stream::read_joined`](crate::connection::Stream::read_joined).
    #[doc(hidden)]
    fn poll_read_joined(&mut self, stream: StreamId) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read_chunk(stream)
    }

    /// Whether the peer's half of a stream is still open. Data received earlier may be unread even if not.
    fn is_receiving(&mut self, _stream: StreamId) -> bool {
        true
    }

    /// Copies at least one byte of `data` to a stream, and returns their number.
    fn poll_write_slice(&mut self, stream: StreamId, data: &[u8]) -> Poll<Result<usize, Failure>> {
        let mut chunk = Bytes::copy_from_slice(data);
        self.poll_write(stream, &mut chunk).map_ok(|()| data.len().saturating_sub(chunk.len()))
    }

    /// Writes at least one byte, and removes the written ones from `chunk`.
    fn poll_write(&mut self, stream: StreamId, chunk: &mut Bytes) -> Poll<Result<(), Failure>>;

    /// Ready once a stream that this end has not finished can no longer be written to.
    fn poll_lost(&mut self, stream: StreamId) -> Poll<Failure>;

    /// Ready once the written bytes have left a stream's buffer. The default suits a transport without buffers.
    fn poll_flushed(&mut self, _stream: StreamId) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    /// Whether the peer's node has all data of a finished stream. If that is unknown, it is asked.
    #[doc(hidden)]
    fn confirm_arrival(&mut self, stream: StreamId) -> bool {
        self.poll_flushed(stream) == Poll::Ready(Ok(()))
    }

    /// Lets the peer send `len` bytes without waiting. The default suits a transport without flow control.
    fn grow_window(&mut self, _stream: StreamId, _len: u32) {}

    /// Makes a graceful close of the connection wait until the stream is released, as long as it makes progress.
    ///
    /// The stream is woken when the close begins; [`takes_streams`](Self::takes_streams) is false from then on.
    fn hold(&mut self, _stream: StreamId) {}

    /// Undoes [`hold`](Self::hold). A graceful close still sends the bytes that the stream has taken.
    fn unhold(&mut self, _stream: StreamId) {}

    /// Sets whether no call waits on the stream. If so, it keeps a replaced connection only while it carries data.
    #[doc(hidden)]
    fn set_idle(&mut self, _stream: StreamId, _is_idle: bool) {}

    /// Finishes this end's half of a stream.
    fn finish(&mut self, stream: StreamId);

    /// Gives up a stream. With a code it is reset first.
    fn release(&mut self, stream: StreamId, reset: Option<u32>);

    /// Gives an unused inbound stream back, to be accepted again later. False if it cannot wait, which is the default.
    fn defer(&mut self, _stream: StreamId) -> bool {
        false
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
