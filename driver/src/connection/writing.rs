//! The ways in which a stream's data reaches the connection: queued, flushed at once, or in turn with other streams.

use std::{
    sync::Arc,
    task::{Context, Poll, ready},
};

use septa_core::connection::{self as core, StreamId, WriteError};

use super::{
    bulk_writers::BulkWriters,
    inner::Inner,
    shared::{Shared, WakeOnPanic},
    worker::{FLUSH_LEN, Worker},
};

/// Length from which a write flushes by itself. It fills a system call, so waiting for more gains nothing. Handing it
/// to the connection's task would cost a wake-up, and often move the bytes to the cache of another core.
pub(super) const LARGE_WRITE: usize = 64 * 1024;

/// The error is boxed, because it is ten times as large as the usual result, and moved several times.
pub(super) type Written<T> = Poll<Result<T, Box<WriteError>>>;

impl Shared {
    /// Writes and flushes.
    pub(super) fn poll_send(self: &Arc<Self>, id: StreamId, cx: &Context<'_>, data: &[u8]) -> Written<usize> {
        if data.len() <= LARGE_WRITE
            && let Some(count) = self.send_directly(id, data)
        {
            return Poll::Ready(Ok(count));
        }
        self.send_queued(id, cx, data)
    }

    /// Sends the front of `data` without queueing it, and returns its length. `None` if something is in the way.
    fn send_directly(self: &Arc<Self>, id: StreamId, data: &[u8]) -> Option<usize> {
        // Declared first, so that a panic unlocks the output before it wakes the task.
        let _on_panic = WakeOnPanic(self);
        let mut output = self.try_output()?;
        let mut worker = Worker::take();
        let scratch = &mut worker.scratch[..FLUSH_LEN];
        let framed = if output.can_flush() {
            self.with_lock(|inner| inner.core().ok()?.frame_write(id, data, scratch))
        } else {
            None
        };

        let mut sent = None;
        if let Some((count, framed)) = framed {
            sent = Some((count, output.send_framed(self, framed)));
        }

        worker.put_back();
        self.release_output(output);
        if let Some((_, false)) = sent {
            self.leave_to_task();
        }
        sent.map(|(count, _)| count)
    }

    #[inline(never)]
    fn send_queued(self: &Arc<Self>, id: StreamId, cx: &Context<'_>, data: &[u8]) -> Written<usize> {
        self.flush_after(|inner| inner.write_or_wait(id, cx, |stream| stream.write(data)))
    }

    /// Writes and flushes at least [`LARGE_WRITE`] bytes, once it is the stream's [turn](BulkWriters).
    pub(super) fn poll_send_in_turn(self: &Arc<Self>, id: StreamId, cx: &Context<'_>, data: &[u8]) -> Written<usize> {
        let allowed = ready!(self.update(|inner| inner.poll_turn(id, cx)))?;
        let written = self.poll_send(id, cx, data.get(..allowed.max(LARGE_WRITE)).unwrap_or(data));
        let len = if let Poll::Ready(Ok(len)) = written { len } else { 0 };
        self.update(|inner| {
            if let Some(bulk_writers) = &mut inner.bulk_writers {
                bulk_writers.wrote(id, len);
            }
        });
        written
    }
}

impl Inner {
    /// Calls `write`. If that is blocked, `cx` is woken when it no longer is.
    pub(super) fn write_or_wait<T>(
        &mut self,
        id: StreamId,
        cx: &Context<'_>,
        write: impl FnOnce(&mut core::Stream<'_>) -> Result<T, WriteError>,
    ) -> Written<T> {
        let outcome = match self.core() {
            Ok(core) => write(&mut core.stream(id)),
            Err(reason) => Err(WriteError::ConnectionLost(reason)),
        };
        match outcome {
            Ok(written) => Poll::Ready(Ok(written)),
            Err(WriteError::Blocked) => {
                self.stream_state(id).wait_to_write(cx.waker());
                Poll::Pending
            }
            Err(error) => Poll::Ready(Err(Box::new(error))),
        }
    }

    /// Returns the number of bytes that the stream can write in its turn. A reset ends the wait for it.
    fn poll_turn(&mut self, id: StreamId, cx: &Context<'_>) -> Written<usize> {
        self.core().map_err(WriteError::ConnectionLost)?;
        let progress = self.progress();
        if let Some(allowed) = self.bulk_writers.get_or_insert_with(|| Box::new(BulkWriters::new())).ask(id, progress) {
            return Poll::Ready(Ok(allowed));
        }
        let lost = self.write_or_wait(id, cx, |stream| Err(stream.lost()));
        if lost.is_ready() {
            self.leave_bulk_writers(id);
        }
        lost
    }
}
