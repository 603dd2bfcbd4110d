//! One request and its response on a stream of their own: a message and the end of the stream in each direction.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::{AnswerError, Config};
use crate::{
    Instant,
    buf::BLOCK_LEN,
    channel::{
        Payload,
        encoded_queue::EncodedQueue,
        message::{self, MessageReader, TooLong},
    },
    varint,
};

/// Why the peer's message will not arrive. The stream must be reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The input is not a message of an allowed length, or the stream ended inside it.
    #[error(transparent)]
    Message(#[from] message::Error),
    /// More data followed the message.
    #[error("the peer sent more than one message")]
    TrailingBytes,
    /// The stream ended before the message.
    #[error("the peer ended the stream without a message")]
    NoMessage,
    /// The stream was lost before the message was complete.
    #[error("the stream was lost before the message was complete")]
    Lost,
    /// The deadline passed before the message was complete.
    #[error("the message did not arrive in time")]
    TimedOut,
}

/// The one message expected from the peer.
///
/// | state | a whole message | bad input, end, loss, deadline | taken |
/// |---|---|---|---|
/// | expected | ready | ready with an error | - |
/// | ready | - | - | over |
/// | over | - | - | - |
#[derive(Debug)]
struct Incoming {
    state: State,
    reader: MessageReader,
    /// Takes the place of `reader` for a message without a length prefix.
    unprefixed: Option<Vec<u8>>,
    max_len: usize,
    deadline: Instant,
}

#[derive(Debug)]
enum State {
    Expected,
    Ready(Result<Bytes, Error>),
    Over,
}

impl Incoming {
    fn new(config: &Config, now: Instant, timeout: Duration) -> Self {
        Self {
            state: State::Expected,
            reader: MessageReader::new(config.max_message_len),
            unprefixed: None,
            max_len: config.max_message_len,
            deadline: now.saturating_add(timeout),
        }
    }

    fn handle_chunk(&mut self, chunk: &mut Bytes) {
        let mut chunk = core::mem::take(chunk);
        if let (State::Expected, Some(body)) = (&self.state, &mut self.unprefixed) {
            if chunk.len() > self.max_len.saturating_sub(body.len()) {
                return self.settle(Err(message::Error::TooLong { max: self.max_len }.into()));
            }
            if body.is_empty() && chunk.len() > BLOCK_LEN {
                // Such a chunk was joined for this message, so it becomes the body without a copy.
                *body = chunk.into();
                return;
            }
            message::grow(body, chunk.len(), self.max_len);
            body.extend_from_slice(&chunk);
        } else if let State::Expected = self.state {
            match self.reader.handle_chunk(&mut chunk) {
                Ok(Some(_)) if !chunk.is_empty() => self.settle(Err(Error::TrailingBytes)),
                Ok(Some(message)) => self.settle(Ok(message)),
                Ok(None) => {}
                Err(error) => self.settle(Err(error.into())),
            }
        }
    }

    fn handle_eof(&mut self) {
        if let Some(body) = &mut self.unprefixed {
            let body = core::mem::take(body);
            return self.settle(Ok(body.into()));
        }
        let outcome = self.reader.handle_eof();
        self.settle(outcome.map_or_else(|error| Err(error.into()), |()| Err(Error::NoMessage)));
    }

    fn poll_timeout(&self) -> Option<Instant> {
        matches!(self.state, State::Expected).then_some(self.deadline).filter(|deadline| *deadline != Instant::NEVER)
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.settle(Err(Error::TimedOut));
        }
    }

    fn settle(&mut self, outcome: Result<Bytes, Error>) {
        if let State::Expected = self.state {
            self.state = State::Ready(outcome);
            self.reader = MessageReader::new(0);
            if let Some(body) = &mut self.unprefixed {
                *body = Vec::new();
            }
        }
    }

    fn take(&mut self) -> Option<Result<Bytes, Error>> {
        if !matches!(self.state, State::Ready(_)) {
            return None;
        }
        match core::mem::replace(&mut self.state, State::Over) {
            State::Ready(outcome) => Some(outcome),
            State::Expected | State::Over => None,
        }
    }
}

