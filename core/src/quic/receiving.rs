//! The input of streams: from the library to their queues, and from there to the application.

use alloc::boxed::Box;
use core::{mem, time::Duration};

use bytes::Bytes;

use super::{
    Read, Session,
    session::held,
    stream::{Input, Output, to_wire},
};
use crate::{
    buf::{BLOCK_LEN, ChunkQueue, SpareBlocks},
    node::UndeliveredCause,
    yamux::{INITIAL_WINDOW, Outcome, Purpose, ReadError, StreamId},
};

/// The most unread bytes in the queue of a stream. The rest stays in the library, which then grants no more credit.
pub(super) const QUEUE_LEN: usize = INITIAL_WINDOW as usize;
/// How long waiting streams can keep the streams for whose end they wait from receiving.
const MAX_STALL: Duration = Duration::from_secs(5);

impl Session {
    pub(super) fn handle_readable(&mut self, id: StreamId) {
        // When memory is short, input waits in the library until the application reads.
        self.fill(id, if self.window.has_room(QUEUE_LEN, &self.account) { QUEUE_LEN } else { 0 });
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if stream.stopped.is_some() {
            self.stop_if_due(id);
        } else if !stream.recv.is_empty() || stream.input != Input::Open || stream.is_lagging() {
            stream.wake_reader(id, &mut self.events);
        }
    }

    /// Takes input from the library until the stream's queue has `limit` bytes.
    pub(crate) fn fill(&mut self, id: StreamId, limit: usize) {
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.input == Input::Open) else { return };
        let occupied = stream.recv.capacity();
        let mut taken = 0_usize;
        let room = if stream.stopped.is_some() { usize::MAX } else { limit.saturating_sub(stream.recv.len()) };
        let next = self.quic.read(to_wire(id), room, &mut |data| {
            taken = taken.saturating_add(data.len());
            match &mut stream.stopped {
                Some((_, dropped)) => *dropped = dropped.saturating_add(data.len()),
                None => stream.recv.append_received(data, usize::MAX, &mut self.spares),
            }
        });
        if taken > 0 && mem::take(&mut stream.is_input_watched) {
            self.unread = stream.output_state.protocol.clone().map(Box::new);
        }

        stream.input = match next {
            Read::More | Read::Blocked => Input::Open,
            Read::Finished => Input::Finished,
            Read::Reset(code) => Input::Reset(code),
        };
        stream.is_cut_off |= matches!((stream.input, stream.output), (Input::Reset(_), Output::Stopped(_)));
        stream.stats.bytes_received = stream.stats.bytes_received.saturating_add(taken as u64);

        if taken > 0 {
            self.last_input = self.now;
        }
        if stream.released.is_some()
            && matches!(next, Read::Reset(code) if stream.purpose.is_rejected_by(code, stream.stats.bytes_sent))
        {
            stream.purpose = Purpose::Untracked;
            self.dropped.push(id, &mut stream.output_state, Outcome::Lost(UndeliveredCause::Broken));
        } else if let Read::Reset(code) = next {
            self.dropped.check_gossip(id, &mut stream.output_state, code, stream.stats.bytes_sent);
        }

        self.window.lagging = self.window.lagging.saturating_sub(stream.lag);
        let withheld = stream.window.withheld;
        let credit = self.window.update_stream(&mut stream.window, stream.stats.bytes_received, taken);
        if stream.window.withheld != withheld {
            self.quic.withhold(to_wire(id), stream.window.withheld);
        }
        stream.lag = if next == Read::More { credit } else { 0 };
        self.window.lagging = self.window.lagging.saturating_add(stream.lag);

