//! Reading from and writing to streams.

use bytes::Bytes;

use super::{
    ReadError, Session, StreamId, WriteError,
    lifecycle::{held, place},
    scheduler::Streams,
    session::OwnGoAway,
    stream::{RecvHalf, SendHalf, Stream},
};
use crate::buf::{ChunkQueue, Pinned, SendQueue, SpareBlocks};

impl Session {
    /// Copies received bytes into `out`, and returns credit for them to the remote.
    ///
    /// Returns the number of bytes; `Ok(0)` for a non-empty `out` is the end of the stream.
    pub fn read(&mut self, id: StreamId, out: &mut [u8]) -> Result<usize, ReadError> {
        if out.is_empty() {
            return Ok(0);
        }
        Ok(self.take_received(id, |queue, spares| queue.read(out, spares))?.unwrap_or_default())
    }

    /// Takes at most `max` received bytes without copying them. Returns `None` at the end of the stream.
    pub fn read_chunk(&mut self, id: StreamId, max: usize) -> Result<Option<Bytes>, ReadError> {
        if max == 0 {
            return Ok(readable(&mut self.streams, id)?.map(|_| Bytes::new()));
        }
        Ok(self.take_received(id, |queue, spares| queue.take_chunk(max, spares))?.flatten())
    }

    pub(crate) fn read_joined(&mut self, id: StreamId) -> Result<Option<Bytes>, ReadError> {
        Ok(self.take_received(id, |queue, spares| queue.take_joined(spares))?.flatten())
    }

    /// Returns the first contiguous received bytes without consuming them; empty at the end of the stream.
    ///
    /// Call [`consume`](Self::consume) with the number of bytes used.
    pub fn peek(&mut self, id: StreamId) -> Result<&[u8], ReadError> {
        Ok(readable(&mut self.streams, id)?.map(|stream| stream.recv.front()).unwrap_or_default())
    }

    /// Drops `n` received bytes, or all if there are fewer.
    pub fn consume(&mut self, id: StreamId, n: usize) {
        if self.streams.get(&id).is_some_and(|stream| !stream.recv.is_empty()) {
            // A stopped stream has no data left, so the only possible error is that the stream is not held.
            let _ = self.take_received(id, |queue, spares| queue.consume(n, spares));
        }
    }

    /// Copies as much of `data` as fits the send quota, and returns the number of bytes.
    ///
    /// Copies at least one byte unless `data` is empty.
    pub fn write(&mut self, id: StreamId, data: &[u8]) -> Result<usize, WriteError> {
        self.write_with(id, data.len(), |queue, _, quota, spares| queue.write(data, quota, spares))
    }

    /// Copies all of `data`, even beyond the send quota, unless the quota is already used up.
    pub(crate) fn write_whole(&mut self, id: StreamId, data: &[u8]) -> Result<usize, WriteError> {
        self.write_with(id, data.len(), |queue, _, _, spares| queue.write(data, usize::MAX, spares))
    }

    /// Takes as much from the front of `data` as fits the send quota, and returns the number of bytes.
    ///
    /// Large chunks are not copied.
    pub fn write_chunk(&mut self, id: StreamId, data: &mut Bytes) -> Result<usize, WriteError> {
        let is_shared = data.len() >= SendQueue::MIN_SHARED_LEN && !self.account.are_send_queues_full();
        self.write_with(id, data.len(), |queue, pinned, quota, spares| {
            let written =
                if is_shared { queue.write_chunk(data, quota, spares) } else { queue.copy_chunk(data, quota, spares) };
            pinned.handle_write(if is_shared { written } else { 0 }, data.is_empty());
            written
        })
    }

    /// Returns why the stream can no longer be written to, or [`Blocked`](WriteError::Blocked) while it can.
    ///
    /// After `Blocked`, `Writable` follows once when that changes, or earlier. Lets an application that has read
    /// everything learn of a later reset.
    pub fn lost(&mut self, id: StreamId) -> WriteError {
        let Some(stream) = self.held_stream(id) else { return WriteError::Unknown };
        if let Err(error) = check_writable(stream) {
            return error;
        }
        stream.write_armed = true;
        stream.writable = false;
        WriteError::Blocked
    }

