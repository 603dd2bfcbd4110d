//! The application's handle to a stream.

use std::{
    convert::Infallible,
    fmt,
    future::poll_fn,
    sync::{Arc, OnceLock, Weak},
    task::{Context, Poll},
};

use bytes::Bytes;
#[cfg(doc)]
use futures_io::AsyncWrite;
use septa_core::{
    ProtocolId,
    connection::{self as core, Priority, ReadError, StreamId, Tracking, WriteError},
};

use super::{cancellation::cancelled, cork::Cork, handle::Handle, inner::Inner, shared::Shared};
use crate::{budget::Budget, error::OpenStreamError, lease::Lease, waiters::Woken};

/// Longest chunk that [`Stream::read_chunk`] returns, in bytes.
const MAX_CHUNK: usize = 64 * 1024;

/// A bidirectional stream of bytes for one protocol.
///
/// [`send`](Self::send), [`finish`](Self::finish) and [`read_all`](Self::read_all) exchange a request and a response.
/// For more, read and write with the traits of `futures-io`, or without copying through
/// [`read_chunk`](Self::read_chunk) and [`write_chunk`](Self::write_chunk). Closing it as an [`AsyncWrite`] is the same
/// as [`finish`](Self::finish). Errors of the traits have a [`ReadError`] or [`WriteError`] as their source.
///
/// The connection's task sends written data as soon as it runs. A writer that computes for a long time without awaiting
/// delays it, unless it flushes. A write of 64 KiB or more flushes by itself. Streams that make such writes take turns
/// of 256 KiB, unless their priority was changed, so one can wait although its own queue has room.
///
/// Dropping a stream that is not [finished](Self::finish) resets it with code 0, even after a flush. So the peer never takes
/// a cut upload for a whole one. That reset is a loss if you have opened the stream, have written to it, and have read
/// nothing since, or if written data was not yet sent. The node reports it as
/// [`Undelivered`](septa_core::node::Event::Undelivered).
///
/// Dropping a finished stream still sends written data, and discards input until the peer finishes its half. If the peer
/// takes longer than some seconds, the stream is reset; unsent data waits two minutes for a reader that pauses, and its
/// loss is reported, too. Dropping a download cancels it, if its request had at most 4 KiB: the peer's writes fail after
/// at most 64 KiB more, and a Septa peer sees [`cancelled`](Self::cancelled) at once.
///
/// A Septa peer tells the sender if it drops the stream unfinished with unread data. The
/// sender learns of that only while it is connected, and for about 8 s after the data of a dropped stream has arrived. Otherwise
/// the receiver reports [`Unread`](septa_core::node::Event::Unread). It also does if it finishes its half without a response.
/// A shutdown of the receiver waits until the data is read, and otherwise fails.
///
/// To cancel at once and without a report, call [`reset`](Self::reset). To learn whether the data has arrived, await
/// [`confirmed`](Self::confirmed). To be sure that the peer has read it, finish, then read its response. A peer can finish its own half without reading.
#[doc(alias("substream", "SendStream", "RecvStream"))]
pub struct Stream {
    pub(crate) shared: Arc<Shared>,
    pub(super) id: StreamId,
    pub(super) priority: Priority,
    /// Whether the connection has taken the stream back. Another handle may have it by now.
    is_deferred: bool,
    keeps_open: Handle,
    /// Receives the stream when this handle is dropped while it is [lent](Self::lend).
    pub(super) lender: Weak<OnceLock<Stream>>,
    budget: Budget,
    /// Whether the application has taken the inbound stream, so that its drop reports unread input.
    pub(crate) is_accepted: bool,
    pub(crate) lease: Lease,
}

impl Stream {
    pub(crate) fn new(handle: Handle, id: StreamId) -> Self {
        Self {
            shared: handle.shared().clone(),
            id,
            priority: Priority::default(),
            is_deferred: false,
            keeps_open: handle,
            lender: Weak::new(),
            budget: Budget::default(),
            is_accepted: false,
            lease: Lease::default(),
        }
    }

