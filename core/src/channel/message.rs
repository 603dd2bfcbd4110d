//! Message framing on a byte stream: a varint length prefix, then the body.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::{Buf, Bytes};

use crate::varint;

/// The input is not a valid message. The reader stays failed, and the stream is unusable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The length prefix exceeds the limit. Nothing was allocated for the message.
    #[error("a message is longer than {max} bytes")]
    TooLong {
        /// The maximum length in bytes, without the prefix.
        max: usize,
    },
    /// The length of a message is not in its shortest form.
    #[error("the length of a message is not in its shortest form")]
    LengthNotMinimal,
    /// The stream ended inside a message.
    #[error("the stream ended inside a message")]
    UnexpectedEof,
}

/// A message is longer than the limit and was not encoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the message has {len} bytes, more than the {max} allowed")]
pub struct TooLong {
    /// The length of the message in bytes.
    pub len: usize,
    /// The maximum length in bytes.
    pub max: usize,
}

impl TooLong {
    pub(crate) const ADVICE: &str = "split it, or raise `max_message_len` at both ends; in a Rust type, `septa::Bytes` \
        takes half as much CBOR as a `Vec<u8>`";
}

/// Encodes the concatenation of `parts` as one message.
///
/// # Errors
/// All parts together are longer than `max` bytes.
pub fn encode(parts: &[&[u8]], max: usize) -> Result<Vec<u8>, TooLong> {
    let len = parts.iter().fold(0_usize, |sum, part| sum.saturating_add(part.len()));
    if len > max {
        return Err(TooLong { len, max });
    }

    let prefix = u64::try_from(len).unwrap_or(u64::MAX);
    let mut encoded = Vec::with_capacity(len.saturating_add(varint::len(prefix)));
    varint::encode_to(prefix, &mut encoded);
    for part in parts {
        encoded.extend_from_slice(part);
    }
    Ok(encoded)
}

/// Splits a byte stream into messages, regardless of chunk boundaries.
///
/// | state | input | next |
/// |---|---|---|
/// | length | the first bytes of a length | length |
/// | | a length of at most the limit | body, or whole if it is 0 |
/// | | a length above the limit, or not in its shortest form | failed |
/// | | end of stream, no byte of a length read | length: the stream ended cleanly |
/// | | end of stream, otherwise | failed |
/// | body | part of the remaining bytes | body |
/// | | all remaining bytes | whole |
/// | | end of stream | failed |
/// | whole | [`next`](Self::next) | length |
/// | | anything else | whole: no input is taken |
/// | failed | anything | failed |
///
/// The reader holds at most one message. An excessive length is refused at the first byte that reveals it, before
/// anything is allocated. The buffer grows with the bytes received, not with the announced length. It is at most twice
/// their size, and never larger than the message.
#[derive(Debug)]
pub struct MessageReader {
    max: usize,
    state: State,
}

#[derive(Debug)]
enum State {
    Length { bytes: [u8; varint::MAX_LEN], count: usize },
    Body { len: usize, body: Vec<u8> },
    Whole(Bytes),
    Failed(Error),
}

impl State {
    const START: Self = Self::Length { bytes: [0; varint::MAX_LEN], count: 0 };
}

impl MessageReader {
    /// Creates a reader for messages of at most `max` bytes, not counting the prefix.
    pub fn new(max: usize) -> Self {
        Self { max, state: State::START }
    }

    /// Consumes `data` up to the end of one message, and returns the number of bytes consumed.
    ///
    /// Consumes nothing while a whole message waits for [`next`](Self::next).
    ///
    /// # Errors
    /// The length prefix is invalid or exceeds the limit. The reader stays failed.
    pub fn handle_recv(&mut self, data: &[u8]) -> Result<usize, Error> {
        let mut taken = 0_usize;
        loop {
            let rest = data.get(taken..).unwrap_or_default();
            let count = match &mut self.state {
                State::Length { .. } => self.read_length(rest)?,
                State::Body { len, body } => {
                    let count = len.saturating_sub(body.len()).min(rest.len());
                    grow(body, count, *len);
                    body.extend_from_slice(rest.get(..count).unwrap_or_default());
                    if body.len() == *len {
                        self.state = State::Whole(core::mem::take(body).into());
                    }
                    count
                }
                State::Whole(_) => return Ok(taken),
                State::Failed(error) => return Err(*error),
            };
            taken = taken.saturating_add(count);
            if count == 0 && !matches!(self.state, State::Whole(_)) {
                return Ok(taken);
            }
        }
    }

    /// Takes the next message from `chunk`, or consumes all of it if that completes no message.
    ///
    /// A message that lies entirely within the chunk is returned as a slice, without copying.
    ///
    /// # Errors
    /// The length prefix is invalid or exceeds the limit. The reader stays failed.
    pub fn handle_chunk(&mut self, chunk: &mut Bytes) -> Result<Option<Bytes>, Error> {
        if let State::Length { count: 0, .. } = self.state
            && let Some(body) = find_body(chunk, self.max)
        {
            return Ok(Some(split_body(chunk, &body)));
        }
        let waiting = self.next();
        if waiting.is_some() {
            return Ok(waiting);
        }
        let taken = self.handle_recv(chunk)?;
        chunk.advance(taken);
        if chunk.is_empty() {
            // The caller keeps it until more arrives, and with it the whole block.
            *chunk = Bytes::new();
        }
        Ok(self.next())
    }