    /// Succeeds once everything that was written is framed. Until then it fails as [`lost`](Self::lost) does.
    pub(crate) fn flushed(&mut self, id: StreamId) -> Result<(), WriteError> {
        if self.held_stream(id).is_some_and(|stream| stream.send.is_empty()) { Ok(()) } else { Err(self.lost(id)) }
    }

    /// Grows the receive window to `len` bytes at once, if the limits on windows and memory allow it.
    pub(crate) fn grow_window(&mut self, id: StreamId, len: u32) {
        let Some(stream) = held(&mut self.streams, id) else { return };
        let extra = len.min(self.config.max_window).saturating_sub(stream.recv_window.target());
        let is_useful = extra > 0 && stream.recv_half == RecvHalf::Open && !stream.stopped;
        if is_useful && self.account.borrow(extra as usize, self.config.max_tuned_extra()) {
            stream.recv_window.grow(extra);
            stream.update_due = true;
            self.refresh(id);
        }
    }

    /// Closes our half: FIN follows the data written so far.
    pub fn finish(&mut self, id: StreamId) -> Result<(), WriteError> {
        let stream = self.held_stream(id).ok_or(WriteError::Unknown)?;
        check_writable(stream)?;
        stream.send_half = SendHalf::Finishing;
        stream.corked = false;
        stream.write_armed = false;
        stream.writable = false;
        self.refresh(id);
        Ok(())
    }

    /// The code with which the remote has reset its unfinished half, even if input is still unread.
    pub(crate) fn reset_code(&self, id: StreamId) -> Option<u32> {
        if let RecvHalf::Reset(code) = self.streams.get(&id)?.recv_half { Some(code) } else { None }
    }

