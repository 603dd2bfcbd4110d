//! The receiving half of a channel, on one stream.

use alloc::collections::VecDeque;
use core::mem;

use bytes::Bytes;

use super::{
    Config, Epoch,
    capacity::StreamCapacity,
    message::{self, MessageReader},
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
    /// Input that was not processed yet.
    rest: Bytes,
    /// Whether the stream has ended.
    is_eof: bool,
    messages: VecDeque<Bytes>,
    bytes: usize,
    capacity: StreamCapacity,
    received_messages: u64,
    received_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Open,
    Ended,
    Failed(message::Error),
}

/// Capacity of the queue that is kept while it is empty.
const SPARE_ENTRIES: usize = 64;

impl Inbox {
    /// Creates an inbox for a stream of the connection `epoch`. `config` should be [valid](Config::validate).
    pub fn new(config: &Config, epoch: Epoch) -> Self {
        Self {
            state: State::Open,
            epoch,
            reader: MessageReader::new(config.max_message_len),
            rest: Bytes::new(),
            is_eof: false,
            messages: VecDeque::new(),
            bytes: 0,
            capacity: StreamCapacity::new(config),
            received_messages: 0,
            received_bytes: 0,
        }
    }

    /// Whether [`handle_chunk`](Self::handle_chunk) would take a chunk. If not, leave the input in the stream: its
    /// window stops the peer.
    #[inline]
    pub fn wants_input(&self) -> bool {
        matches!(self.state, State::Open) && !self.is_eof && self.rest.is_empty() && self.has_room()
    }

    /// Takes a received chunk, or leaves it if no input is [wanted](Self::wants_input).
    ///
    /// # Errors
    /// The input is not a message of an allowed length. The messages before it can still be taken.
    pub fn handle_chunk(&mut self, chunk: &mut Bytes) -> Result<(), message::Error> {
        if self.wants_input() {
            self.rest = mem::take(chunk);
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
    pub fn recv(&mut self) -> Result<Message, RecvError> {
        let Some(body) = self.messages.pop_front() else {
            return Err(match self.state {
                State::Open => RecvError::Blocked,
                State::Ended => RecvError::Ended,
                State::Failed(error) => RecvError::Failed(error),
            });
        };
        self.bytes = self.bytes.saturating_sub(body.len());
        if !self.rest.is_empty() {
            self.advance();
        }
        if self.messages.is_empty() {
            self.messages.shrink_to(SPARE_ENTRIES);
        }
        Ok(Message { epoch: self.epoch, body })
    }

    /// Whether [`recv`](Self::recv) would return something other than `Blocked`.
    pub fn is_readable(&self) -> bool {
        !self.messages.is_empty() || !matches!(self.state, State::Open)
    }

    /// Returns the rule that the peer broke, if any. Known as soon as the input is processed, even while messages are
    /// queued, so the stream can be reset at once.
    pub fn failure(&self) -> Option<message::Error> {
        self.outcome().err()
    }

    /// Returns the counters of received messages.
    pub fn stats(&self) -> InboxStats {
        InboxStats {
            messages: self.messages.len(),
            bytes: self.bytes,
            received_messages: self.received_messages,
            received_bytes: self.received_bytes,
            too_long_messages: u64::from(matches!(self.state, State::Failed(message::Error::TooLong { .. }))),
        }
    }

    /// Bytes of memory in use, where each message counts with its length.
    pub fn memory_used(&self) -> usize {
        let entries = self.messages.capacity().saturating_mul(size_of::<Bytes>());
        [self.rest.len(), self.reader.memory_used(), entries].into_iter().fold(self.bytes, usize::saturating_add)
    }

    #[inline]
    fn has_room(&self) -> bool {
        self.capacity.has_room(self.messages.len(), self.bytes)
    }

    fn outcome(&self) -> Result<(), message::Error> {
        if let State::Failed(error) = self.state { Err(error) } else { Ok(()) }
    }

    /// Processes input as long as there is room.
    fn advance(&mut self) {
        if !matches!(self.state, State::Open) {
            return;
        }
        while self.has_room() && !self.rest.is_empty() {
            match self.reader.handle_chunk(&mut self.rest) {
                Ok(Some(message)) => {
                    self.received_messages = self.received_messages.saturating_add(1);
                    self.received_bytes = self.received_bytes.saturating_add(message.len().try_into().unwrap_or(0));
                    self.bytes = self.bytes.saturating_add(message.len());
                    self.messages.push_back(message);
                }
                Ok(None) => {}
                Err(error) => return self.fail(error),
            }
        }
        if self.rest.is_empty() {
            // An empty slice would keep its chunk in memory.
            self.rest = Bytes::new();
            if self.is_eof {
                match self.reader.handle_eof() {
                    Ok(()) => self.state = State::Ended,
                    Err(error) => self.fail(error),
                }
            }
        }
    }

    fn fail(&mut self, error: message::Error) {
        self.state = State::Failed(error);
        self.rest = Bytes::new();
    }
}
