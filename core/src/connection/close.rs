//! Closing a connection: draining, GoAway, lingering, closed.

use alloc::{boxed::Box, vec::Vec};
use core::{mem, time::Duration};

use super::{
    CloseReason, Connection, DenyReason, Event, MAX_DRAIN_TIMEOUT, ProtocolError, Timer, codes,
    phase::{Muxer, Phase},
    records::Records,
    streams::{RETIRE_CHECKS, Retiring},
};
use crate::{
    Instant, Role,
    node::UndeliveredCause,
    time::TimerTable,
    yamux::{self, Receipt},
};

/// How soon after [`Event::Open`] an unexplained end counts as a denial by the listener. Listeners decide at once, and
/// no peer is known to close an idle connection within less than 5 s.
pub const DENIAL_WINDOW: Duration = Duration::from_secs(3);

/// Shortest time that a [retiring](Connection::retire) connection stays open.
const RETIRE_GRACE: Duration = Duration::from_secs(1);

/// The codes of a close that does not wait for a slow peer. Stops a banned or evicted peer from keeping its connection.
const URGENT_CODES: [u32; 6] = [
    codes::connection::PROTOCOL_ERROR,
    codes::connection::PROTOCOL_VIOLATION,
    codes::connection::RESOURCE_LIMIT,
    codes::connection::RATE_LIMITED,
    codes::connection::SUPPLANTED,
    codes::connection::GATED,
];

impl Connection {
    /// Closes the connection gracefully, with `code` in the GoAway (see [`codes::connection`]).
    ///
    /// New streams are refused, then written data and ends of streams are sent. The GoAway follows once the peer has
    /// confirmed the application's data. That wait ends after 60 s without progress, and after 30 minutes. Then the
    /// transport is half-closed, and input is discarded until the peer closes, too, for at most the drain timeout.
    ///
    /// Other implementations can drop the data that their application has not read. Where that is a risk, such a peer gets
    /// 10 s more to end each finished stream, and the loss is reported if it does not. While it has not ended one, its
    /// GoAway has code 0 unless `code` blames the peer, because js-libp2p drops unread data after any other.
    ///
    /// With a code that blames the peer, reports a limit or names a better connection, the first wait also ends at the
    /// drain timeout. A second call changes nothing, except that such a code shortens the wait.
    ///
    /// Until the GoAway is sent, streams can still be accepted, read and finished. Writes are taken for at most the
    /// drain timeout, and then block until the connection has ended. Unfinished streams are cut off after their data.
    ///
    /// A connection that is not open yet closes at once. An unfinished application handshake is given up, and its
    /// queued messages are lost.
    pub fn close(&mut self, now: Instant, code: u32) {
        self.advance(now);
        match self.phase {
            Phase::Open(_) => {
                self.drain(code);
                if URGENT_CODES.contains(&code)
                    && let Some(streams) = self.any_streams()
                {
                    streams.drain = None;
                }
            }
            Phase::Negotiating(_) | Phase::Handshaking(_) | Phase::QuicHandshake(_) | Phase::Secured(_) => {
                self.send_go_away(code, CloseReason::Local);
            }
            Phase::Lingering(_) | Phase::Closed(_) => {}
        }
    }

    /// Closes the connection for a shutdown, which waits for outstanding data until `deadline` even if the peer pauses.
    ///
    /// The deadline also applies to a close that has already begun.
    #[doc(hidden)]
    pub fn close_by(&mut self, now: Instant, deadline: Instant) {
        self.close(now, codes::connection::SHUTDOWN);
        if let Phase::Open(streams) = &mut self.phase
            && let Some(drain) = &mut streams.drain
        {
            drain.deadline = Some(deadline);
        }
    }

    /// Closes the connection gracefully once its streams have ended, because another connection replaces it.
    ///
    /// From now on [`open`](Self::open) fails. Open streams and unanswered requests continue. The connection closes
    /// when no stream is left, or when none has carried data for a time that follows from
    /// [`retire_timeout`](super::Config::retire_timeout). It stays open for at least a second, to serve streams that
    /// the peer opens before it can know. A connection that is not ready yet closes at once.
    pub fn retire(&mut self, now: Instant, code: u32) {
        self.advance(now);
        let is_ready = self.is_ready();
        match &mut self.phase {
            Phase::Open(streams) if is_ready => {
                if streams.retiring.is_none() {
                    streams.retiring = Some(Box::new(Retiring::new(code, self.now)));
                    streams.wake_open(&mut self.events);
                    self.timers.set(Timer::Retire, self.now.saturating_add(RETIRE_GRACE));
                }
            }
            _ => self.close(now, code),
        }
    }

