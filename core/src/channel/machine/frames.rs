//! The frames of version 2 of a named channel. docs/reference/wire.md describes their order.
//!
//! Each follows its length, as a message does, so that tools which split a stream into messages also split these.

use core::{
    slice,
    task::{Poll, ready},
};

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::{
    machine::{Failure, Transport},
    stream_id::StreamId,
};

/// Length of the id of a session, with which a sender greets.
pub(super) const SESSION_LEN: usize = 8;
/// Length of a greeting that also names the format of the messages.
pub(super) const TYPED_GREETING_LEN: usize = 9;
pub(super) const RECEIPT_LEN: usize = 24;
pub(super) const REJECTION_LEN: usize = 32;
/// Stands for a format that the sender has not named.
pub(super) const UNDECLARED: u8 = 0;

/// A frame of a receiver.
pub(super) enum Feedback {
    Receipt(Receipt),
    Rejection(Rejection),
}

impl Feedback {
    /// `frame` must have one of the two lengths.
    pub(super) fn decode(mut frame: &[u8]) -> Self {
        let is_receipt = frame.len() == RECEIPT_LEN;
        let session = frame.get_u64();
        if is_receipt {
            Self::Receipt(Receipt { session, taken: frame.get_u64(), received: frame.get_u64() })
        } else {
            Self::Rejection(Rejection { session, since: frame.get_u64(), start: frame.get_u64(), end: frame.get_u64() })
        }
    }
}

/// Tells that the messages `since..start` were taken, and that those of `start..end` could not be decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Rejection {
    pub(super) session: u64,
    pub(super) since: u64,
    pub(super) start: u64,
    pub(super) end: u64,
}

impl Rejection {
    pub(super) fn encode(self) -> Bytes {
        let mut frame = begin_frame(REJECTION_LEN);
        for field in [self.session, self.since, self.start, self.end] {
            frame.put_u64(field);
        }
        frame.freeze()
    }

    /// Whether this is about messages that were sent, and leaves no gap after `last`.
    pub(super) fn can_follow(self, last: Receipt, sent: u64) -> bool {
        self.session == last.session && self.since <= last.taken && self.start < self.end && self.end <= sent
    }
}

/// A cumulative acknowledgement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Receipt {
    pub(super) session: u64,
    /// The number of the session's messages that the application has taken.
    pub(super) taken: u64,
    /// The number of those that have arrived, taken or not.
    pub(super) received: u64,
}

impl Receipt {
    /// The first receipt of a session.
    pub(super) fn offer(session: u64) -> Self {
        Self { session, taken: 0, received: 0 }
    }

    pub(super) fn encode(self) -> Bytes {
        let mut frame = begin_frame(RECEIPT_LEN);
        frame.put_u64(self.session);
        frame.put_u64(self.taken);
        frame.put_u64(self.received);
        frame.freeze()
    }

    /// The number of messages that wait for the receiver's application.
    pub(super) fn waiting(self) -> u64 {
        self.received.saturating_sub(self.taken)
    }

    /// Whether an honest receiver can write this after `last`, if `sent` messages were sent.
    pub(super) fn can_follow(self, last: Self, sent: u64) -> bool {
        self.session == last.session
            && (last.taken..=self.received).contains(&self.taken)
            && (last.received..=sent).contains(&self.received)
    }
}

/// Returns the frame with which a sender names its session.
pub(super) fn greeting(session: u64, format: u8) -> Bytes {
    let mut frame = begin_frame(if format == UNDECLARED { SESSION_LEN } else { TYPED_GREETING_LEN });
    frame.put_u64(session);
    if format != UNDECLARED {
        frame.put_u8(format);
    }
    frame.freeze()
}

/// The varint of a length below 128 is that length in one byte.
fn begin_frame(len: usize) -> BytesMut {
    let mut frame = BytesMut::with_capacity(len.saturating_add(1));
    frame.put_uint(len as u64, 1);
    frame
}

/// Reads frames of `SHORT` or `LONG` bytes, and nothing beyond them.
pub(super) struct FrameReader<const SHORT: usize, const LONG: usize> {
    /// 0 until the length of the next frame was read.
    len: u8,
    frame: [u8; LONG],
    filled: usize,
}

impl<const SHORT: usize, const LONG: usize> FrameReader<SHORT, LONG> {
    pub(super) fn new() -> Self {
        Self { len: 0, frame: [0; LONG], filled: 0 }
    }

    pub(super) fn poll(&mut self, transport: &mut dyn Transport, stream: StreamId) -> Poll<Result<&[u8], Failure>> {
        if self.len == 0 {
            ready!(transport.poll_read_into(stream, slice::from_mut(&mut self.len)))?;
        }
        let len = usize::from(self.len);
        let frame = self.frame.get_mut(..len).filter(|_| [SHORT, LONG].contains(&len)).ok_or(Failure::Violation)?;

        while let Some(rest @ [_, ..]) = frame.get_mut(self.filled..) {
            let len = ready!(transport.poll_read_into(stream, rest))?;
            self.filled = self.filled.saturating_add(len);
        }
        self.len = 0;
        self.filled = 0;
        Poll::Ready(Ok(frame))
    }
}

/// Writes the rest of a frame. Ready once nothing is left.
pub(super) fn poll_write(
    transport: &mut dyn Transport,
    stream: StreamId,
    rest: &mut Bytes,
) -> Poll<Result<(), Failure>> {
    while !rest.is_empty() {
        ready!(transport.poll_write(stream, rest))?;
    }
    Poll::Ready(Ok(()))
}