/// Drops the length prefix of a message that was just pushed into an empty queue.
fn skip_prefix(queue: &mut EncodedQueue) {
    let prefix = queue.peek().iter().take(varint::MAX_LEN).position(|byte| *byte < 0x80);
    queue.transmitted(prefix.map_or(0, |last| last.saturating_add(1)));
}

macro_rules! stream_methods {
    () => {
        /// Takes a received chunk. Chunks after the one that completes the message are discarded.
        pub fn handle_chunk(&mut self, chunk: &mut Bytes) {
            self.incoming.handle_chunk(chunk);
        }

        /// Handles the end of the peer's half of the stream.
        pub fn handle_eof(&mut self) {
            self.incoming.handle_eof();
        }

        /// Handles the loss of the stream, and drops queued output.
        pub fn handle_lost(&mut self) {
            self.incoming.settle(Err(Error::Lost));
            self.queue.clear();
        }

        /// Returns when [`handle_timeout`](Self::handle_timeout) is due.
        pub fn poll_timeout(&self) -> Option<Instant> {
            self.incoming.poll_timeout()
        }

        /// Fails the exchange if the deadline has passed without the peer's message.
        pub fn handle_timeout(&mut self, now: Instant) {
            self.incoming.handle_timeout(now);
        }

        /// Returns the next contiguous bytes to write; empty if there are none.
        pub fn peek_transmit(&self) -> &[u8] {
            self.queue.peek()
        }

        /// Returns the same bytes without copying, if they belong to a long, shared body.
        pub fn peek_shared(&self) -> Option<Bytes> {
            self.queue.peek_shared()
        }

        /// Reports that the stream has taken `len` bytes of [`peek_transmit`](Self::peek_transmit).
        pub fn transmitted(&mut self, len: usize) {
            self.queue.transmitted(len);
        }

        /// Whether [`peek_transmit`](Self::peek_transmit) returns any bytes.
        pub fn wants_transmit(&self) -> bool {
            !self.queue.is_empty()
        }

        /// Bytes of memory that messages occupy.
        pub fn memory_used(&self) -> usize {
            let incoming = match &self.incoming.state {
                State::Ready(Ok(message)) => message.len(),
                _ => self.incoming.unprefixed.as_ref().map_or(self.incoming.reader.memory_used(), Vec::capacity),
            };
            self.queue.memory_used().saturating_add(incoming)
        }
    };
}

/// The requesting end of an exchange.
#[derive(Debug)]
pub struct Requester {
    incoming: Incoming,
    queue: EncodedQueue,
}

impl Requester {
    /// Queues a request and allows `timeout` for the response. Uses only [`Config::max_message_len`].
    ///
    /// # Errors
    /// The request is too long.
    pub fn new<'m>(
        config: &Config,
        now: Instant,
        request: impl Into<Payload<'m>>,
        timeout: Duration,
    ) -> Result<Self, TooLong> {
        let request = request.into();
        let len = request.as_bytes().len();
        let max = config.max_message_len;
        if len > max {
            return Err(TooLong { len, max });
        }

        let mut queue = config.queue();
        queue.push(&[], request);
        Ok(Self { incoming: Incoming::new(config, now, timeout), queue })
    }

    /// Makes both messages end with their half of the stream, and have no length prefix. Call it first.
    ///
    /// An empty response is [`Error::NoMessage`], because that is how rust-libp2p omits one.
    #[must_use]
    pub fn without_length_prefix(mut self) -> Self {
        if self.incoming.unprefixed.replace(Vec::new()).is_none() {
            skip_prefix(&mut self.queue);
        }
        self
    }

    /// Gives a response without a length prefix another limit than the request.
    pub(crate) fn set_max_response_len(&mut self, len: usize) {
        self.incoming.max_len = len;
    }

    /// Returns the response or the error, once.
    #[must_use]
    #[doc(alias = "poll_response")]
    pub fn poll_answer(&mut self) -> Option<Result<Bytes, Error>> {
        Some(match self.incoming.take()? {
            Ok(response) if response.is_empty() && self.incoming.unprefixed.is_some() => Err(Error::NoMessage),
            outcome => outcome,
        })
    }

    /// Whether the request was handed out, so that this end's half of the stream can be finished.
    pub fn is_finished(&self) -> bool {
        self.queue.is_empty()
    }

    stream_methods!();
}