    /// Cancels a retirement, so that this end can open streams again. A close that has begun continues.
    pub(super) fn reinstate(&mut self) {
        if let Phase::Open(streams) = &mut self.phase {
            streams.retiring = None;
            self.timers.stop(Timer::Retire);
            self.events.push(Event::OpenUnblocked);
        }
    }

    /// Checks whether the streams of a retiring connection still carry data, and drains it if they do not.
    pub(super) fn retire_timed_out(&mut self) {
        let Phase::Open(streams) = &mut self.phase else { return };
        let moved = streams.moved();
        let max_checks = streams.check_work(self.records.is_inside_record());
        let Some(retiring) = &mut streams.retiring else { return };
        if retiring.is_silent(moved, max_checks) {
            let code = retiring.code;
            return self.drain(code);
        }
        retiring.is_due = true;
        let pause = self.config.retire_timeout.checked_div(RETIRE_CHECKS).unwrap_or_default();
        // A timeout of a few nanoseconds would leave no pause at all.
        self.timers.set(Timer::Retire, self.now.saturating_add(pause.max(Duration::from_nanos(1))));
    }

    /// Closes a retiring connection once all its streams have ended.
    pub(super) fn drain_if_retired(&mut self) {
        if let Phase::Open(streams) = &self.phase
            && let Some(&Retiring { code, .. }) = streams.retiring.as_deref().filter(|_| streams.is_retired())
        {
            self.drain(code);
        }
    }

    /// Starts to drain an open connection, unless it is draining already.
    pub(super) fn drain(&mut self, code: u32) {
        let is_ready = self.is_ready();
        let Phase::Open(streams) = &mut self.phase else { return };
        if streams.draining.is_none() {
            streams.session.refuse_inbound(codes::stream::SHUTDOWN);
            // A GoAway as the only frame, soon after the start, would tell the dialer that it was denied.
            if let Some(session) = streams.session.yamux_mut() {
                session.ping_now();
            }
            streams.answer_all();
            streams.draining = Some(code);
            if is_ready {
                streams.allow_long_drain(self.now);
            }

            streams.announce_close(&mut self.events);
            streams.wake_open(&mut self.events);
            self.timers.stop(Timer::Handshake);
            self.timers.stop(Timer::Retire);
            self.timers.set(Timer::Drain, self.now.saturating_add(self.config.drain_timeout));

            let now = self.now;
            if let Some(session) = self.quic() {
                session.begin_drain(now);
            }
        }
    }

    /// Turns an authenticated peer away before it can open a stream. Does nothing once the peer is admitted and the
    /// connection open. The peer receives the code of the reason if Yamux is already negotiated.
    pub fn deny(&mut self, now: Instant, reason: DenyReason) {
        self.advance(now);
        if let Phase::Secured(_) = self.phase {
            self.send_go_away(reason.go_away_code(), CloseReason::Denied(reason));
        }
    }

    /// Handles the end of the transport's input. Do not read from the transport afterwards.
    ///
    /// This closes the connection, unless plaintext of the peer waits for admission: then
    /// [`recv_room`](Self::recv_room) is 0 until [`admit`](Self::admit) or [`deny`](Self::deny).
    pub fn handle_recv_eof(&mut self, now: Instant) {
        self.advance(now);
        if let Phase::Secured(upgrade) = &mut self.phase
            && !upgrade.admitted
            && !upgrade.pending.is_empty()
        {
            upgrade.ended = true;
            return;
        }
        let reason = self.reason_of_end();
        if let Phase::Lingering(_) = self.phase { self.closed(reason) } else { self.end_after_reply(reason) }
    }

    /// Handles a failure of the transport with an unknown cause. The connection is closed. If more is known,
    /// [`handle_reset`](Self::handle_reset) and [`handle_failure`](Self::handle_failure) give a better reason.
    pub fn handle_io_error(&mut self, now: Instant) {
        self.advance(now);
        self.closed(if self.was_denied(0) { CloseReason::DeniedByRemote } else { CloseReason::Io });
    }

    /// Reports that the transport takes no bytes now. Starts the write-stall timer, unless it is running.
    pub fn handle_transmit_blocked(&mut self, now: Instant) {
        self.advance(now);
        if self.timers.get(Timer::WriteStall).is_none() && !self.is_closed() {
            self.blocked_at = Some(self.now);
            self.timers.set(Timer::WriteStall, self.now.saturating_add(self.config.write_stall_timeout));
        }
    }

