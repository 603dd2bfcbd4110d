//! The receiving half of a channel, on one stream.

use core::mem;

use bytes::Bytes;

use super::{
    Config, Epoch,
    capacity::StreamCapacity,
    message::{self, MessageReader},
    received_queue::ReceivedQueue,
};

/// A received message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// The connection on which it was received.
    pub epoch: Epoch,
    /// The content of the message. It can share up to 16 KiB of memory with messages received at the same time: copy
    /// it to keep it for long.
    pub body: Bytes,
}

/// Why there is no message to take. The state is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecvError {
    /// No message has arrived yet.
    #[error("no message has arrived yet")]
    Blocked,
    /// The peer has ended the stream after a whole message.
    #[error("the peer has finished sending messages")]
    Ended,
    /// The data after the messages taken so far is not a valid message. The stream must be reset.
    #[error(transparent)]
    Failed(#[from] message::Error),
}

/// Counters of received messages.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct InboxStats {
    /// Messages that the application has not taken yet.
    pub messages: usize,
    /// Bytes of those messages.
    pub bytes: usize,
    /// All messages received, including those that were not taken yet.
    pub received_messages: u64,
    /// Bytes of all messages received.
    pub received_bytes: u64,
    /// Messages that were refused because they are longer than [`Config::max_message_len`]. Each ends its stream.
    pub too_long_messages: u64,
}

impl InboxStats {
    /// Adds two sets of counters.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            messages: self.messages.saturating_add(other.messages),
            bytes: self.bytes.saturating_add(other.bytes),
            received_messages: self.received_messages.saturating_add(other.received_messages),
            received_bytes: self.received_bytes.saturating_add(other.received_bytes),
            too_long_messages: self.too_long_messages.saturating_add(other.too_long_messages),
        }
    }
}

/// The messages that a peer sends on one stream of a channel.
///
/// | state | input | next |
/// |---|---|---|
/// | open | [`handle_chunk`](Self::handle_chunk) | open, or failed at a length that is not allowed |
/// | | [`handle_eof`](Self::handle_eof) | once all input is processed: ended, or failed inside a message |
/// | ended | anything | ended: no input is taken |
/// | failed | anything | failed: no input is taken |
///
/// Complete messages from before the end or a failure can still be taken.
///
/// Input is processed only while fewer than [`Config::max_received_messages`] messages and
/// [`Config::max_received_bytes`] bytes are queued. The inbox therefore holds at most those bytes and one message
/// more, one incomplete message, and the rest of one chunk. Messages that arrive complete in a chunk are slices of it.
/// A chunk with a short message and the start of a long one counts only with the lengths of the messages, so the
/// actual memory use can be twice as high.
#[derive(Debug)]
pub struct Inbox {
    state: State,
    epoch: Epoch,
    reader: MessageReader,
    /// Whether the stream has ended.
    is_eof: bool,
    queue: ReceivedQueue,
    capacity: StreamCapacity,
    taken_messages: u64,
    taken_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Open,
    Ended,
    Failed(message::Error),
}

impl Inbox {
    /// Creates an inbox for a stream of the connection `epoch`. `config` should be [valid](Config::validate).
    pub fn new(config: &Config, epoch: Epoch) -> Self {
        Self {
            state: State::Open,
            epoch,
            reader: MessageReader::new(config.max_message_len),
            is_eof: false,
            queue: ReceivedQueue::default(),
            capacity: StreamCapacity::new(config),
            taken_messages: 0,
            taken_bytes: 0,
        }
    }

    /// Whether [`handle_chunk`](Self::handle_chunk) would take a chunk. If not, leave the input in the stream: its
    /// window stops the peer.
    #[inline]
    pub fn wants_input(&self) -> bool {
        matches!(self.state, State::Open) && !self.is_eof && !self.queue.has_input() && self.has_room()
    }

    /// Takes a received chunk, or leaves it if no input is [wanted](Self::wants_input).
    ///
    /// # Errors
    /// The input is not a message of an allowed length. The messages before it can still be taken.
    pub fn handle_chunk(&mut self, chunk: &mut Bytes) -> Result<(), message::Error> {
        if self.wants_input() {
            self.queue.set_input(mem::take(chunk));
            self.advance();
        }
        self.outcome()
    }