/// The answering end of an exchange.
#[derive(Debug)]
pub struct Responder {
    incoming: Incoming,
    queue: EncodedQueue,
    max_response_len: usize,
    turn: Turn,
}

/// Whether a response is due.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Turn {
    Theirs,
    Ours,
    Done,
}

impl Responder {
    /// Creates a responder that allows `timeout` for the request. Uses only [`Config::max_message_len`].
    ///
    /// The timeout stops a peer that holds a stream without sending a request.
    pub fn new(config: &Config, now: Instant, timeout: Duration) -> Self {
        Self {
            incoming: Incoming::new(config, now, timeout),
            queue: config.queue(),
            max_response_len: config.max_message_len,
            turn: Turn::Theirs,
        }
    }

    /// Makes both messages end with their half of the stream, and have no length prefix. Call it first.
    #[must_use]
    pub fn without_length_prefix(mut self) -> Self {
        self.incoming.unprefixed = Some(Vec::new());
        self
    }

    /// Gives the response another limit than the request.
    pub(crate) fn set_max_response_len(&mut self, len: usize) {
        self.max_response_len = len;
    }

    /// Gives the request a new deadline.
    pub(crate) fn set_deadline(&mut self, deadline: Instant) {
        self.incoming.deadline = deadline;
    }

    /// Returns the request or the error, once.
    #[must_use]
    pub fn poll_request(&mut self) -> Option<Result<Bytes, Error>> {
        let request = self.incoming.take()?;
        self.turn = if request.is_ok() { Turn::Ours } else { Turn::Done };
        Some(request)
    }

    /// Returns the length of the request, which is the memory that it may need.
    ///
    /// 0 before the length is known and after the request was taken. Without a length prefix, it is the maximum from
    /// the first byte to the last.
    pub fn announced(&self) -> usize {
        match &self.incoming.state {
            State::Expected if self.incoming.unprefixed.as_ref().is_some_and(|body| !body.is_empty()) => {
                self.incoming.max_len
            }
            State::Expected => self.incoming.reader.announced(),
            State::Ready(Ok(request)) => request.len(),
            State::Ready(Err(_)) | State::Over => 0,
        }
    }

    /// Returns the bytes of memory that the request occupies while it arrives.
    #[inline]
    pub(super) fn arriving_bytes(&self) -> usize {
        self.incoming.unprefixed.as_ref().map_or(self.incoming.reader.memory_used(), Vec::capacity)
    }

    /// Returns the bytes of the response, until all of it was handed out.
    #[inline]
    pub(super) fn unsent_bytes(&self) -> usize {
        self.queue.level().bytes
    }

    /// Answers the request that [`poll_request`](Self::poll_request) has returned.
    ///
    /// # Errors
    /// The response is too long, or none is due.
    pub fn respond<'m>(&mut self, body: impl Into<Payload<'m>>) -> Result<(), AnswerError> {
        if self.turn != Turn::Ours {
            return Err(AnswerError::NotDue);
        }

        let body = body.into();
        let len = body.as_bytes().len();
        let max = self.max_response_len;
        if len > max {
            return Err(AnswerError::TooLong(TooLong { len, max }));
        }

        self.turn = Turn::Done;
        self.queue.push(&[], body);
        if self.incoming.unprefixed.is_some() {
            skip_prefix(&mut self.queue);
        }
        Ok(())
    }

    /// Whether the response was handed out, or none will be given, so that this end's half of the stream can be
    /// finished.
    pub fn is_finished(&self) -> bool {
        self.turn == Turn::Done && self.queue.is_empty()
    }

    stream_methods!();
}
