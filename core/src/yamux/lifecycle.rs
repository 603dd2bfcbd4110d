//! Opening and ending streams from our side, and the events for the application.

use alloc::{boxed::Box, vec::Vec};

use super::{
    OpenError, Outcome, Priority, Purpose, Session, StreamId,
    flow::{ReceiveWindow, SendWindow},
    lingering::MAX_DISCARDED,
    memory::Account,
    scheduler::{Popped, Ready, Ring, Streams},
    session::OwnGoAway,
    stream::{Opening, RecvHalf, SendHalf, Stream},
};
use crate::{connection::codes, node::UndeliveredCause};

impl Session {
    /// Opens a stream. Nothing is sent before the first write or [`finish`](Self::finish): the SYN is a flag of the
    /// first frame.
    pub fn open(&mut self) -> Result<StreamId, OpenError> {
        let id = match self.can_open() {
            Ok(id) => id,
            Err(error) => {
                if error == OpenError::Blocked {
                    self.open_armed = true;
                    self.pending.open_unblocked = false;
                }
                return Err(error);
            }
        };
        self.next_id = id.get().checked_add(2).and_then(StreamId::new);
        self.streams.insert(id, self.new_stream(Opening::Unsent));
        self.unacknowledged = self.unacknowledged.saturating_add(1);
        self.stats.streams_opened = self.stats.streams_opened.saturating_add(1);
        Ok(id)
    }

    /// Returns the next stream that the remote opened, in order of arrival, and acknowledges it.
    ///
    /// After `None`, [`Event::Incoming`](super::Event::Incoming) follows once when there is one.
    pub fn accept(&mut self) -> Option<StreamId> {
        let id = loop {
            match self.accept_queue.pop(&mut self.streams) {
                Popped::Nothing => {
                    self.incoming_armed = true;
                    self.pending.incoming = false;
                    return None;
                }
                Popped::Stale => {}
                Popped::Stream(id, stream) => {
                    stream.opening = Opening::AckDue;
                    break id;
                }
            }
        };
        self.notify_readable(id);
        self.refresh(id);
        Some(id)
    }

    /// Resets all further inbound streams with `code`. Those that already wait for [`accept`](Self::accept) stay.
    pub fn refuse_inbound(&mut self, code: u32) {
        self.refusing = Some(code);
    }

    /// Queues the GoAway. Later calls do nothing.
    ///
    /// It is framed once nothing else can be framed, and nothing is framed after it. Data without credit does not
    /// delay it. Peers drop all streams when they receive it: if the streams matter, wait for
    /// [`is_flushed`](Self::is_flushed) first.
    pub fn go_away(&mut self, code: u32) {
        if self.own_go_away == OwnGoAway::None {
            self.own_go_away = OwnGoAway::Queued(code);
        }
    }

    /// Sends a keep-alive ping that waits for other frames without further delay.
    pub(crate) fn ping_now(&mut self) {
        self.pinger.ping_now();
    }

    /// Sends a ping now unless one is in flight, so that a live remote is heard from within a round trip. Returns
    /// false if keep-alive is off.
    pub(crate) fn probe(&mut self) -> bool {
        self.pinger.probe()
    }

    /// Stops all output after the transport has closed, and drops what is queued for it. Received data stays readable
    /// until its stream is released, which frees it at once.
    pub(crate) fn end(&mut self) {
        self.own_go_away = OwnGoAway::Sent;
        self.owed.clear();
        let released = self.streams.iter().filter(|(_, stream)| stream.released);
        let released: Vec<StreamId> = released.map(|(id, _)| *id).collect();
        for id in released {
            self.forget(id);
        }
        for stream in self.streams.values_mut() {
            stream.drop_unsent(&mut self.spares, &mut self.account);
        }
        self.spares.drop_all();
    }

    /// Aborts both halves with `code` and forgets the stream.
    ///
    /// Unsent and unread data is dropped, and so is data that the remote still sends. [Corked](Self::cork) data is
    /// sent first if there is credit for all of it. Does nothing if the stream does not exist.
    pub fn reset(&mut self, id: StreamId, code: u32) {
        let can_flush = self.can_flush();
        let Some(stream) = self.held_stream(id) else { return };
        // A reset does not wait for credit, or a remote that grants none could hold on to the stream.
        if core::mem::take(&mut stream.corked) && stream.can_send_all() && can_flush {
            self.stop(id, code);
            self.let_go(id, SendHalf::Aborting);
            // The code of a reset replaces that of an earlier `stop`.
            if let Some(stream) = self.streams.get_mut(&id) {
                stream.reset_after_fin = Some(code);
            }
        } else {
            self.abort(id, code);
        }
    }