    /// Handles the end of the stream.
    ///
    /// # Errors
    /// It ended inside a message. The messages before it can still be taken.
    pub fn handle_eof(&mut self) -> Result<(), message::Error> {
        self.is_eof = true;
        self.advance();
        self.outcome()
    }

    /// Takes the next message. That can make room for input: see [`wants_input`](Self::wants_input).
    ///
    /// # Errors
    /// There is no message; see [`RecvError`].
    #[inline(always)]
    pub fn recv(&mut self) -> Result<Message, RecvError> {
        let Some(body) = self.queue.pop() else {
            return Err(match self.state {
                State::Open => RecvError::Blocked,
                State::Ended => RecvError::Ended,
                State::Failed(error) => RecvError::Failed(error),
            });
        };
        self.taken_messages = self.taken_messages.saturating_add(1);
        self.taken_bytes = self.taken_bytes.saturating_add(as_u64(body.len()));
        if self.queue.has_input() {
            self.advance();
        }
        Ok(Message { epoch: self.epoch, body })
    }

    /// Returns the length of the message that [`recv`](Self::recv) would return.
    pub(super) fn next_len(&self) -> Option<usize> {
        self.queue.next_len()
    }

    /// Whether [`recv`](Self::recv) would return something other than `Blocked`.
    pub fn is_readable(&self) -> bool {
        self.queue.len() > 0 || !matches!(self.state, State::Open)
    }

    /// Returns the rule that the peer broke, if any. Known as soon as the input is processed, even while messages are
    /// queued, so the stream can be reset at once.
    #[inline]
    pub fn failure(&self) -> Option<message::Error> {
        self.outcome().err()
    }

    /// Drops all input that is not a counted message yet, so that the number of received messages is final.
    pub(super) fn seal(&mut self) {
        self.queue.drop_input();
        self.reader = MessageReader::new(0);
    }

    /// Processes all input from now on, however many messages wait.
    pub(super) fn lift_limits(&mut self) {
        self.capacity = StreamCapacity::UNLIMITED;
        self.advance();
    }

    /// Returns the number of untaken messages and their bytes.
    #[inline]
    pub(super) fn level(&self) -> (usize, usize) {
        (self.queue.len(), self.queue.bytes())
    }

    /// Returns the bytes of memory that a half-received message occupies.
    #[inline]
    pub(super) fn unfinished(&self) -> usize {
        self.reader.memory_used()
    }

    /// Returns the counters of received messages.
    #[inline]
    pub fn stats(&self) -> InboxStats {
        InboxStats {
            messages: self.queue.len(),
            bytes: self.queue.bytes(),
            received_messages: self.taken_messages.saturating_add(as_u64(self.queue.len())),
            received_bytes: self.taken_bytes.saturating_add(as_u64(self.queue.bytes())),
            too_long_messages: u64::from(matches!(self.state, State::Failed(message::Error::TooLong { .. }))),
        }
    }

    /// Bytes of memory in use, where each message counts with its length.
    pub fn memory_used(&self) -> usize {
        self.queue.memory_used().saturating_add(self.reader.memory_used())
    }

    #[inline]
    fn has_room(&self) -> bool {
        self.capacity.has_room(self.queue.len(), self.queue.bytes())
    }

    #[inline]
    fn outcome(&self) -> Result<(), message::Error> {
        if let State::Failed(error) = self.state { Err(error) } else { Ok(()) }
    }

    /// Processes input as long as there is room.
    fn advance(&mut self) {
        if !matches!(self.state, State::Open) {
            return;
        }
        if let Err(error) = self.queue.parse(&mut self.reader, &self.capacity) {
            self.state = State::Failed(error);
        } else if self.is_eof && !self.queue.has_input() {
            self.state = self.reader.handle_eof().map_or_else(State::Failed, |()| State::Ended);
        }
    }
}

#[inline]
fn as_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