    /// The stream's ID on its connection.
    pub fn id(&self) -> StreamId {
        self.id
    }

    /// The protocol, once negotiated. It can be missing on a stream that was opened for a single protocol.
    pub fn protocol(&self) -> Option<ProtocolId> {
        self.shared.update(|inner| inner.core().ok().and_then(|core| core.stream(self.id).protocol().cloned()))
    }

    /// Waits until the peer has accepted a protocol.
    ///
    /// # Errors
    /// The peer refused, or the connection has ended. Drop the stream.
    pub async fn negotiated(&mut self) -> Result<ProtocolId, OpenStreamError> {
        poll_fn(|cx| {
            self.shared.transfer(|inner| {
                let protocol = match inner.core() {
                    Ok(core) => core.stream(self.id).protocol().cloned(),
                    Err(reason) => return Poll::Ready(Err(OpenStreamError::ConnectionLost(reason))),
                };
                if let Some(protocol) = protocol {
                    return Poll::Ready(Ok(protocol));
                }

                let reason = inner.reason();
                let state = inner.stream_state(self.id);
                match (state.refused(), reason) {
                    (Some(refused), _) => {
                        if let Ok(core) = inner.core() {
                            // The error tells the application, so the stream's release need not.
                            let _ = core.stream(self.id).lost();
                        }
                        Poll::Ready(Err(OpenStreamError::Refused(refused)))
                    }
                    (None, Some(reason)) => Poll::Ready(Err(OpenStreamError::ConnectionLost(reason))),
                    (None, None) => {
                        state.wait_for_protocol(cx.waker());
                        Poll::Pending
                    }
                }
            })
        })
        .await
    }

    /// Reads the next bytes, at most 64 KiB, without copying them; `None` is the end of the stream.
    ///
    /// Dropping the future loses nothing.
    ///
    /// # Errors
    /// See [`ReadError`]; never `Blocked`. All data before the error was already read, unless the peer is banned.
    pub async fn read_chunk(&mut self) -> Result<Option<Bytes>, ReadError> {
        poll_fn(|cx| self.budgeted(cx, |cx| self.poll_read_chunk(cx))).await
    }

    /// Reads until the peer has [finished](Self::finish) its half, and returns all bytes.
    ///
    /// `max_len` stops a peer from filling memory. Dropping the future loses the bytes that it has read.
    ///
    /// # Errors
    /// [`ReadError::TooLong`] if the peer sends more than `max_len` bytes. A stream that is reset or cut off is an
    /// error too, so a part is never taken for the whole.
    #[doc(alias = "read_to_end")]
    pub async fn read_all(&mut self, max_len: usize) -> Result<Bytes, ReadError> {
        let mut all = Vec::new();
        while let Some(chunk) = self.read_chunk().await? {
            if chunk.len() > max_len - all.len() {
                return Err(ReadError::TooLong(max_len));
            }
            all.extend_from_slice(&chunk);
        }
        Ok(all.into())
    }

    /// Writes all of `chunk`, without copying large ones.
    ///
    /// `chunk` keeps the part that was not yet written, so that the call can be repeated after its future was dropped.
    ///
    /// # Errors
    /// See [`WriteError`]; never `Blocked`.
    pub async fn write_chunk(&mut self, chunk: &mut Bytes) -> Result<(), WriteError> {
        while !chunk.is_empty() {
            poll_fn(|cx| self.budgeted(cx, |cx| self.poll_write_chunk(cx, chunk))).await?;
        }
        Ok(())
    }

    /// Writes all of `data` and flushes. Use it for complete messages, such as a request or a response.
    ///
    /// This equals writing and flushing as an [`AsyncWrite`], with fewer locks. It does not wake the connection's task
    /// unless another thread is sending or the socket is full.
    ///
    /// Returns when all data is in the stream's queue. What the socket does not accept at once is sent later. If the
    /// future is dropped, a part of `data` may have been written.
    ///
    /// # Errors
    /// See [`WriteError`]; never `Blocked`.
    pub async fn send(&mut self, mut data: &[u8]) -> Result<(), WriteError> {
        loop {
            let count = poll_fn(|cx| self.budgeted(cx, |cx| self.shared.poll_send(self.id, cx, data)))
                .await
                .map_err(|error| *error)?;
            data = data.get(count..).unwrap_or_default();
            if data.is_empty() {
                return Ok(());
            }
        }
    }

