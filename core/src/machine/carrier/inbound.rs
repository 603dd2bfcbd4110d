//! Reads messages from a stream.

use alloc::vec::Vec;
use core::{
    mem,
    ops::Range,
    task::{Poll, ready},
};

use bytes::Bytes;

use crate::{
    channel::message::MessageReader,
    machine::{Buffers, Failure, Transport},
    stream_id::StreamId,
};

/// Maximum number of bytes taken from a stream at once.
const MAX_CHUNK: usize = 64 * 1024;
/// Credit for the bytes before a message: the agreement on the protocol, and the length.
const PREAMBLE_LEN: usize = 2048;

/// The bytes from `offset` on of a message of `len` bytes.
pub(super) struct Piece {
    pub(super) offset: usize,
    pub(super) len: usize,
    pub(super) bytes: Bytes,
}

/// The receiving half of a stream.
pub(super) struct Inbound {
    pub(super) stream: StreamId,
    reader: MessageReader,
    /// Bytes that were taken from the stream, but not by the reader.
    rest: Bytes,
    /// Bytes of the current message's body that [`poll_exact`](Self::poll_exact) has read.
    received: usize,
    /// For bulk data, the buffer into which the body is read directly. Empty until the length is known.
    bulk: Option<Vec<u8>>,
    /// The part of an overlong message that [`poll_buffered`](Self::poll_buffered) has yet to return.
    overlong: Range<usize>,
}

impl Inbound {
    pub(super) fn new(stream: StreamId, max_len: usize) -> Self {
        Self {
            stream,
            reader: MessageReader::new(max_len),
            rest: Bytes::new(),
            received: 0,
            bulk: None,
            overlong: 0..0,
        }
    }

    /// Prepares for a message of up to `len` bytes that this node has asked for.
    pub(super) fn expect_bulk(&mut self, transport: &mut dyn Transport, len: usize) {
        self.bulk = Some(Vec::new());
        transport.grow_window(self.stream, u32::try_from(len.saturating_add(PREAMBLE_LEN)).unwrap_or(u32::MAX));
    }

    /// Tries to read a new stream once. That makes the connection confirm the protocol, which the peer waits for.
    pub(super) fn confirm(&mut self, transport: &mut dyn Transport) {
        if let Poll::Ready(Ok(chunk)) = transport.poll_read(self.stream, MAX_CHUNK) {
            self.rest = chunk;
        }
    }

    /// Drops the bytes that were read ahead. Only for a stream that yields no more input.
    pub(super) fn drop_buffered(&mut self) {
        self.rest = Bytes::new();
    }

    /// Whether bytes have arrived that were not read. Only for a stream that is given up, because it can consume one.
    pub(super) fn has_unread(&self, transport: &mut dyn Transport) -> bool {
        !self.rest.is_empty() || matches!(transport.poll_read(self.stream, 1), Poll::Ready(Ok(_)))
    }

    /// Polls for the next message, and reads ahead. One that is longer than `max_len` comes in pieces.
    #[inline]
    pub(super) fn poll_buffered(
        &mut self,
        transport: &mut dyn Transport,
        max_len: usize,
    ) -> Poll<Result<Piece, Failure>> {
        loop {
            if self.overlong.is_empty() {
                if let Some(bytes) = self.reader.handle_chunk(&mut self.rest).map_err(|_| Failure::Violation)? {
                    return Poll::Ready(Ok(Piece { offset: 0, len: bytes.len(), bytes }));
                }
                let len = self.reader.announced();
                if len > max_len {
                    let bytes = self.reader.take_start();
                    self.overlong = bytes.len()..len;
                    return Poll::Ready(Ok(Piece { offset: 0, len, bytes }));
                }
            } else if !self.rest.is_empty() {
                let Range { start: offset, end: len } = self.overlong;
                let bytes = self.rest.split_to(self.overlong.len().min(self.rest.len()));
                self.overlong.start = offset.saturating_add(bytes.len());
                return Poll::Ready(Ok(Piece { offset, len, bytes }));
            }
            self.rest = ready!(transport.poll_read(self.stream, MAX_CHUNK))?;
        }
    }

    /// Polls for the next message, and leaves every byte after it in the stream.
    pub(super) fn poll_exact(
        &mut self,
        transport: &mut dyn Transport,
        buffers: &mut Buffers,
    ) -> Poll<Result<Bytes, Failure>> {
        loop {
            if let (Some(body), len @ 1..) = (&mut self.bulk, self.reader.announced()) {
                if body.is_empty() {
                    *body = buffers.take(len);
                }
                while let Some(rest @ [_, ..]) = body.get_mut(self.received..) {
                    self.received = self.received.saturating_add(ready!(transport.poll_read_into(self.stream, rest))?);
                }
                self.received = 0;
                self.reader.skip_body();
                let message = mem::take(body).into();
                buffers.keep(&message);
                return Poll::Ready(Ok(message));
            }
            // 0 until the length is complete, which is read a byte at a time.
            let missing = self.reader.announced().saturating_sub(self.received);
            let mut chunk = ready!(transport.poll_read(self.stream, missing.clamp(1, MAX_CHUNK)))?;
            self.received = self.received.saturating_add(chunk.len().min(missing));
            if let Some(message) = self.reader.handle_chunk(&mut chunk).map_err(|_| Failure::Violation)? {
                self.received = 0;
                return Poll::Ready(Ok(message));
            }
        }
    }
}