    /// Handles the end of the stream. Take any whole message first.
    ///
    /// # Errors
    /// The stream ended inside a message. The reader stays failed.
    pub fn handle_eof(&mut self) -> Result<(), Error> {
        match &self.state {
            State::Failed(error) => Err(*error),
            State::Length { count: 0, .. } | State::Whole(_) => Ok(()),
            State::Length { .. } | State::Body { .. } => self.fail(Error::UnexpectedEof),
        }
    }

    /// Takes the completed message, without its prefix.
    #[allow(clippy::should_implement_trait, reason = "more input may follow None")]
    pub fn next(&mut self) -> Option<Bytes> {
        let State::Whole(message) = &mut self.state else { return None };
        let message = core::mem::take(message);
        self.state = State::START;
        Some(message)
    }

    /// Returns the bytes of memory that the buffered message occupies.
    pub fn memory_used(&self) -> usize {
        match &self.state {
            State::Body { body, .. } => body.capacity(),
            State::Whole(message) => message.len(),
            State::Length { .. } | State::Failed(_) => 0,
        }
    }

    /// Returns the length of the buffered message, partial or whole; 0 until its prefix is complete.
    pub fn announced(&self) -> usize {
        match &self.state {
            State::Body { len, .. } => *len,
            State::Whole(message) => message.len(),
            State::Length { .. } | State::Failed(_) => 0,
        }
    }

    /// Returns how many bytes can be read without taking any of the next message.
    pub fn wanted(&self) -> usize {
        match &self.state {
            State::Body { len, body } => len.saturating_sub(body.len()),
            _ => 1,
        }
    }

    /// Returns the position of the next message's body, if `data` holds all of that message and it is valid.
    #[inline]
    pub(super) fn whole_message(&self, data: &[u8]) -> Option<Range<usize>> {
        if let State::Length { count: 0, .. } = self.state { find_body(data, self.max) } else { None }
    }

    /// Expects a prefix again, after the caller has read the announced body itself.
    pub(crate) fn skip_body(&mut self) {
        self.state = State::START;
    }

    /// Takes the start of the announced body, and expects a prefix again. The caller reads the rest itself.
    pub(crate) fn take_start(&mut self) -> Bytes {
        match core::mem::replace(&mut self.state, State::START) {
            State::Body { body, .. } => body.into(),
            _ => Bytes::new(),
        }
    }

    /// Reads the prefix byte by byte, so that no byte after it is consumed.
    fn read_length(&mut self, data: &[u8]) -> Result<usize, Error> {
        let State::Length { bytes, count } = &mut self.state else { return Ok(0) };
        let max = u64::try_from(self.max).unwrap_or(u64::MAX);
        for (taken, byte) in data.iter().enumerate() {
            if let Some(free) = bytes.get_mut(*count) {
                *free = *byte;
            }
            *count = count.saturating_add(1);
            match varint::decode(bytes.get(..*count).unwrap_or_default(), max) {
                Ok(None) => {}
                Ok(Some((len, _))) => {
                    let len = usize::try_from(len).unwrap_or(usize::MAX);
                    self.state =
                        if len == 0 { State::Whole(Bytes::new()) } else { State::Body { len, body: Vec::new() } };
                    return Ok(taken.saturating_add(1));
                }
                Err(varint::Error::NotMinimal) => return self.fail(Error::LengthNotMinimal),
                Err(varint::Error::TooLong | varint::Error::TooLarge { .. }) => {
                    return self.fail(Error::TooLong { max: self.max });
                }
            }
        }
        Ok(data.len())
    }

    fn fail<T>(&mut self, error: Error) -> Result<T, Error> {
        self.state = State::Failed(error);
        Err(error)
    }
}

/// Returns the position of the body of the message at the front of `data`, if it is complete and valid.
#[inline]
pub(super) fn find_body(data: &[u8], max: usize) -> Option<Range<usize>> {
    let (len, prefix) = varint::decode(data, u64::try_from(max).unwrap_or(u64::MAX)).ok()??;
    let end = usize::try_from(len).ok()?.checked_add(prefix)?;
    (end <= data.len()).then_some(prefix..end)
}

/// Splits a message off the front of `chunk`, and returns the body that [`find_body`] has found.
#[inline]
pub(super) fn split_body(chunk: &mut Bytes, body: &Range<usize>) -> Bytes {
    chunk.advance(body.start);
    let is_last = chunk.len() == body.len();
    if body.is_empty() {
        // An empty slice would keep its chunk in memory.
        if is_last {
            *chunk = Bytes::new();
        }
        return Bytes::new();
    }
    if is_last { core::mem::take(chunk) } else { chunk.split_to(body.len()) }
}

/// Reserves `more` bytes by doubling the buffer, but never beyond the length of the message.
pub(crate) fn grow(body: &mut Vec<u8>, more: usize, len: usize) {
    let needed = body.len().saturating_add(more);
    if needed > body.capacity() {
        let room = needed.max(body.capacity().saturating_mul(2)).min(len);
        body.reserve_exact(room.saturating_sub(body.len()));
    }
}