    /// Whether the remote can still send on a stream: it has neither finished its half nor reset the stream.
    pub fn is_receiving(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| stream.recv_half == RecvHalf::Open)
    }

    pub(crate) fn has_unread_data(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| !stream.recv.is_empty())
    }

    /// Whether the stream was reset. If not, `Writable` follows when it is.
    pub(crate) fn watch_reset(&mut self, id: StreamId) -> bool {
        let Some(stream) = self.held_stream(id) else { return true };
        stream.reset_armed = true;
        stream.is_reset()
    }

    /// Whether this end can still write to a stream.
    pub(crate) fn is_sending(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| stream.send_half == SendHalf::Open)
    }

    /// Whether written data is still to be framed, or received data is unread on a stream whose remote can still send.
    ///
    /// [Corked](Self::cork) data does not count. Looks at every stream.
    pub(crate) fn has_data_under_way(&self) -> bool {
        self.streams.values().any(|stream| {
            let is_unsent = !stream.send.is_empty() && !stream.corked;
            let is_unread = !stream.recv.is_empty() && stream.recv_half == RecvHalf::Open;
            is_unsent || (is_unread && !stream.released && !stream.stopped)
        })
    }

    /// Holds back the queued data of a stream, so that it leaves together with what is written next.
    ///
    /// The data leaves at the next write, at [`finish`](Self::finish) or at [`uncork`](Self::uncork). Window updates
    /// do not wait. Does nothing once the stream is finished.
    pub fn cork(&mut self, id: StreamId) {
        self.set_corked(id, true);
    }

    /// Releases the data that [`cork`](Self::cork) holds back.
    pub fn uncork(&mut self, id: StreamId) {
        self.set_corked(id, false);
    }

    fn set_corked(&mut self, id: StreamId, corked: bool) {
        if let Some(stream) = self.held_stream(id).filter(|stream| stream.send_half == SendHalf::Open) {
            stream.corked = corked;
            self.refresh(id);
            self.ready.compact(&mut self.streams);
            self.control.compact(&mut self.streams);
        }
    }

    /// Queues up to `len` bytes with `write`. Without room, returns `Blocked` and arms the event.
    fn write_with(
        &mut self,
        id: StreamId,
        len: usize,
        write: impl FnOnce(&mut SendQueue, &mut Pinned, usize, &mut SpareBlocks) -> usize,
    ) -> Result<usize, WriteError> {
        let stream = held(&mut self.streams, id).ok_or(WriteError::Unknown)?;
        check_writable(stream)?;
        if self.own_go_away == OwnGoAway::Sent {
            return Err(WriteError::Finished);
        }
        if len == 0 {
            return Ok(0);
        }

        let queued = stream.send.len();
        let mut quota = self.account.send_quota(self.config.send_quota, queued, len);
        // `Writable` has promised room, and the quota may have fallen since.
        if core::mem::take(&mut stream.was_woken) && queued < self.config.send_quota {
            quota = quota.max(queued.saturating_add(1));
        }
        if queued >= quota {
            stream.write_armed = true;
            stream.writable = false;
            // Corked data would never make room.
            if quota < self.config.send_quota {
                self.uncork(id);
            }
            return Err(WriteError::Blocked);
        }

        let occupied = stream.send_memory();
        let written = if self.account.needs_small_blocks() {
            write(&mut stream.send, &mut stream.pinned, quota, &mut SpareBlocks::new(0).small_if(true))
        } else {
            write(&mut stream.send, &mut stream.pinned, quota, &mut self.spares)
        };
        // Most writes fit the block that the queue already has.
        if stream.send_memory() != occupied {
            self.account.recount_unsent(occupied, stream.send_memory());
        }

        if core::mem::take(&mut stream.corked) {
            self.refresh(id);
        } else if stream.is_ready() {
            self.ready.insert(id, stream);
        }
        Ok(written)
    }

    /// Takes data out of the receive queue; `None` at the end of the stream. Without data, returns `Blocked` and arms
    /// the event.
    fn take_received<T>(
        &mut self,
        id: StreamId,
        take: impl FnOnce(&mut ChunkQueue, &mut SpareBlocks) -> T,
    ) -> Result<Option<T>, ReadError> {
        let Some(stream) = readable(&mut self.streams, id)? else { return Ok(None) };
        let occupied = stream.recv.capacity();
        let taken = take(&mut stream.recv, &mut self.spares);
        self.account.recount(occupied, stream.recv.capacity());
        stream.credit_consumed();
        // Reading changes what is to be sent only if it makes credit due.
        if stream.update_due || stream.is_drained() {
            place(id, stream, &mut self.control, &mut self.ready, &mut self.account);
            if stream.is_reset() {
                self.free_place(id);
            }
        }
        Ok(Some(taken))
    }
}

/// Returns the stream if it has unread data, `None` at its end. Otherwise returns `Blocked` and arms the event.
fn readable(streams: &mut Streams, id: StreamId) -> Result<Option<&mut Stream>, ReadError> {
    let stream = held(streams, id).filter(|stream| !stream.stopped).ok_or(ReadError::Unknown)?;
    if !stream.recv.is_empty() {
        return Ok(Some(stream));
    }

    match stream.recv_half {
        RecvHalf::Finished => Ok(None),
        RecvHalf::Reset(code) => Err(ReadError::Reset(code)),
        RecvHalf::Shed => Err(ReadError::ResourceLimit),
        RecvHalf::Open => {
            stream.read_armed = true;
            stream.readable = false;
            Err(ReadError::Blocked)
        }
    }
}

fn check_writable(stream: &Stream) -> Result<(), WriteError> {
    match stream.send_half {
        SendHalf::Open => Ok(()),
        SendHalf::Finishing | SendHalf::Finished | SendHalf::Aborting => Err(WriteError::Finished),
        SendHalf::Reset(code) => Err(WriteError::Reset(code)),
        SendHalf::Shed => Err(WriteError::ResourceLimit),
    }
}
