//! Why a call on a connection was refused.

mod classes;
mod close_reason;

pub use close_reason::{CloseReason, DenyReason, HandshakeRefusal, Layer, ProtocolError};

use super::codes::{Named, stream};
use crate::{channel::handshake, multistream};

/// Why an outbound stream was refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RefuseReason {
    /// The peer serves none of the proposed protocols.
    #[error("the peer does not support the protocol")]
    Unsupported,
    /// The peer reset the stream before a protocol was agreed.
    #[error("the peer reset the stream with {}", Named::of_stream(*.0))]
    Reset(u32),
    /// This end reset the stream before a protocol was agreed, because its receive memory was short.
    #[error("this node reset the stream because its receive memory was short; {}", self.advice())]
    ResourceLimit,
    /// No protocol was agreed within the negotiation timeout.
    #[error("the peer did not answer in time")]
    TimedOut,
    /// The peer broke a rule of multistream-select on this stream.
    #[error("multistream-select: {0}")]
    Protocol(multistream::Error),
}

const MEMORY_HINT: &str = "raise the memory limits or read faster";

crate::error_hints!(RefuseReason {
    Self::ResourceLimit => MEMORY_HINT,
    Self::Reset(code) => stream::hint(*code)?,
});

/// Reports more input than [`recv_room`](super::Connection::recv_room) allows. Nothing was consumed and the state is
/// unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{given} bytes were given; at most {room} can be taken now")]
pub struct NoRoom {
    /// Bytes given.
    pub given: usize,
    /// Bytes that can be taken now.
    pub room: usize,
}

/// Why output was not written. The state is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransmitError {
    /// The output buffer is shorter than [`MIN_TRANSMIT`](super::MIN_TRANSMIT).
    #[error("the output buffer is shorter than 64 bytes")]
    TooSmall,
    /// The record side is detached: use [`poll_frames`](super::Connection::poll_frames).
    #[error("the record side was detached; {}", self.advice())]
    Detached,
    /// The record side is not detached: use [`poll_transmit`](super::Connection::poll_transmit).
    #[error("the record side was not detached")]
    Attached,
}

crate::error_hints!(TransmitError {
    Self::Detached => "ask for frames and seal them",
});

/// Why no stream could be opened. The state is unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Too many streams are open or unacknowledged. [`Event::OpenUnblocked`](super::Event::OpenUnblocked) follows when
    /// one can be opened.
    #[error("too many streams are open or unanswered; {}", self.advice())]
    Blocked,
    /// The connection is not open yet; wait for [`Event::Open`](super::Event::Open).
    #[error("the connection is not open yet")]
    NotOpen,
    /// The application handshake is not done, and at least one protocol needs it. Wait for
    /// [`Event::Ready`](super::Event::Ready) or [`Event::OpenUnblocked`](super::Event::OpenUnblocked), which are
    /// emitted together.
    #[error("the application handshake is not done yet")]
    NotReady,
    /// The list of protocols is empty or too long.
    #[error(transparent)]
    InvalidProposals(#[from] multistream::InvalidProposals),
    /// All stream ids of this connection were used; make a new connection.
    #[error("all stream ids of this connection are used; {}", self.advice())]
    IdsExhausted,
    /// This end is closing the connection.
    #[error("this node is closing the connection")]
    Closing,
    /// The connection has ended.
    #[error("connection lost: {0}")]
    ConnectionLost(CloseReason),
    /// The peer's only connection is a [restricted](crate::node::Circuit::is_restricted) circuit. From
    /// [`Host::open`](crate::Host::open) only.
    #[error("the connection leads through a limited relay; {}", self.advice())]
    LimitedRelay,
}

crate::error_hints!(OpenError {
    Self::Blocked => "wait until one is closed or answered",
    Self::IdsExhausted => "make a new connection",
    Self::ConnectionLost(reason) => reason.hint()?,
    Self::LimitedRelay => "wait for a direct one, or allow limited relays",
});

/// Why a step of the application handshake was not taken. The state is unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// The handshake is automatic: there are no messages and no decision to make.
    #[error("the handshake of this connection is automatic")]
    Automatic,
    /// The application uses a [protocol of its own](super::OwnHandshake): send the messages over its streams.
    #[error("the handshake has a protocol of its own; {}", self.advice())]
    OwnProtocol,
    /// The connection is not open yet; wait for [`Event::Open`](super::Event::Open).
    #[error("the connection is not open yet")]
    NotOpen,
    /// The state of the handshake does not allow the step.
    #[error(transparent)]
    Command(#[from] handshake::CommandError),
    /// This end is closing the connection.
    #[error("this node is closing the connection")]
    Closing,
    /// The connection has ended.
    #[error("connection lost: {0}")]
    ConnectionLost(CloseReason),
}

crate::error_hints!(HandshakeError {
    Self::OwnProtocol => "open a stream for its messages",
    Self::ConnectionLost(reason) => reason.hint()?,
});

/// Why nothing was read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// Nothing to read yet; [`Event::Readable`](super::Event::Readable) follows exactly once.
    #[error("nothing to read yet")]
    Blocked,
    /// The peer reset the stream. Everything received before was read already.
    #[error("the peer reset the stream with {}", Named::of_stream(*.0))]
    Reset(u32),
    /// This end reset the stream because its receive memory was short, and unread data is lost. See
    /// [`MemoryLimits::hard_cap`](crate::yamux::MemoryLimits::hard_cap).
    #[error("this node reset the stream because its receive memory was short; {}", self.advice())]
    ResourceLimit,
    /// The peer did not agree on a protocol.
    #[error("the stream was refused: {0}")]
    Refused(RefuseReason),
    /// There is no such stream to read: it was reset, stopped or released by this end.
    #[error("the stream was closed by this node")]
    Unknown,
    /// The connection has ended. Everything received before was read already.
    #[error("connection lost: {0}")]
    ConnectionLost(CloseReason),
    /// The stream is longer than the number of bytes that the caller has allowed.
    #[error("the peer has sent more than the limit of {0} bytes")]
    TooLong(usize),
}

crate::error_hints!(ReadError {
    Self::ResourceLimit => MEMORY_HINT,
    Self::Refused(reason) => reason.hint()?,
    Self::ConnectionLost(reason) => reason.hint()?,
    Self::Reset(code) => stream::hint(*code)?,
});

/// Why nothing was written.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The send quota is used up; [`Event::Writable`](super::Event::Writable) follows exactly once.
    #[error("the send buffer of the stream is full")]
    Blocked,
    /// The peer reset the stream.
    #[error("the peer reset the stream with {}", Named::of_stream(*.0))]
    Reset(u32),
    /// This end reset the stream because its receive memory was short, and unsent data is lost.
    #[error("this node reset the stream because its receive memory was short; {}", self.advice())]
    ResourceLimit,
    /// This end already finished the stream.
    #[error("this node has finished the stream")]
    Finished,
    /// The peer did not agree on a protocol.
    #[error("the stream was refused: {0}")]
    Refused(RefuseReason),
    /// There is no such stream: it was reset or released by this end.
    #[error("the stream was closed by this node")]
    Unknown,
    /// The connection has ended.
    #[error("connection lost: {0}")]
    ConnectionLost(CloseReason),
}

crate::error_hints!(WriteError {
    Self::ResourceLimit => MEMORY_HINT,
    Self::Refused(reason) => reason.hint()?,
    Self::ConnectionLost(reason) => reason.hint()?,
    Self::Reset(code) => stream::hint(*code)?,
});