    /// Like [`reset`](Self::reset), but also for streams that the application does not hold.
    pub(super) fn abort(&mut self, id: StreamId, code: u32) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let remote_knows = stream.opening != Opening::Unsent;
        if stream.released && stream.has_tracked_queue() {
            self.dropped.push(id, &mut stream.output_state, Outcome::Lost(UndeliveredCause::NotTaken));
        }
        if remote_knows && !stream.is_closed() && !stream.is_reset() {
            self.owe_reset(id, code);
        }
        self.forget(id);
    }

    /// Stops reading: from now on, reads fail with `Unknown`.
    ///
    /// While our half is open, input is dropped and its credit returned, so that the remote does not stall. Once our
    /// half is finished, now or later, the stream is reset with `code`, after the FIN, and forgotten.
    pub fn stop(&mut self, id: StreamId, code: u32) {
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_held()) else { return };
        if stream.send_half == SendHalf::Finished && stream.recv_half == RecvHalf::Open {
            return self.abort(id, code);
        }
        stream.reset_after_fin.get_or_insert(code);
        self.discard_received(id);
        self.refresh(id);
    }

    /// Drops received and future data, and returns its credit.
    fn discard_received(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.stopped = true;
        stream.readable = false;
        let occupied = stream.recv.capacity();
        stream.drop_received(&mut self.spares);
        self.account.recount(occupied, stream.recv.capacity());
    }

    /// Gives up the application's hold on a stream.
    ///
    /// An [unfinished](Self::finish) stream is reset with code 0. For a finished one, queued data and the FIN are
    /// still sent, and input is discarded until the remote finishes, too: after a reset, some peers would drop data
    /// that they have not read yet. The stream stays live until then. It is reset if it makes no progress for
    /// [`linger_timeout`](super::Config::linger_timeout) after the remote has received everything, or once more than
    /// [`MAX_DISCARDED`] bytes were discarded.
    pub fn release(&mut self, id: StreamId) {
        self.release_with_limit(id, MAX_DISCARDED);
    }

    /// Works like [`release`](Self::release), and discards at most `max_discarded` bytes.
    pub(crate) fn release_with_limit(&mut self, id: StreamId, max_discarded: u64) {
        let can_flush = self.can_flush();
        let due = self.now.saturating_add(self.config.linger_timeout);
        let Some(stream) = self.held_stream(id) else { return };
        let is_finished = matches!(stream.send_half, SendHalf::Finishing | SendHalf::Finished);
        if !is_finished || stream.is_closed() || !can_flush {
            return self.reset(id, 0);
        }

        let send_half = stream.send_half;
        let stats = stream.stats;
        let max_received = stats.bytes_received.saturating_add(max_discarded);
        self.discard_received(id);
        self.lingering.insert(id, due, stats.frames_sent, max_received);
        self.let_go(id, send_half);
    }

    /// Makes the first input that the stream discards set `unread`.
    pub(crate) fn watch_input(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.is_input_watched = true;
        }
    }

    /// Resets lingering streams that make no progress.
    pub(super) fn end_lingering(&mut self) {
        let timeout = self.config.linger_timeout;
        let activity = self.activity();
        let is_closing = self.refusing.is_some();
        for id in self.lingering.take_stuck(self.now, timeout, &mut self.pinger, activity, &self.streams, is_closing) {
            self.abort(id, 0);
        }
    }

    /// Whether frames can still be sent.
    fn can_flush(&self) -> bool {
        self.failed.is_none() && self.own_go_away != OwnGoAway::Sent
    }

    /// Marks the stream as released; it lives until its queued data is framed.
    fn let_go(&mut self, id: StreamId, send_half: SendHalf) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.send_half = send_half;
        stream.released = true;
        stream.readable = false;
        stream.writable = false;
        self.refresh(id);
    }

    /// Changes the stream's share of the outgoing bandwidth; see [`Priority`]. Does not affect the order in which the
    /// remote sends. Does nothing if the stream does not exist.
    pub fn set_priority(&mut self, id: StreamId, priority: Priority) {
        if let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_held()) {
            self.ready.set_priority(stream, priority);
        }
    }

    /// Applies [`held`] to this session's streams.
    pub(super) fn held_stream(&mut self, id: StreamId) -> Option<&mut Stream> {
        held(&mut self.streams, id)
    }

    pub(super) fn new_stream(&self, opening: Opening) -> Box<Stream> {
        let recv_window = ReceiveWindow::new(self.now, self.spares.is_small());
        Box::new(Stream::new(opening, SendWindow::new(self.initial_credit), recv_window))
    }

    fn can_open(&self) -> Result<StreamId, OpenError> {
        if self.failed.is_some() || self.own_go_away != OwnGoAway::None {
            return Err(OpenError::Closing);
        }
        if self.remote_go_away().is_some() {
            return Err(OpenError::GoneAway);
        }
        let id = self.next_id.ok_or(OpenError::IdsExhausted)?;
        let full = self.has_max_streams() || self.unacknowledged as usize >= self.config.ack_backlog;
        if full { Err(OpenError::Blocked) } else { Ok(id) }
    }

    /// Emits the event for a blocked `open` once it would no longer return `Blocked`.
    pub(super) fn unblock_open(&mut self) {
        if self.open_armed && self.can_open() != Err(OpenError::Blocked) {
            self.open_armed = false;
            self.pending.open_unblocked = true;
        }
    }

    /// Notes that the remote has answered our SYN. Any frame counts as an answer.
    pub(super) fn acknowledge(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if stream.opening == Opening::SynSent {
            stream.opening = Opening::Established;
            self.unacknowledged = self.unacknowledged.saturating_sub(1);
            self.unblock_open();
        }
    }

    pub(super) fn owe_reset(&mut self, id: StreamId, code: u32) {
        if self.can_flush() {
            self.owed.push_reset(id, code);
            // nim-libp2p takes the code for credit before it sees the reset, and sends the data that it had queued.
            // Only Septa gets receipts.
            if !codes::stream::is_receipt(code) {
                self.closed_stream_credit = self.closed_stream_credit.saturating_add(code.into());
            }
        }
    }

    /// Removes the stream and every reference to it. Adds the data that the remote can still send for it to the
    /// allowance for unknown streams.
    pub(super) fn forget(&mut self, id: StreamId) {
        let Some(mut stream) = self.streams.remove(&id) else { return };
        self.lingering.remove(id);
        if stream.purpose != Purpose::Untracked && stream.send_half == SendHalf::Finished {
            self.remember_unconfirmed(&mut stream);
        }
        if !stream.has_place {
            self.without_place = self.without_place.saturating_sub(1);
        }
        if stream.is_unacknowledged() {
            self.unacknowledged = self.unacknowledged.saturating_sub(1);
        }
        if stream.opening != Opening::Unsent && stream.recv_half == RecvHalf::Open {
            self.closed_stream_credit = self.closed_stream_credit.saturating_add(stream.recv_window.credit().into());
        }
        self.account.give_back(stream.recv_window.extra());
        self.account.recount(stream.recv.capacity(), 0);
        stream.recv.clear(&mut self.spares);
        stream.drop_unsent(&mut self.spares, &mut self.account);
        for ring in [&mut self.accept_queue, &mut self.events, &mut self.control] {
            ring.withdraw(&mut stream);
            ring.compact(&mut self.streams);
        }
        self.ready.withdraw(&mut stream);
        self.ready.compact(&mut self.streams);
        if self.streams.is_empty() {
            self.spares.drop_smallest();
        }
        self.unblock_open();
    }

    /// Applies [`place`] to the stream `id`.
    pub(super) fn refresh(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            place(id, stream, &mut self.control, &mut self.ready, &mut self.account);
        }
    }

    /// Applies [`queue_readable`] to the stream `id`.
    pub(super) fn notify_readable(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            queue_readable(id, stream, &mut self.events);
        }
    }

    /// Applies [`queue_writable`] to the stream `id`.
    pub(super) fn notify_writable(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            queue_writable(id, stream, &mut self.events, self.account.send_low_mark(self.config.send_quota));
        }
    }
}