    /// Finishes this end's half after the written data. Does not wait; reading can continue.
    ///
    /// The peer is told only after it has accepted the protocol, because some handlers miss an end that arrives before
    /// they read.
    ///
    /// # Errors
    /// This half has already ended; see [`WriteError`].
    #[doc(alias = "CloseWrite")]
    pub fn finish(&mut self) -> Result<(), WriteError> {
        self.finish_writing()
    }

    pub(crate) fn finish_writing(&self) -> Result<(), WriteError> {
        self.shared.update_and_wake(|inner| match inner.core() {
            Ok(core) => core.stream(self.id).finish(),
            Err(reason) => Err(WriteError::ConnectionLost(reason)),
        })
    }

    /// Waits until the peer's node has all that was written, and the end if the stream is finished.
    ///
    /// Only a response shows that the peer's application has read the data. Dropping the future loses nothing.
    ///
    /// # Errors
    /// Some data may not have arrived, because the stream was reset or its connection has ended.
    #[doc(alias = "stopped")]
    pub async fn confirmed(&mut self) -> Result<(), WriteError> {
        poll_fn(|cx| self.poll_confirmed(cx)).await
    }

    pub(super) fn poll_confirmed(&self, cx: &mut Context<'_>) -> Poll<Result<(), WriteError>> {
        self.poll_write_with(cx, |stream| stream.confirmed())
    }

    /// Waits until the peer has reset or dropped the stream, or its connection has ended.
    ///
    /// A handler that waits for something else, as a subscription does, learns from this that its caller is gone. The
    /// future borrows nothing, so it can run beside reads and writes. It also ends once this end drops the stream.
    ///
    /// A peer that only finishes its half is not gone. One that drops a finished stream without ever reading from it, or
    /// after sending more than 4 KiB, is noticed after some seconds.
    #[doc(alias("closed", "stopped"))]
    pub fn cancelled(&self) -> impl Future<Output = ()> + Send + use<> {
        cancelled(self.shared.clone(), self.id)
    }

    /// Resets both halves and tells the peer `code`. Written data that was not yet sent is lost.
    ///
    /// The code is advisory; see [`septa_core::connection::codes::stream`].
    pub fn reset(&mut self, code: u32) {
        self.cut_off(code);
    }

    /// Whether the peer's half is still open. Data received earlier may be unread even if not.
    pub(crate) fn is_receiving(&self) -> bool {
        self.shared.with_lock(|inner| inner.core().is_ok_and(|core| core.stream(self.id).is_receiving()))
    }

    /// Whether the stream has certainly failed before the peer's application could see it.
    pub(crate) fn is_unhandled(&self) -> bool {
        self.shared.with_lock(|inner| inner.core().is_ok_and(|core| core.stream(self.id).is_unhandled()))
    }

    /// Returns a check for unread input whose sender has left. It locks the connection, so release other locks first.
    pub(crate) fn orphan_check(&self) -> impl FnOnce() -> bool + use<> {
        let shared = self.shared.clone();
        let id = self.id;
        move || shared.with_lock(|inner| inner.core().is_ok_and(|core| core.stream(id).has_orphaned_input()))
    }

    /// Makes an unused inbound QUIC stream wait, to be accepted again later. After true, only drop this handle.
    pub(crate) fn defer(&mut self) -> bool {
        self.is_deferred = self.shared.update_and_wake(|inner| {
            let Ok(core) = inner.core() else { return false };
            core.stream(self.id).defer()
        });
        self.is_deferred
    }

    /// Gives up an inbound stream for which there is no room.
    pub(crate) fn defer_or_reset(mut self) {
        if !self.defer() {
            self.reset(core::codes::stream::RESOURCE_LIMIT);
        }
    }

