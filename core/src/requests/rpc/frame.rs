//! Messages on a stream of requests: a kind, the number of the request, and a body.

use alloc::boxed::Box;
use core::fmt;

use bytes::{Buf, Bytes};

use crate::{
    channel::message::{self, MessageReader},
    trace::TraceContext,
    varint,
};

/// Longest reason of a refusal, in bytes. Stops a peer from filling logs.
pub const MAX_REASON_LEN: usize = 1024;

/// Maximum number of bytes before a body: the kind and the number.
const MAX_HEAD_LEN: usize = 1 + varint::MAX_LEN;

const REQUEST: u8 = 0;
const RESPONSE: u8 = 1;
const ERROR: u8 = 2;
const CANCEL: u8 = 3;
/// Only in version 1.1.0. It precedes the request with its number.
const CONTEXT: u8 = 4;
/// Only on a stream that typed requests share. It precedes the response with its number.
const PART: u8 = 5;

/// An error for the number `GO_AWAY + N` promises that no request from `N` on is handled, like the GOAWAY of HTTP/2.
/// Clients that do not know this ignore it, as they ignore every response to a request that they never made.
pub(super) const GO_AWAY: u64 = 1 << 62;
/// An error for the number `SHED + N` promises that the next one, for request `N`, comes without it having been handled. A
/// reason could not, because handlers choose those. Other clients ignore this too.
pub(super) const SHED: u64 = 1 << 61;

/// The number of a request on its stream: 0, 1, 2 and so on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub(super) u64);

impl RequestId {
    /// The number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The rule that the peer broke. The state machine stays failed and the stream must be reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The input cannot be split into messages, or the stream ended inside a message.
    #[error(transparent)]
    Message(#[from] message::Error),
    /// A message is too short for a kind and a number.
    #[error("a message has no kind or no number")]
    Truncated,
    /// The number of a message is not a varint of at most nine bytes in its shortest form.
    #[error("the number of a message is not a varint in its shortest form")]
    BadNumber,
    /// A message has an unknown kind, or one that only the other end can send.
    #[error("a message of kind {0} is not allowed here")]
    UnexpectedKind(u8),
    /// The number of a request is not one more than the last.
    #[error("a request has the number {got} instead of {expected}")]
    UnexpectedNumber {
        /// The expected number.
        expected: RequestId,
        /// The received number.
        got: RequestId,
    },
    /// A cancellation has a body.
    #[error("a cancellation has a body")]
    CancelWithBody,
    /// The reason of an error is longer than [`MAX_REASON_LEN`].
    #[error("the reason of an error is longer than 1024 bytes")]
    ReasonTooLong,
    /// The reason of an error is not UTF-8.
    #[error("the reason of an error is not UTF-8 text")]
    ReasonNotUtf8,
}

/// A message that is valid on its own.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Frame {
    Request(RequestId, Bytes),
    Response(RequestId, Bytes),
    Error(RequestId, Box<str>),
    Cancel(RequestId),
    /// `None` if it is not valid. The request is served all the same.
    Context(RequestId, Option<TraceContext>),
    Part(RequestId, Bytes),
}

/// The kind of a frame, without its data.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Request,
    Response,
    Error,
    Cancel,
    Context,
    Part,
}

/// The bytes before a body.
pub(super) struct Head {
    bytes: [u8; MAX_HEAD_LEN],
    len: usize,
}

impl Head {
    pub(super) fn new(kind: Kind, id: RequestId) -> Self {
        let kind = match kind {
            Kind::Request => REQUEST,
            Kind::Response => RESPONSE,
            Kind::Error => ERROR,
            Kind::Cancel => CANCEL,
            Kind::Context => CONTEXT,
            Kind::Part => PART,
        };
        let mut buffer = [0; varint::MAX_LEN];
        let number = varint::encode(id.0, &mut buffer);
        let mut bytes = [0; MAX_HEAD_LEN];
        for (to, from) in bytes.iter_mut().zip([kind].iter().chain(number)) {
            *to = *from;
        }
        Self { bytes, len: number.len().saturating_add(1) }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..self.len).unwrap_or_default()
    }
}

