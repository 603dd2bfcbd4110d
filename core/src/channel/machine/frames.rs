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

/// Length of the id of a session, which is all that a sender writes before its messages.
pub(super) const SESSION_LEN: usize = 8;
pub(super) const RECEIPT_LEN: usize = 24;

/// A cumulative acknowledgement, the only frame of a receiver.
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

    pub(super) fn decode(frame: [u8; RECEIPT_LEN]) -> Self {
        let mut frame = frame.as_slice();
        Self { session: frame.get_u64(), taken: frame.get_u64(), received: frame.get_u64() }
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
pub(super) fn greeting(session: u64) -> Bytes {
    let mut frame = begin_frame(SESSION_LEN);
    frame.put_u64(session);
    frame.freeze()
}

/// The varint of a length below 128 is that length in one byte.
fn begin_frame(len: usize) -> BytesMut {
    let mut frame = BytesMut::with_capacity(len.saturating_add(1));
    frame.put_uint(len as u64, 1);
    frame
}

/// Reads frames of `LEN` bytes, and nothing beyond them.
pub(super) struct FrameReader<const LEN: usize> {
    has_read_len: bool,
    frame: [u8; LEN],
    filled: usize,
}

impl<const LEN: usize> FrameReader<LEN> {
    pub(super) fn new() -> Self {
        Self { has_read_len: false, frame: [0; LEN], filled: 0 }
    }

    pub(super) fn poll(&mut self, transport: &mut dyn Transport, stream: StreamId) -> Poll<Result<[u8; LEN], Failure>> {
        if !self.has_read_len {
            let mut len = 0;
            ready!(transport.poll_read_into(stream, slice::from_mut(&mut len)))?;
            if usize::from(len) != LEN {
                return Poll::Ready(Err(Failure::Violation));
            }
            self.has_read_len = true;
        }
        while let Some(rest @ [_, ..]) = self.frame.get_mut(self.filled..) {
            let len = ready!(transport.poll_read_into(stream, rest))?;
            self.filled = self.filled.saturating_add(len);
        }
        self.has_read_len = false;
        self.filled = 0;
        Poll::Ready(Ok(self.frame))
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
