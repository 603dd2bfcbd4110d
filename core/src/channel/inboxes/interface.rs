//! The types that pass between [`Inboxes`](super::Inboxes) and its caller.

use crate::{
    ConnectionId, PeerId,
    channel::{Epoch, Message},
};

/// The caller's side of [`Inboxes`](super::Inboxes): reports the state of streams, and is told whom to wake.
///
/// `S` is the caller's handle for a stream. A wake-up can be spurious.
pub trait Readers<S> {
    /// Whether the peer's half of the stream is still open. False once it has ended, even if data is still unread.
    fn is_receiving(&self, stream: &S) -> bool;

    /// Asks for a call of [`poll_read`](super::Inboxes::poll_read). Called at most once after each such call.
    fn wake_reader(&mut self, stream: &mut S);

    /// Asks for calls of [`recv`](super::Inboxes::recv), until it returns `None`.
    fn wake_receivers(&mut self);
}

/// Identifies a stream within one [`Inboxes`](super::Inboxes). Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct InboxKey {
    pub(super) number: u64,
    pub(super) peer: PeerId,
}

impl InboxKey {
    /// Returns the peer at the other end of the stream.
    #[inline]
    pub fn peer(&self) -> PeerId {
        self.peer
    }
}

/// The end that opened a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Opener {
    /// This end. Such a stream is read only if both ends send on it.
    Local,
    /// The peer.
    Remote,
}

/// Why a stream was not added. The state is unchanged; reset the stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AddError {
    /// The channel is closed.
    #[error("the channel is closed")]
    Closed,
    /// The peer has opened another stream on the same connection, and has not finished it.
    #[error("the peer already has a stream of the channel on this connection")]
    Duplicate,
    /// Too many streams of this peer, or too many peers, are open or hold untaken messages.
    #[error("the channel has too many streams or peers")]
    Full,
}

/// Why a stream must not be read any more. Reset it and call [`end`](super::Inboxes::end).
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Stopped {
    /// The channel is closed, or the stream was ended already.
    #[error("the channel or its stream is closed")]
    Closed,
    /// The peer sent a message that is malformed or too long.
    #[error("the peer sent an invalid message")]
    Violation,
}

/// The next step for the reader of a stream.
#[derive(Debug)]
pub struct ReadStep<'a, S> {
    /// Whether to read one chunk. If not, leave the data in the stream: its window stops the peer.
    pub wants_input: bool,
    /// The caller's handle, in which it can note how to wake the reader.
    pub stream: &'a mut S,
}

/// Describes a stream that has ended.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Ended {
    /// The peer sent a message that was too long.
    pub was_too_long: bool,
    /// This end opened the stream and [sent](super::Inboxes::mark_sent) on it, but received no message. If the peer
    /// reset the stream, it may not have read it.
    pub was_unanswered: bool,
    /// The application has taken every whole message.
    pub is_taken: bool,
}

/// An event for the application.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// A message was received.
    Message {
        /// Its stream and its sender.
        key: InboxKey,
        /// The connection of the stream.
        connection: ConnectionId,
        /// The message.
        message: Message,
    },
    /// An outbound message was [reported as lost](super::Inboxes::report_lost).
    Lost {
        /// The intended receiver.
        peer: PeerId,
        /// The connection on which sending began.
        epoch: Epoch,
    },
}