    /// Gives up the stream of a machine.
    pub(crate) fn abandon(self, code: Option<u32>) {
        // The drop that follows wakes the connection's task.
        self.shared.update(|inner| {
            if let Ok(core) = inner.core() {
                core.stream(self.id).abandon(code);
            }
        });
    }

    pub(crate) fn cut_off(&self, code: u32) {
        self.update_and_wake(|mut stream| stream.reset(code));
        // The core emits no more events, and the other half of a split stream may be waiting.
        self.shared.wake_stream(self.id);
    }

    /// Discards all further input. Once this end has finished, too, the peer is told with a reset.
    #[doc(alias = "CloseRead")]
    pub fn stop(&mut self, code: u32) {
        self.update_and_wake(|mut stream| stream.stop(code));
    }

    /// Sets the stream's share of the bandwidth relative to the connection's other streams. The peer is not told.
    pub fn set_priority(&mut self, priority: Priority) {
        self.priority = priority;
        self.update_and_wake(|mut stream| stream.set_priority(priority));
    }

    /// The local and the remote address of its connection's socket.
    pub(crate) fn ends(&self) -> super::wire::Ends {
        self.shared.ends()
    }

    pub(crate) fn poll_read_slice(&self, cx: &mut Context<'_>, out: &mut [u8]) -> Poll<Result<usize, ReadError>> {
        self.poll_read_with(cx, |stream| stream.read(out))
    }

    pub(crate) fn poll_read_chunk(&self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read_with(cx, |stream| stream.read_chunk(MAX_CHUNK))
    }

    pub(crate) fn poll_read_joined(&self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read_with(cx, |stream| stream.read_joined())
    }

    pub(crate) fn poll_read_up_to(&self, cx: &mut Context<'_>, max: usize) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.poll_read_with(cx, |stream| stream.read_chunk(max))
    }

    pub(crate) fn poll_write_chunk(&self, cx: &mut Context<'_>, chunk: &mut Bytes) -> Poll<Result<usize, WriteError>> {
        self.poll_write_with(cx, |stream| stream.write_chunk(chunk))
    }

    /// Queues all of `data` or nothing.
    pub(super) fn poll_write_whole(&self, cx: &mut Context<'_>, data: &[u8]) -> Poll<Result<(), WriteError>> {
        self.poll_write_with(cx, |stream| stream.write_whole(data))
    }

    /// Ready when nothing more can be written. After the end of the input, reading does not report this.
    pub(crate) fn poll_lost(&self, cx: &mut Context<'_>) -> Poll<WriteError> {
        self.poll_write_with(cx, |stream| Err::<Infallible, _>(stream.lost())).map(|lost| match lost {
            Err(error) => error,
        })
    }

    pub(crate) fn poll_flushed(&self, cx: &mut Context<'_>) -> Poll<Result<(), WriteError>> {
        self.poll_write_with(cx, |stream| stream.flushed())
    }

    pub(crate) fn confirm_arrival(&self) -> bool {
        self.shared.update_and_wake(|inner| inner.core().is_ok_and(|core| core.stream(self.id).confirm_arrival()))
    }

    pub(crate) fn grow_window(&mut self, len: u32) {
        self.update_and_wake(|mut stream| stream.grow_window(len));
    }

    /// Makes a graceful close wait until the stream is dropped, and wakes `cx` when that close begins.
    pub(crate) fn hold(&self, cx: &Context<'_>) {
        self.shared.update_and_wake(|inner| {
            inner.stream_state(self.id).wait_for_close(cx.waker());
            if let Ok(core) = inner.core() {
                core.stream(self.id).hold();
            }
        });
    }

    pub(crate) fn set_tracking(&self, tracking: Tracking) {
        // A shutdown may have waited only for this stream.
        self.shared.update(|inner| {
            if let Ok(core) = inner.core() {
                core.stream(self.id).set_tracking(tracking);
            }
        });
    }

    pub(crate) fn unhold(&self) {
        self.shared.update_and_wake(|inner| {
            if let Ok(core) = inner.core() {
                core.stream(self.id).unhold();
            }
        });
    }