/// Splits chunks of a stream into frames, one per call, so that the owner decides when to continue.
#[derive(Debug)]
pub(super) struct FrameReader {
    reader: MessageReader,
    max_body_len: usize,
    /// Input that was not processed yet.
    rest: Bytes,
    is_eof: bool,
}

impl FrameReader {
    pub(super) fn new(max_body_len: usize) -> Self {
        // The reason of an error can be longer than the longest body.
        let max = max_body_len.max(MAX_REASON_LEN).saturating_add(MAX_HEAD_LEN);
        Self { reader: MessageReader::new(max), max_body_len, rest: Bytes::new(), is_eof: false }
    }

    /// Whether a chunk would be taken.
    pub(super) fn wants_input(&self) -> bool {
        self.rest.is_empty() && !self.is_eof
    }

    pub(super) fn handle_chunk(&mut self, chunk: &mut Bytes) {
        if self.wants_input() {
            self.rest = core::mem::take(chunk);
        }
    }

    pub(super) fn handle_eof(&mut self) {
        self.is_eof = true;
    }

    /// Whether all input has arrived and was processed.
    pub(super) fn is_ended(&self) -> bool {
        self.is_eof && self.rest.is_empty()
    }

    pub(super) fn next(&mut self) -> Result<Option<Frame>, Error> {
        let message = self.reader.handle_chunk(&mut self.rest)?;
        if self.rest.is_empty() {
            // An empty slice would keep its chunk in memory.
            self.rest = Bytes::new();
        }
        match message {
            Some(message) => Frame::decode(message, self.max_body_len).map(Some),
            None if self.is_eof => Ok(self.reader.handle_eof().map(|()| None)?),
            None => Ok(None),
        }
    }

    /// Drops unprocessed input and takes no more.
    pub(super) fn discard(&mut self) {
        self.reader = MessageReader::new(0);
        self.rest = Bytes::new();
        self.is_eof = true;
    }

    pub(super) fn memory_used(&self) -> usize {
        self.reader.memory_used().saturating_add(self.rest.len())
    }
}

impl Frame {
    fn decode(mut message: Bytes, max_body_len: usize) -> Result<Self, Error> {
        let (kind, rest) = message.split_first().ok_or(Error::Truncated)?;
        let kind = *kind;
        let (number, len) = varint::decode(rest, u64::MAX).map_err(|_| Error::BadNumber)?.ok_or(Error::Truncated)?;
        let id = RequestId(number);
        message.advance(len.saturating_add(1));
        let body = message;
        match kind {
            REQUEST | RESPONSE if body.len() > max_body_len => {
                Err(Error::Message(message::Error::TooLong { max: max_body_len }))
            }
            REQUEST => Ok(Self::Request(id, body)),
            RESPONSE => Ok(Self::Response(id, body)),
            ERROR if body.len() > MAX_REASON_LEN => Err(Error::ReasonTooLong),
            ERROR => {
                let reason = core::str::from_utf8(&body).map_err(|_| Error::ReasonNotUtf8)?;
                Ok(Self::Error(id, reason.into()))
            }
            CANCEL if body.is_empty() => Ok(Self::Cancel(id)),
            CANCEL => Err(Error::CancelWithBody),
            CONTEXT => Ok(Self::Context(id, TraceContext::from_bytes(&body))),
            PART => Ok(Self::Part(id, body)),
            kind => Err(Error::UnexpectedKind(kind)),
        }
    }

    pub(super) fn kind(&self) -> u8 {
        match self {
            Self::Request(..) => REQUEST,
            Self::Response(..) => RESPONSE,
            Self::Error(..) => ERROR,
            Self::Cancel(_) => CANCEL,
            Self::Context(..) => CONTEXT,
            Self::Part(..) => PART,
        }
    }
}