    /// Reports that the transport took bytes again. Stops the write-stall timer.
    pub fn handle_transmitted(&mut self, now: Instant) {
        self.advance(now);
        if self.timers.get(Timer::WriteStall).is_some()
            && let Phase::Open(streams) = &mut self.phase
            && let Some(session) = streams.session.yamux_mut()
        {
            session.handle_unblocked(self.now, self.blocked_at.unwrap_or(self.now));
            self.watch_unblocked();
        }
        self.blocked_at = self.last_blocked();
        self.timers.stop(Timer::WriteStall);
    }

    /// When the transport last refused bytes; `None` if it never did.
    pub(super) fn last_blocked(&self) -> Option<Instant> {
        if self.timers.get(Timer::WriteStall).is_some() { Some(self.now) } else { self.blocked_at }
    }

    /// Whether the driver should half-close the transport, once it has written everything handed out so far. It should
    /// go on reading until [`is_closed`](Self::is_closed).
    #[must_use]
    pub fn wants_shutdown(&self) -> bool {
        matches!(self.phase, Phase::Lingering(_))
            && !self.wants_transmit()
            && self.websocket.as_ref().is_none_or(|framing| framing.is_finished())
    }

    /// Whether the connection is closed and the transport can be dropped.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.phase, Phase::Closed(_))
    }

    /// Handles the peer's GoAway. Other implementations drop every stream when they send one, so sending the rest of
    /// our data would be pointless.
    pub(super) fn remote_go_away(&mut self, code: u32) {
        let reason = CloseReason::Remote { code };
        let is_denial = code != codes::connection::SHUTDOWN && reason.limit().is_none() && self.was_denied(1);
        self.linger(if is_denial { CloseReason::DeniedByRemote } else { reason });
    }

    /// Ends the connection because the peer broke a rule after the handshake.
    ///
    /// Input from before the violation is processed first, even if it came in the same piece: the way the transport
    /// cuts its input must not change what the application sees.
    pub(super) fn abort(&mut self, error: ProtocolError) {
        self.after_input();
        self.broke(error);
    }

    pub(super) fn broke(&mut self, error: ProtocolError) {
        if matches!(self.phase, Phase::Secured(_) | Phase::Open(_)) {
            self.send_go_away(codes::connection::PROTOCOL_ERROR, CloseReason::Protocol(error));
        }
    }

    pub(super) fn drain_timed_out(&mut self) {
        if let Phase::Open(streams) = &mut self.phase {
            streams.blocks_writes = true;
            if let Some(limit) = streams.drain_limit(self.now).filter(|limit| self.now < *limit) {
                return self.timers.set(Timer::Drain, self.now.saturating_add(self.config.drain_timeout).min(limit));
            }
        }
        // Over TCP, the kernel goes on sending after the close. Over QUIC, nothing would.
        let last = self.quic().and_then(|session| session.draining_since());
        if let Some(last) = last.map(|since| since.saturating_add(MAX_DRAIN_TIMEOUT)).filter(|last| self.now < *last) {
            return self.timers.set(Timer::Drain, self.now.saturating_add(self.config.drain_timeout).min(last));
        }
        if let Phase::Open(streams) = &self.phase {
            // Without a code, our Reject was not sent in time.
            let code = streams.draining.unwrap_or(codes::connection::GATED);
            let is_sent = streams.is_delivered() && !streams.endangers_reader();
            self.send_go_away(code, if is_sent { CloseReason::Local } else { CloseReason::DrainTimeout });
        }
    }

    /// Sends a GoAway and lingers if Yamux is negotiated and the peer has not closed; closes at once otherwise.
    pub(super) fn send_go_away(&mut self, code: u32, reason: CloseReason) {
        if self.quic().is_some() {
            self.close_quic(Some(code));
            return self.linger(reason);
        }
        let speaks_yamux = match &self.phase {
            Phase::Open(_) => true,
            Phase::Secured(upgrade) => !matches!(upgrade.muxer, Muxer::Negotiating(_)) && !upgrade.ended,
            _ => false,
        };
        if speaks_yamux && !self.is_holding_back() {
            for receipt in self.receipts() {
                self.sealed_output.extend_from_slice(receipt.frames().as_flattened());
            }
            let mut code = code;
            if let Phase::Open(streams) = &self.phase
                && streams.draining.is_some()
            {
                for id in streams.cut_streams() {
                    self.sealed_output.extend_from_slice(&yamux::reset_frame(id));
                }
                code = streams.go_away_code(code);
            }

            let frame = yamux::go_away_frame(code, self.is_septa() && self.has_answered_all());
            self.sealed_output.extend_from_slice(&frame);
            self.linger(reason);
        } else {
            self.closed(reason);
        }
    }

    pub(super) fn receipts(&mut self) -> Vec<Receipt> {
        match &mut self.phase {
            Phase::Open(streams) => streams.receipts(),
            _ => Vec::new(),
        }
    }

    /// Whether each inbound stream that the application can have seen was answered or reset before a GoAway sent now.
    fn has_answered_all(&self) -> bool {
        match &self.phase {
            Phase::Open(streams) => streams.draining.is_some() && streams.session.is_flushed(),
            _ => true,
        }
    }

    /// Whether the peer has shown in the handshake that it runs Septa.
    pub(crate) fn is_septa(&self) -> bool {
        self.secured.as_ref().is_some_and(|secured| secured.is_septa)
    }

    /// Records why the connection ends. Only the first reason counts.
    pub(super) fn record_reason(&mut self, reason: CloseReason) {
        if self.reason.is_none() {
            self.reason = Some(Box::new(self.with_likely_cause(reason)));
        }
    }

    /// Decides what has become of the application's data on an open connection that ends now.
    fn end_outputs(&mut self, reason: &CloseReason) {
        let Phase::Open(streams) = &mut self.phase else { return };
        let deadline = streams.drain.as_ref().and_then(|drain| drain.deadline);
        let cause = match reason {
            _ if deadline.is_some_and(|deadline| deadline <= self.now) => UndeliveredCause::Stopped,
            CloseReason::DrainTimeout | CloseReason::WriteStall => UndeliveredCause::NotTaken,
            _ => UndeliveredCause::Broken,
        };
        streams.end_outputs(reason, cause);
    }

    pub(super) fn linger(&mut self, reason: CloseReason) {
        self.end_outputs(&reason);
        self.record_reason(reason);
        let mut streams = mem::replace(&mut self.phase, Phase::Closed(None)).into_streams(self.now);
        if let Some(streams) = &mut streams {
            streams.end(&mut self.events);
        }
        self.phase = Phase::Lingering(streams);
        self.end_handshake();
        self.timers.stop(Timer::Upgrade);
        self.timers.stop(Timer::Handshake);
        self.timers.stop(Timer::Retire);
        self.timers.stop(Timer::Drain);
        self.timers.stop(Timer::Watchdog);
        self.timers.set(Timer::Linger, self.now.saturating_add(self.config.drain_timeout));
    }

    pub(super) fn closed(&mut self, reason: CloseReason) {
        if !self.is_closed() {
            self.close_quic(None);
            self.end(reason);
        }
    }

    /// Enters `Closed`.
    pub(super) fn end(&mut self, reason: CloseReason) {
        self.end_outputs(&reason);
        self.record_reason(reason);
        let mut streams = mem::replace(&mut self.phase, Phase::Closed(None)).into_streams(self.now);
        if let Some(streams) = &mut streams {
            streams.end(&mut self.events);
        }

        self.phase = Phase::Closed(streams);
        self.end_handshake();
        self.timers = TimerTable::default();
        if let Some(framing) = &mut self.websocket {
            framing.release();
        }

        self.clear_output = Default::default();
        self.sealed_output = Default::default();
        if let Records::Attached { .. } = self.records {
            self.records = Records::None;
        }
        self.events.push(Event::Closed);
    }

    /// Whether the listener has turned this dialer away: it ended the connection early and sent no Yamux frame before.
    /// `frames` is the number of frames that the ending itself brought.
    pub(super) fn was_denied(&self, frames: u64) -> bool {
        let denied = match &self.phase {
            Phase::Secured(_) => true,
            Phase::Open(streams) => {
                let early = self.now.saturating_duration_since(streams.since) < DENIAL_WINDOW;
                early && streams.draining.is_none() && streams.session.frames_received() <= frames
            }
            _ => false,
        };
        self.role == Role::Dialer && denied
    }

    pub(super) fn is_inside_message(&self) -> bool {
        self.records.is_inside_record()
            || matches!(&self.phase, Phase::Open(streams) if streams.session.yamux().is_some_and(|session| !session.is_at_frame_boundary()))
    }
}