    pub(crate) fn use_own_timeout(&self) {
        self.shared.with_lock(|inner| {
            if let Ok(core) = inner.core() {
                core.stream(self.id).use_own_timeout();
            }
        });
    }

    pub(crate) fn set_idle(&self, is_idle: bool) -> bool {
        self.shared.with_lock(|inner| inner.core().is_ok_and(|core| core.stream(self.id).set_idle(is_idle)))
    }

    pub(crate) fn poll_write_slice(&self, cx: &mut Context<'_>, data: &[u8]) -> Poll<Result<usize, WriteError>> {
        self.poll_write_with(cx, |stream| stream.write(data))
    }

    /// Calls `write` for a machine. With a cork, the connection's task is not woken for the output.
    pub(crate) fn poll_write_corked<T>(
        &self,
        cx: &mut Context<'_>,
        cork: Option<&mut Cork>,
        write: impl FnOnce(&mut core::Stream<'_>) -> Result<T, WriteError>,
    ) -> Poll<Result<T, WriteError>> {
        let Some(cork) = cork else { return self.poll_write_with(cx, write) };
        cork.transfer(&self.shared, |inner| inner.write_or_wait(self.id, cx, write)).map_err(|error| *error)
    }

    /// Runs a call of the application. The node's own tasks limit their turns themselves.
    #[inline]
    pub(super) fn budgeted<T>(&self, cx: &mut Context<'_>, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        self.budget.poll(self.shared.runtime(), cx, poll)
    }

    fn poll_read_with<T>(
        &self,
        cx: &mut Context<'_>,
        read: impl FnOnce(&mut core::Stream<'_>) -> Result<T, ReadError>,
    ) -> Poll<Result<T, ReadError>> {
        if self.shared.is_forgotten() {
            self.shared.drop_input_if_banned();
        }
        self.shared.transfer(|inner| self.read_or_wait(inner, cx, read)).map_err(|error| *error)
    }

    fn read_or_wait<T>(
        &self,
        inner: &mut Inner,
        cx: &Context<'_>,
        read: impl FnOnce(&mut core::Stream<'_>) -> Result<T, ReadError>,
    ) -> Poll<Result<T, Box<ReadError>>> {
        let outcome = match inner.core() {
            Ok(core) => read(&mut core.stream(self.id)),
            Err(reason) => Err(ReadError::ConnectionLost(reason)),
        };
        match outcome {
            Ok(read) => Poll::Ready(Ok(read)),
            Err(ReadError::Blocked) => {
                inner.stream_state(self.id).wait_to_read(cx.waker());
                Poll::Pending
            }
            Err(error) => Poll::Ready(Err(Box::new(error))),
        }
    }

    fn poll_write_with<T>(
        &self,
        cx: &mut Context<'_>,
        write: impl FnOnce(&mut core::Stream<'_>) -> Result<T, WriteError>,
    ) -> Poll<Result<T, WriteError>> {
        self.shared.transfer(|inner| inner.write_or_wait(self.id, cx, write)).map_err(|error| *error)
    }

    fn update_and_wake(&self, f: impl FnOnce(core::Stream<'_>)) {
        self.shared.update_and_wake(|inner| {
            if let Ok(core) = inner.core() {
                f(core.stream(self.id));
            }
        });
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.is_deferred {
            return;
        }
        if let Some(lender) = self.lender.upgrade() {
            self.shared.update(|inner| inner.forget_wakers(self.id));
            let mut returned = Self::new(self.keeps_open.clone(), self.id);
            returned.is_accepted = self.is_accepted;
            lender.get_or_init(|| returned);
            return;
        }

        let mut woken = Woken::default();
        self.shared.update_and_wake(|inner| {
            inner.forget_stream(self.id, &mut woken);
            if let Ok(core) = inner.core() {
                let mut stream = core.stream(self.id);
                if !self.is_accepted {
                    // Machines and the backlog of `accept` report for themselves.
                    stream.excuse_input();
                }
                stream.release();
            }
        });
        woken.wake();
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("id", &self.id).field("protocol", &self.protocol()).finish_non_exhaustive()
    }
}