        self.account.recount(occupied, stream.recv.capacity());
        if !self.is_over {
            let window = self.window.update(self.now, taken, self.quic.set_aside(), &mut self.account);
            if let Some(len) = window {
                self.quic.set_window(len);
            }
            self.may_transmit = true;
            if matches!(next, Read::Finished | Read::Reset(_)) {
                self.check_reset(id);
            }
        }
    }

    pub(crate) fn read(&mut self, id: StreamId, out: &mut [u8]) -> Result<usize, ReadError> {
        if out.is_empty() {
            return Ok(0);
        }
        Ok(self.take(id, |queue, spares| queue.read(out, spares))?.unwrap_or_default())
    }

    pub(crate) fn read_chunk(&mut self, id: StreamId, max: usize) -> Result<Option<Bytes>, ReadError> {
        self.take(id, |queue, spares| queue.take_chunk(max, spares).unwrap_or_default())
    }

    pub(crate) fn read_joined(&mut self, id: StreamId) -> Result<Option<Bytes>, ReadError> {
        self.take(id, |queue, spares| queue.take_joined(spares).unwrap_or_default())
    }

    pub(crate) fn peek(&mut self, id: StreamId) -> Result<&[u8], ReadError> {
        self.take(id, |_, _| {})?;
        Ok(self.streams.get(&id).map(|stream| stream.recv.front()).unwrap_or_default())
    }

    pub(crate) fn consume(&mut self, id: StreamId, len: usize) {
        if self.streams.get(&id).is_some_and(|stream| !stream.recv.is_empty()) {
            // With data in the queue, it cannot fail.
            let _ = self.take(id, |queue, spares| queue.consume(len, spares));
        }
    }

    /// Takes data out of the queue; `None` at the end of the stream. Without data, returns `Blocked` and arms the event.
    fn take<T>(
        &mut self,
        id: StreamId,
        take: impl FnOnce(&mut ChunkQueue, &mut SpareBlocks) -> T,
    ) -> Result<Option<T>, ReadError> {
        if self.streams.get(&id).is_some_and(|stream| stream.is_lagging() && stream.recv.is_empty()) {
            self.fill(id, if self.window.has_room(QUEUE_LEN, &self.account) { QUEUE_LEN } else { BLOCK_LEN });
        }
        let stream = held(&mut self.streams, id).filter(|stream| stream.stopped.is_none()).ok_or(ReadError::Unknown)?;
        match stream.input {
            _ if !stream.recv.is_empty() => {}
            Input::Finished => return Ok(None),
            Input::Reset(code) => return Err(ReadError::Reset(code)),
            Input::Open => {
                stream.read_armed = true;
                return Err(ReadError::Blocked);
            }
        }
        let occupied = stream.recv.capacity();
        let taken = take(&mut stream.recv, &mut self.spares);
        self.account.recount(occupied, stream.recv.capacity());
        if stream.is_reset() {
            self.check_reset(id);
        }
        Ok(Some(taken))
    }

    pub(crate) fn is_receiving(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| stream.input == Input::Open)
    }

    pub(crate) fn has_unread_data(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| !stream.recv.is_empty())
    }

    pub(crate) fn reset_code(&self, id: StreamId) -> Option<u32> {
        let stream = self.streams.get(&id)?;
        match stream.input {
            // A stop ends the input with this end's own code.
            Input::Reset(code) if stream.stopped.is_none_or(|(own, _)| own != code) => Some(code),
            _ => None,
        }
    }

    /// Whether an unread stream can wait for its reader: the peer has opened it, and has not reset it.
    ///
    /// In a deadlock, it cannot if its data holds credit of the connection.
    pub(crate) fn can_wait(&self, id: StreamId, is_deadlock: bool) -> bool {
        let Some(stream) = self.streams.get(&id) else { return false };
        let blocks_others = is_deadlock && stream.is_lagging();
        stream.is_inbound && !matches!(stream.input, Input::Reset(_)) && !blocks_others
    }

    /// Whether unread data has blocked the connection for [`MAX_STALL`].
    pub(crate) fn is_stalled(&self) -> bool {
        self.window.is_exhausted() && self.last_input.saturating_add(MAX_STALL) <= self.now
    }

    /// The streams whose reader has taken all input, and has asked for more.
    pub(crate) fn awaiting_input(&self) -> impl Iterator<Item = StreamId> {
        self.streams.iter().filter(|(_, stream)| stream.read_armed && stream.input == Input::Open).map(|(id, _)| *id)
    }

    /// Whether the peer may have been unable to send the first bytes of its stream in the last `period`.
    ///
    /// They can be queued after the data of other streams, or lack the connection's credit.
    pub(crate) fn may_be_delayed(&self, id: StreamId, period: Duration) -> bool {
        let Some(stream) = self.streams.get(&id).filter(|stream| stream.is_inbound) else { return false };
        let is_overtaken = stream.stats.bytes_received == 0 && self.now < self.last_input.saturating_add(period);
        is_overtaken || self.window.is_exhausted()
    }

    pub(crate) fn stop(&mut self, id: StreamId, code: u32) {
        if self.held(id).is_some() {
            self.discard_input(id, code);
        }
    }

    /// Drops received and future input.
    pub(super) fn discard_input(&mut self, id: StreamId, code: u32) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.stopped.get_or_insert((code, 0));
        self.account.recount(mem::take(&mut stream.recv).capacity(), 0);
        if stream.is_lagging() {
            self.fill(id, 0);
        }
        self.stop_if_due(id);
    }

    /// Tells the peer that its input is dropped, once it has all output. Earlier, it might give up the response.
    ///
    /// After a release alone, the peer can still finish in order, unless it sends too much.
    pub(super) fn stop_if_due(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if let Some((code, dropped)) = stream.stopped
            && stream.input == Input::Open
            && stream.is_output_over()
            && (stream.released.is_none() || code != 0 || dropped as u64 > stream.max_discarded)
        {
            self.quic.stop(to_wire(id), code);
            stream.input = Input::Reset(code);
            self.may_transmit = true;
        }
        self.forget_if_done(id);
    }
}
