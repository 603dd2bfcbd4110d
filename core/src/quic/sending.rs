//! The output of streams: from the application to their queues, and from there to the library.

use core::mem;

use bytes::Bytes;

use super::{
    Datagrams, Session,
    session::held,
    stream::{Input, Output, from_wire, to_wire},
};
use crate::{
    Instant,
    buf::{Pinned, SendQueue, SpareBlocks},
    connection::codes,
    yamux::{Outcome, Priority, StreamId, WriteError},
};

/// The most bytes that a stream passes to the library in one turn.
const TURN_LEN: usize = 64 * 1024;
/// A stream that has queued more than this sends bulk data.
const MAX_SMALL_LEN: usize = 4 * 1024;

impl Session {
    pub(crate) fn write(&mut self, id: StreamId, data: &[u8]) -> Result<usize, WriteError> {
        self.write_with(id, data.len(), |queue, _, quota, spares| queue.write(data, quota, spares))
    }

    pub(crate) fn write_whole(&mut self, id: StreamId, data: &[u8]) -> Result<usize, WriteError> {
        self.write_with(id, data.len(), |queue, _, _, spares| queue.write(data, usize::MAX, spares))
    }

    pub(crate) fn write_chunk(&mut self, id: StreamId, data: &mut Bytes) -> Result<usize, WriteError> {
        let is_shared = data.len() >= SendQueue::MIN_SHARED_LEN && !self.account.are_send_queues_full();
        self.write_with(id, data.len(), |queue, pinned, quota, spares| {
            let written =
                if is_shared { queue.write_chunk(data, quota, spares) } else { queue.copy_chunk(data, quota, spares) };
            pinned.handle_write(if is_shared { written } else { 0 }, data.is_empty());
            written
        })
    }

    fn write_with(
        &mut self,
        id: StreamId,
        len: usize,
        write: impl FnOnce(&mut SendQueue, &mut Pinned, usize, &mut SpareBlocks) -> usize,
    ) -> Result<usize, WriteError> {
        let stream = held(&mut self.streams, id).ok_or(WriteError::Unknown)?;
        stream.check_writable()?;
        if len == 0 {
            return Ok(0);
        }

        let queued = stream.queued();
        let mut quota = self.account.send_quota(self.config.send_quota, queued, len);
        // `Writable` has promised room, and the quota may have fallen since.
        if mem::take(&mut stream.was_woken) && queued < self.config.send_quota {
            quota = quota.max(queued.saturating_add(1));
        }
        if queued >= quota {
            stream.write_armed = true;
            // Corked data would never make room.
            if quota < self.config.send_quota {
                self.uncork(id);
            }
            return Err(WriteError::Blocked);
        }

        let was_scheduled = stream.has_output();
        let occupied = stream.send_memory();
        let mut spares = SpareBlocks::new(0).small_if(self.account.needs_small_blocks());
        let written = write(&mut stream.send, &mut stream.pinned, quota.saturating_sub(stream.head.len()), &mut spares);
        self.account.recount_unsent(occupied, stream.send_memory());

        stream.is_corked = false;
        if !was_scheduled {
            self.schedule(id);
        }
        Ok(written)
    }

    pub(crate) fn lost(&mut self, id: StreamId) -> WriteError {
        let Some(stream) = self.held(id) else { return WriteError::Unknown };
        stream.check_writable().err().unwrap_or_else(|| {
            stream.write_armed = true;
            WriteError::Blocked
        })
    }

    pub(crate) fn watch_reset(&mut self, id: StreamId) -> bool {
        let Some(stream) = self.held(id) else { return true };
        stream.reset_armed = !stream.is_reset();
        stream.is_reset()
    }