/// Returns a stream that was opened or accepted and not released. For the application no other streams exist, whatever
/// ids it passes.
pub(super) fn held(streams: &mut Streams, id: StreamId) -> Option<&mut Stream> {
    streams.get_mut(&id).map(|stream| &mut **stream).filter(|stream| stream.is_held())
}

/// Puts the stream into the transmit rings that match its state and removes it from the others. Gives back the memory
/// that its window has borrowed once that has no more use.
pub(super) fn place(id: StreamId, stream: &mut Stream, control: &mut Ring, ready: &mut Ready, account: &mut Account) {
    if stream.is_drained() {
        account.give_back(stream.recv_window.give_up_extra());
    }
    if stream.has_control() {
        control.insert(id, stream);
    } else {
        control.withdraw(stream);
    }
    if stream.is_ready() {
        ready.insert(id, stream);
    } else {
        ready.withdraw(stream);
    }
}

/// Emits an event if the application waits to read and the stream has become readable.
pub(super) fn queue_readable(id: StreamId, stream: &mut Stream, events: &mut Ring) {
    let known = stream.opening != Opening::Unaccepted && !stream.stopped;
    if known && stream.is_readable() && core::mem::take(&mut stream.read_armed) {
        stream.readable = true;
        events.insert(id, stream);
    }
}

/// Emits an event if the application waits to write and now can, or never will be able to.
pub(super) fn queue_writable(id: StreamId, stream: &mut Stream, events: &mut Ring, low_mark: usize) {
    let changed = stream.is_reset() || stream.send.len() <= low_mark;
    if changed && !stream.released && core::mem::take(&mut stream.write_armed) {
        stream.writable = true;
        stream.was_woken = true;
        events.insert(id, stream);
    }
}
