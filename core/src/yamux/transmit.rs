//! Output: whole frames, packed into the caller's buffer.

use super::{
    Session, StreamId,
    frames::{Frames, take_opening_flags},
    header::{Flags, HEADER_LEN, Header},
    lifecycle::{place, queue_writable},
    scheduler::Popped,
    session::OwnGoAway,
    stream::{RecvHalf, SendHalf},
};
use crate::Instant;

/// Shortest buffer with which [`Session::poll_transmit`] always makes progress, in bytes.
pub const MIN_TRANSMIT_LEN: usize = HEADER_LEN + 1;

impl Session {
    /// Whether [`poll_transmit`](Self::poll_transmit) would produce bytes. Runs in constant time.
    pub fn wants_transmit(&self) -> bool {
        match self.own_go_away {
            OwnGoAway::Sent => false,
            OwnGoAway::Queued(_) => true,
            OwnGoAway::None => self.pinger.is_due() || self.has_frames(),
        }
    }

    /// Packs as many whole frames as fit into `out` and returns their length.
    ///
    /// Returns 0 if there is nothing to send or `out` is shorter than [`MIN_TRANSMIT_LEN`]. Control frames go first,
    /// then the data of writable streams, which take turns by their [`Priority`](super::Priority), and last the
    /// GoAway. A data frame is cut to fit, but not to a tiny one after other frames.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> usize {
        self.observe(now);
        if out.len() < MIN_TRANSMIT_LEN {
            return 0;
        }
        let mut frames = Frames::new(out);
        self.fill(&mut frames);
        self.stats.frames_sent = self.stats.frames_sent.saturating_add(frames.count);
        frames.used
    }

    /// Whether all of a write of `len` bytes would be framed next, with nothing before or after it.
    pub(crate) fn would_frame_alone(&self, id: StreamId, len: usize) -> bool {
        let is_quiet = self.own_go_away == OwnGoAway::None && !self.may_frame_control() && self.ready.is_empty();
        let fits = len <= self.config.send_quota && len < self.flight_room();
        is_quiet && fits && self.streams.get(&id).is_some_and(|stream| stream.can_send(len))
    }

    /// Frames the front of `data` as if it had been written, and returns the number of bytes of `out` used.
    ///
    /// Only for data that [would be framed alone](Self::would_frame_alone).
    pub(crate) fn frame_write(&mut self, id: StreamId, data: &mut &[u8], out: &mut [u8]) -> usize {
        let Some(stream) = self.streams.get_mut(&id) else { return 0 };
        let mut frames = Frames::new(out);
        loop {
            let rest = *data;
            let body = frames.fill_body(id, stream, rest.len().min(self.config.max_frame_body), |_, out| {
                if let Some((front, back)) = rest.split_at_checked(out.len()) {
                    out.copy_from_slice(front);
                    *data = back;
                }
            });
            if body == 0 {
                break;
            }
            stream.confirming_ping = self.pinger.upcoming();
            self.stats.bytes_sent = self.stats.bytes_sent.saturating_add(body.into());
            self.flood.progress();
        }
        self.stats.frames_sent = self.stats.frames_sent.saturating_add(frames.count);
        frames.used
    }

    fn has_frames(&self) -> bool {
        let has_data = !self.ready.is_empty() && (!self.is_flight_full() || self.ready.has_sparse());
        has_data || self.is_sign_of_life_due || !(self.owed.is_empty() && self.control.is_empty())
    }

    /// Whether frames other than stream data may be due.
    pub(super) fn may_frame_control(&self) -> bool {
        self.pinger.can_piggyback() || self.is_sign_of_life_due || !(self.owed.is_empty() && self.control.is_empty())
    }

    fn fill(&mut self, frames: &mut Frames<'_>) {
        if self.own_go_away == OwnGoAway::Sent {
            return;
        }
        if self.failed.is_none() {
            // Framing a FIN can make a reset due, so repeat until nothing is left.
            while self.pinger.is_due() || self.has_frames() {
                if (self.may_frame_control() && !self.fill_control(frames)) || !self.fill_data(frames) {
                    return;
                }
            }
        }
        if let OwnGoAway::Queued(code) = self.own_go_away
            && frames.push(Header::go_away(code))
        {
            self.own_go_away = OwnGoAway::Sent;
        }
    }

    /// Frames control data. This function and those below return false when `out` is full. The ones that small
    /// messages do not need are kept out of line.
    #[inline(never)]
    fn fill_control(&mut self, frames: &mut Frames<'_>) -> bool {
        self.fill_session_control(frames) && self.fill_stream_control(frames)
    }

    fn fill_session_control(&mut self, frames: &mut Frames<'_>) -> bool {
        while let Some(value) = self.owed.next_pong() {
            if !frames.push(Header::pong(value)) {
                return false;
            }
            self.owed.pop_pong();
        }
        if self.pinger.can_piggyback() {
            if !frames.has_room() {
                return false;
            }
            frames.push(Header::ping(self.pinger.sent(self.now, self.config.keep_alive, self.traffic())));
        }
        if self.is_sign_of_life_due && !frames.push(Header::window_update(StreamId::LAST, Flags::NONE, 0)) {
            return false;
        }
        self.is_sign_of_life_due = false;
        while let Some((id, code)) = self.owed.next_reset() {
            if !frames.push(Header::reset(id, code)) {
                return false;
            }
            self.owed.pop_reset();
        }
        true
    }

    fn fill_stream_control(&mut self, frames: &mut Frames<'_>) -> bool {
        loop {
            let (id, stream) = match self.control.pop(&mut self.streams) {
                Popped::Nothing => return true,
                Popped::Stale => continue,
                Popped::Stream(id, stream) => (id, stream),
            };
            // An ACK alone is sent as a flag of the data frame that follows in this call.
            if !stream.has_control() || (!stream.update_due && stream.has_sendable_data()) {
                continue;
            }
            if !frames.has_room() {
                self.control.put_back(id, stream);
                return false;
            }
            let flags = take_opening_flags(&mut stream.opening);
            let delta = if core::mem::take(&mut stream.update_due) { self.grant(id) } else { 0 };
            frames.push(Header::window_update(id, flags, delta));
        }
    }

    /// Returns the credit for the window update that is framed now.
    ///
    /// If the application read the last half of the window in less than two round trips, the window may be what limits
    /// the stream: it is doubled, as far as the limits allow. Until a keep-alive ping was answered, the round-trip
    /// time is unknown and windows keep their size. A window never shrinks, because credit cannot be taken back.
    fn grant(&mut self, id: StreamId) -> u32 {
        let rtt = self.pinger.rtt().unwrap_or_default();
        let Some(stream) = self.streams.get_mut(&id) else { return 0 };
        let window = &mut stream.recv_window;
        let is_fast = window.measure_pace(self.now).is_some_and(|took| took < rtt.saturating_mul(2));
        let extra = window.target().min(self.config.max_window.saturating_sub(window.target()));
        let limit = self.config.max_tuned_extra();
        if is_fast && !stream.stopped && usize::try_from(extra).is_ok_and(|extra| self.account.borrow(extra, limit)) {
            window.grow(extra);
        }
        window.grant()
    }

    fn fill_data(&mut self, frames: &mut Frames<'_>) -> bool {
        loop {
            let room = self.flight_room();
            // Sparse streams do not wait for a pong. Their own budget bounds them.
            if room == 0 && !self.ready.has_sparse() {
                return self.fill_probe(frames);
            }

            let (id, stream) = match self.ready.pop(&mut self.streams) {
                Popped::Nothing => return true,
                Popped::Stale => continue,
                Popped::Stream(id, stream) => (id, stream),
            };
            let framed = if stream.has_sendable_data() {
                // A stream that is alone does not take turns.
                let turn = if self.ready.is_empty() { usize::MAX } else { stream.turn_room() };
                let allowed = if room == 0 { stream.turn_room() } else { turn.min(room) };
                let max = stream.send.len().min(allowed).min(self.config.max_frame_body);
                let occupied = stream.send_memory();
                let body = frames.fill_body(id, stream, max, |queue, out| _ = queue.read(out, &mut self.spares));
                if stream.send.is_empty() {
                    stream.pinned.release();
                }
                self.account.recount_unsent(occupied, stream.send_memory());
                if body > 0 {
                    stream.confirming_ping = self.pinger.upcoming();
                    self.stats.bytes_sent = self.stats.bytes_sent.saturating_add(body.into());
                    self.flood.progress();
                    // The FIN does not wait for another turn. If it does not fit, it stays due.
                    frames.fill_fin(id, stream);
                    queue_writable(id, stream, &mut self.events, self.account.send_low_mark(self.config.send_quota));
                    // Back into the ring if there is more data. The ACK may have left with this frame.
                    place(id, stream, &mut self.control, &mut self.ready, &mut self.account);
                }
                body > 0
            } else {
                frames.fill_fin(id, stream)
            };
            if !framed {
                self.ready.insert(id, stream);
                return false;
            }
            if stream.wants_ping && !stream.is_unflushed() {
                stream.wants_ping = false;
                self.pinger.force();
            }
            if stream.send_half != SendHalf::Open {
                stream.ping_after_fin = self.pinger.upcoming();
                self.end_if_flushed(id);
            }
        }
    }

    #[inline(never)]
    fn fill_probe(&mut self, frames: &mut Frames<'_>) -> bool {
        if !frames.has_room() {
            return false;
        }
        if let Some(value) = self.next_probe() {
            frames.push(Header::ping(value));
        }
        true
    }

    /// Ends a stream once everything but its reset is framed, if the application has stopped or released it.
    ///
    /// It is reset if that is due, or forgotten if the remote has finished, too.
    #[inline(never)]
    fn end_if_flushed(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get(&id) else { return };
        match (stream.send_half, stream.reset_after_fin, stream.recv_half) {
            (SendHalf::Finished, Some(code), RecvHalf::Open) => self.abort(id, code),
            (SendHalf::Aborting, Some(code), _) if stream.send.is_empty() => self.abort(id, code),
            (SendHalf::Finished, _, RecvHalf::Finished) if stream.released => self.forget(id),
            _ => {}
        }
    }
}