    pub(crate) fn is_sending(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| stream.output == Output::Open)
    }

    pub(crate) fn flushed(&mut self, id: StreamId) -> Result<(), WriteError> {
        if self.held(id).is_some_and(|stream| stream.queued() == 0 && !stream.is_cut_off) {
            Ok(())
        } else {
            Err(self.lost(id))
        }
    }

    pub(crate) fn finish(&mut self, id: StreamId) -> Result<(), WriteError> {
        let stream = held(&mut self.streams, id).ok_or(WriteError::Unknown)?;
        // Stock peers stop every stream that they close, even if they have read all of it but its end.
        if stream.output == Output::Stopped(codes::stream::NO_ERROR) && !stream.is_cut_off {
            return Ok(());
        }

        stream.check_writable()?;
        if stream.queued() == 0 {
            // The library answers this only for an open stream.
            stream.is_acknowledged = self.quic.is_acknowledged(to_wire(id));
        }

        stream.output = Output::Finishing;
        stream.is_corked = false;
        stream.write_armed = false;
        self.schedule(id);
        Ok(())
    }

    pub(crate) fn cork(&mut self, id: StreamId) {
        if let Some(stream) = self.held(id) {
            stream.is_corked = stream.output == Output::Open;
        }
    }

    pub(crate) fn uncork(&mut self, id: StreamId) {
        if let Some(stream) = self.held(id) {
            stream.is_corked = false;
        }
        self.schedule(id);
    }

    pub(crate) fn set_priority(&mut self, id: StreamId, priority: Priority) {
        let Some(stream) = held(&mut self.streams, id) else { return };
        self.ready.remove(&stream.place(id));
        stream.priority = priority;
        self.quic.set_priority(to_wire(id), priority);
        self.schedule(id);
    }

    /// Gives the stream a turn if it has output.
    pub(super) fn schedule(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get(&id).filter(|stream| stream.has_output()) {
            self.ready.insert(stream.place(id));
            self.may_transmit = true;
        }
    }

    pub(super) fn end_output(&mut self, wire: u64, output: Output) {
        let Some(id) = from_wire(wire) else { return };
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| !stream.is_output_over()) else { return };
        self.ready.remove(&stream.place(id));

        let is_aborted =
            matches!(output, Output::Stopped(code) if code != 0 || matches!(stream.input, Input::Reset(_)));
        stream.is_cut_off = is_aborted || stream.queued() > 0;
        if let (true, Output::Stopped(code)) = (stream.has_tracked_queue(), output) {
            self.dropped.push(id, &mut stream.output_state, Outcome::of_reset(code, stream.is_inbound));
        }

        stream.drop_unsent(&mut self.account);
        stream.output = output;
        stream.wake_writer(id, &mut self.events);
        self.stop_if_due(id);
        self.check_reset(id);
    }

    /// Passes queued output to the library, as far as it has credit and room.
    ///
    /// This waits for the transmission, so that small writes share a frame.
    pub(crate) fn pump(&mut self) {
        while let Some((_, _, id)) = self.ready.pop_first() {
            let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.has_output()) else { continue };
            if stream.head.is_empty() {
                let occupied = stream.send_memory();
                stream.head = stream.send.take_chunk(TURN_LEN, &mut self.spares).unwrap_or_default();
                self.account.recount_unsent(occupied, stream.send_memory());
            }
            if let before @ 1.. = stream.head.len() {
                let occupied = stream.send_memory();
                if stream.queued() <= MAX_SMALL_LEN {
                    self.quic.write_small(to_wire(id), &mut stream.head);
                } else {
                    self.quic.write(to_wire(id), &mut stream.head);
                }
                if stream.queued() == 0 {
                    stream.pinned.release();
                }
                self.account.recount_unsent(occupied, stream.send_memory());

                // A blocked stream keeps its turn, and so is the first when there is room again.
                let taken @ 1.. = before.saturating_sub(stream.head.len()) else { continue };
                stream.stats.bytes_sent = stream.stats.bytes_sent.saturating_add(taken as u64);
                self.turns = self.turns.saturating_add(1);
                stream.turn = self.turns;
                stream.is_acknowledged = false;
            }
            if stream.queued() > 0 {
                self.ready.insert(stream.place(id));
            } else if stream.output == Output::Finishing {
                self.quic.finish(to_wire(id));
                stream.output = Output::Finished;
            }
            if stream.queued() <= self.account.send_low_mark(self.config.send_quota) {
                stream.wake_writer(id, &mut self.events);
            }
        }
    }

    pub(crate) fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<Datagrams> {
        self.now = self.now.max(now);
        let datagrams = self.quic.poll_transmit(self.now, out);
        self.may_transmit = datagrams.is_some();
        self.has_unsent_refusals &= datagrams.is_some();
        datagrams
    }

    /// Works like [`poll_transmit`](Self::poll_transmit), but only while refusals of streams may be waiting.
    pub(crate) fn poll_refusals(&mut self, now: Instant, out: &mut [u8]) -> Option<Datagrams> {
        if self.has_unsent_refusals { self.poll_transmit(now, out) } else { None }
    }

    pub(crate) fn wants_transmit(&self) -> bool {
        self.may_transmit
    }

    /// Finds out whether the peer has all that was written. Closing drops what it has not acknowledged.
    pub(crate) fn check_flushed(&mut self) {
        let mut unfinished = self.streams.iter().filter(|(_, stream)| stream.output == Output::Open).peekable();
        let is_queued = self
            .streams
            .values()
            .any(|stream| stream.queued() > 0 || matches!(stream.output, Output::Finishing | Output::Finished));
        let is_finished = unfinished.peek().is_none();
        // The library sends an empty frame each time that it says yes. Asking again would flood the peer during a drain.
        let is_acknowledged = !self.streams.values().any(|stream| stream.is_in_flight())
            || unfinished.any(|(id, _)| self.quic.is_acknowledged(to_wire(*id)));
        for stream in self.streams.values_mut() {
            stream.is_acknowledged |= is_acknowledged;
        }
        self.is_flushed = !is_queued && (is_finished || is_acknowledged);
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.is_flushed
    }
}
