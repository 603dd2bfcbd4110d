//! Input: frames from a byte stream that can be cut anywhere.

use alloc::boxed::Box;

use super::{
    INITIAL_WINDOW, Outcome, Purpose, Session, StreamId, Violation,
    header::{Flags, HEADER_LEN, Header, Kind},
    lifecycle::queue_readable,
    session::OwnGoAway,
    stream::{Opening, RecvHalf, SendHalf, Stream},
};
use crate::{Instant, Role, node::UndeliveredCause};

/// Position of the input within a frame.
#[derive(Debug)]
pub(super) enum Parser {
    Header {
        bytes: [u8; HEADER_LEN],
        filled: usize,
    },
    /// Inside a body that was admitted. `target` is `None` if the body is to be dropped.
    Body {
        target: Option<StreamId>,
        left: u32,
        fin: bool,
    },
}

impl Default for Parser {
    fn default() -> Self {
        Self::Header { bytes: [0; HEADER_LEN], filled: 0 }
    }
}

impl Session {
    /// Takes bytes from the transport. Frames can be cut anywhere; bodies go straight to their streams.
    ///
    /// # Errors
    ///
    /// Returns the [`Violation`] with which the remote broke the protocol. It ends the session: the rest of
    /// `plaintext` is not taken, and further calls return the same violation.
    pub fn handle_recv(&mut self, now: Instant, plaintext: &[u8]) -> Result<(), Violation> {
        self.observe(now);
        if let Some(violation) = self.failed {
            return Err(violation);
        }

        self.shed_above_share();
        if !plaintext.is_empty() {
            self.last_received = self.now;
            self.heard();
        }

        let parsed = self.parse(plaintext);
        if let Err(violation) = parsed {
            self.fail(violation);
        }
        parsed
    }

    /// Handles the end of the transport's input. Returns false if it ended inside a frame, which is an abnormal end.
    pub fn handle_recv_eof(&mut self) -> bool {
        self.is_at_frame_boundary()
    }

    /// Whether no frame is partly received.
    pub fn is_at_frame_boundary(&self) -> bool {
        matches!(self.parser, Parser::Header { filled: 0, .. })
    }

    fn fail(&mut self, violation: Violation) {
        self.failed = Some(violation);
        if self.own_go_away != OwnGoAway::Sent {
            self.own_go_away = OwnGoAway::Queued(GO_AWAY_PROTOCOL_ERROR);
        }
        self.owed.clear();
        self.unblock_open();
    }

    fn parse(&mut self, mut input: &[u8]) -> Result<(), Violation> {
        while !input.is_empty() {
            // The common case: the whole header has arrived.
            if let (Parser::Header { filled: 0, .. }, Some((bytes, rest))) = (&self.parser, input.split_first_chunk()) {
                input = rest;
                self.handle_frame(Header::decode(*bytes)?)?;
                continue;
            }

            match self.parser {
                Parser::Header { .. } => input = self.parse_partial_header(input)?,
                Parser::Body { target, left: before, fin } => {
                    let length = usize::try_from(before).unwrap_or(usize::MAX).min(input.len());
                    let (part, rest) = input.split_at_checked(length).unwrap_or((input, &[]));
                    input = rest;
                    self.handle_body(target, part, before);
                    self.expect_body(target, before.saturating_sub(saturating_u32(length)), fin);
                }
            }
        }
        Ok(())
    }

    /// Takes bytes of an incomplete header, and returns the rest of the input.
    #[inline(never)]
    fn parse_partial_header<'i>(&mut self, input: &'i [u8]) -> Result<&'i [u8], Violation> {
        let Parser::Header { bytes, filled } = &mut self.parser else { return Ok(input) };
        let wanted = HEADER_LEN.saturating_sub(*filled).min(input.len());
        let (Some((part, rest)), Some(to)) = (input.split_at_checked(wanted), bytes.get_mut(*filled..)) else {
            return Ok(&[]);
        };

        for (to, from) in to.iter_mut().zip(part) {
            *to = *from;
        }
        *filled = filled.saturating_add(wanted);

        if *filled == HEADER_LEN {
            let header = Header::decode(*bytes)?;
            self.parser = Parser::default();
            self.handle_frame(header)?;
        }
        Ok(rest)
    }

    fn handle_frame(&mut self, header: Header) -> Result<(), Violation> {
        self.stats.frames_received = self.stats.frames_received.saturating_add(1);
        match header.kind {
            Kind::Data => self.handle_data(header),
            Kind::WindowUpdate => self.handle_window_update(header),
            Kind::Ping => self.handle_ping(header),
            Kind::GoAway => self.handle_go_away(header),
        }
    }

    fn handle_data(&mut self, header: Header) -> Result<(), Violation> {
        let id = StreamId::new(header.stream).ok_or(Violation::ZeroStreamId)?;
        let flags = header.flags;
        let length = header.length;
        self.stats.bytes_received = self.stats.bytes_received.saturating_add(length.into());

        if flags.has(Flags::RST) {
            self.handle_reset(id, flags, 0, length)?;
            self.expect_body(None, length, false);
            return Ok(());
        }

        let fin = flags.has(Flags::FIN);
        if flags.has(Flags::SYN) && !self.handle_syn(id, flags, length)? {
            self.expect_body(None, length, false);
            return Ok(());
        }

        let Some(stream) = self.live_stream(id) else {
            self.drain_unknown(length)?;
            self.expect_body(None, length, false);
            return Ok(());
        };
        if !stream.recv_window.receive(length) {
            return Err(Violation::CreditExceeded);
        }

        stream.stats.frames_received = stream.stats.frames_received.saturating_add(1);
        let after_fin = stream.recv_half == RecvHalf::Finished;
        let is_answer = stream.opening == Opening::SynSent;
        self.note_progress(id, flags, length)?;
        if is_answer {
            self.acknowledge(id);
        }

        if after_fin && length > 0 {
            self.stats.data_after_fin = self.stats.data_after_fin.saturating_add(1);
            self.stats.bytes_discarded = self.stats.bytes_discarded.saturating_add(length.into());
            self.reset_offender(id, RESET_PROTOCOL_VIOLATION);
            self.expect_body(None, length, false);
            return Ok(());
        }

        self.expect_body(Some(id), length, fin);
        Ok(())
    }

    fn handle_window_update(&mut self, header: Header) -> Result<(), Violation> {
        let id = StreamId::new(header.stream).ok_or(Violation::ZeroStreamId)?;
        let flags = header.flags;
        let delta = header.length;

        if flags.has(Flags::RST) {
            return self.handle_reset(id, flags, delta, 0);
        }
        if flags.has(Flags::SYN) && !self.handle_syn(id, flags, 0)? {
            return Ok(());
        }

        if id == StreamId::LAST {
            self.last_granted = self.now;
        }
        let Some(stream) = self.live_stream(id) else { return self.flood.empty_frame(&self.config) };
        stream.send_window.grant(delta, stream.send_half == SendHalf::Finished)?;
        if delta > 0 && stream.stats.bytes_sent > 0 {
            self.last_granted = self.now;
        }

        self.note_progress(id, flags, 0)?;
        self.acknowledge(id);
        if flags.has(Flags::FIN) {
            self.handle_fin(id);
        }
        self.refresh(id);
        Ok(())
    }

    fn handle_ping(&mut self, header: Header) -> Result<(), Violation> {
        match (header.flags.has(Flags::SYN), header.flags.has(Flags::ACK)) {
            (true, false) if self.own_go_away == OwnGoAway::Sent => {}
            (true, false) if self.owed.pongs() >= self.config.max_pending_pongs => return Err(Violation::PingFlood),
            (true, false) => self.owed.push_pong(header.length),
            (false, true) if self.pinger.pong(header.length, self.now, self.config.keep_alive) => return Ok(()),
            (false, true) if self.handle_probe_pong(header.length) => return Ok(()),
            (false, true) => self.stats.unexpected_pongs = self.stats.unexpected_pongs.saturating_add(1),
            (false, false) => self.handle_receipt_frame(header),
            (true, true) => {}
        }
        self.flood.empty_frame(&self.config)
    }

    fn handle_go_away(&mut self, header: Header) -> Result<(), Violation> {
        if self.remote_go_away().is_some() {
            return self.flood.empty_frame(&self.config);
        }

        let close = self.remote_close.get_or_insert_default();
        close.code = Some(header.length);
        close.has_answered_all = header.flags.has(Flags::FIN);
        self.pending.go_away = Some(header.length);
        self.unblock_open();
        Ok(())
    }

    /// Validates a SYN and creates its stream. Returns false if the stream was refused.
    ///
    /// Inbound ids do not arrive in order, because go-libp2p sends SYNs concurrently and rust-libp2p lazily, and the
    /// session cannot remember every id that was used. An id that was used and forgotten is therefore taken as new. A
    /// remote that reuses one, against the specification, can only mix up its own streams.
    fn handle_syn(&mut self, id: StreamId, flags: Flags, body: u32) -> Result<bool, Violation> {
        if flags.has(Flags::ACK) {
            return Err(Violation::SynWithAck);
        }
        if id.is_dialer_initiated() == (self.role == Role::Dialer) {
            return Err(Violation::WrongParity);
        }
        if self.streams.contains_key(&id) {
            return Err(Violation::DuplicateStream);
        }
        let credit_left = INITIAL_WINDOW.checked_sub(body).ok_or(Violation::CreditExceeded)?;
        // Refused streams are not the only ones that cause resets: the application resets some, and the session those
        // that break a rule. All of them begin with a SYN, so this bounds the queue.
        if self.owed.resets() >= self.config.max_pending_resets {
            return Err(Violation::RapidReset);
        }

        // go-libp2p can close a stream without reading the response, and then grants no more credit for it.
        if self.has_max_streams()
            && self.refusing.is_none()
            && let Some(unread) = self.lingering.find_unread(id, &self.streams)
        {
            self.abort(unread, 0);
        }

        if let Some(code) = self.refusal(body) {
            self.owe_reset(id, code);
            self.stats.streams_refused = self.stats.streams_refused.saturating_add(1);
            self.stats.bytes_discarded = self.stats.bytes_discarded.saturating_add(body.into());
            if !flags.has(Flags::FIN) {
                self.closed_stream_credit = self.closed_stream_credit.saturating_add(credit_left.into());
            }
            // A remote that reads its resets could otherwise open such streams forever.
            self.flood.empty_frame(&self.config)?;
            return Ok(false);
        }

        let stream = self.new_stream(Opening::Unaccepted);
        let stream = self.streams.entry(id).or_insert(stream);
        self.accept_queue.insert(id, stream);
        self.stats.streams_received = self.stats.streams_received.saturating_add(1);
        if core::mem::take(&mut self.incoming_armed) {
            self.pending.incoming = true;
        }
        Ok(true)
    }

    fn refusal(&self, body: u32) -> Option<u32> {
        if self.own_go_away != OwnGoAway::None {
            return Some(self.refusing.unwrap_or(RESET_SHUTDOWN));
        }
        let full = self.has_max_streams()
            || self.accept_queue.len() >= self.config.accept_backlog
            || !self.account.has_room(usize::try_from(body).unwrap_or(usize::MAX));
        self.refusing.or(full.then_some(RESET_RESOURCE_LIMIT))
    }

    /// Handles a RST with a body of `body` bytes, which is to be dropped.
    fn handle_reset(&mut self, id: StreamId, flags: Flags, code: u32, body: u32) -> Result<(), Violation> {
        let Some(stream) = self.live_stream(id) else {
            if flags.has(Flags::SYN) && body <= INITIAL_WINDOW {
                // Opened and reset at once. Harmless, but it must not happen too often.
                return self.flood.unaccepted_reset(&self.config);
            }
            if body > 0 {
                return self.drain_unknown(body);
            }
            return self.flood.empty_frame(&self.config);
        };
        if !stream.recv_window.receive(body) {
            return Err(Violation::CreditExceeded);
        }

        if stream.opening == Opening::Unaccepted {
            self.forget(id);
            return self.flood.unaccepted_reset(&self.config);
        }

        self.acknowledge(id);
        self.apply_reset(id, RecvHalf::Reset(code), SendHalf::Reset(code));
        Ok(())
    }

    /// Resets a stream on which the remote broke a rule. For an application that holds it, it looks as if the remote
    /// had reset it, so that no blocked call waits forever.
    fn reset_offender(&mut self, id: StreamId, code: u32) {
        let Some(stream) = self.streams.get(&id) else { return };
        if !stream.is_held() {
            return self.abort(id, code);
        }
        if !stream.is_closed() {
            self.owe_reset(id, code);
        }
        self.apply_reset(id, RecvHalf::Reset(code), SendHalf::Reset(code));
    }

    /// Counts an inbound stream that the remote reset before a protocol was negotiated, as if it was reset before it
    /// was accepted.
    pub(crate) fn count_unwanted_reset(&mut self) {
        if let Err(violation) = self.flood.unaccepted_reset(&self.config) {
            self.fail(violation);
        }
    }

    /// Ends both halves of a stream that was reset. Data received before stays readable.
    pub(super) fn apply_reset(&mut self, id: StreamId, recv_half: RecvHalf, send_half: SendHalf) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let is_unwatched = stream.released && stream.recv_half == RecvHalf::Open;
        let is_rejected =
            matches!(recv_half, RecvHalf::Reset(code) if stream.purpose.is_rejected_by(code, stream.stats.bytes_sent));
        if stream.has_tracked_queue() || (is_unwatched && is_rejected) {
            let is_inbound = id.is_dialer_initiated() != (self.role == Role::Dialer);
            let outcome = match send_half {
                SendHalf::Reset(code) => Outcome::of_reset(code, is_inbound),
                _ => Outcome::Lost(UndeliveredCause::Broken),
            };
            self.dropped.push(id, &mut stream.output_state, outcome);
        } else if let RecvHalf::Reset(code) = recv_half {
            self.dropped.check_gossip(id, &mut stream.output_state, code, stream.stats.bytes_sent);
        }
        stream.purpose = Purpose::Untracked;
        if stream.released {
            return self.forget(id);
        }

        let was_open = stream.recv_half == RecvHalf::Open;
        if was_open {
            self.closed_stream_credit = self.closed_stream_credit.saturating_add(stream.recv_window.credit().into());
        }
        if was_open || recv_half == RecvHalf::Shed {
            stream.recv_half = recv_half;
        }

        stream.send_half = send_half;
        stream.drop_unsent(&mut self.spares, &mut self.account);
        stream.opening = Opening::Established;
        stream.update_due = false;
        stream.write_armed |= stream.reset_armed;

        self.refresh(id);
        self.notify_readable(id);
        self.notify_writable(id);
        self.free_place(id);
    }

    fn handle_fin(&mut self, id: StreamId) {
        let Some(stream) = self.live_stream(id).filter(|stream| stream.recv_half == RecvHalf::Open) else { return };
        stream.recv_half = RecvHalf::Finished;
        stream.update_due = false;
        let is_done = stream.released && stream.send_half == SendHalf::Finished;

        // If a go-libp2p stream is closed during a write, a frame can follow its FIN. That must not end the session. A
        // flooder gains nothing, because a reset earns the same allowance.
        let credit = stream.recv_window.credit();
        self.closed_stream_credit = self.closed_stream_credit.saturating_add(credit.into());

        if is_done {
            return self.forget(id);
        }
        self.refresh(id);
        self.notify_readable(id);
    }

    /// Expects `left` more body bytes, or ends the frame if there are none.
    fn expect_body(&mut self, target: Option<StreamId>, left: u32, fin: bool) {
        if left > 0 {
            self.parser = Parser::Body { target, left, fin };
            return;
        }

        self.parser = Parser::default();
        if let Some(id) = target.filter(|_| fin) {
            self.handle_fin(id);
        }
    }

    /// Passes `part` of a body to its stream. `left` is the number of outstanding bytes of the body, including `part`.
    fn handle_body(&mut self, target: Option<StreamId>, part: &[u8], left: u32) {
        let Some(id) = target else { return };
        if !self.account.has_room(part.len())
            && self.streams.get(&id).is_some_and(|stream| !stream.stopped && !stream.is_reset())
        {
            self.make_room(id, part.len());
        }

        let Some(stream) = self.streams.get_mut(&id).filter(|stream| !stream.is_reset()) else {
            self.stats.bytes_discarded = self.stats.bytes_discarded.saturating_add(saturating_u64(part.len()));
            return;
        };

        stream.stats.bytes_received = stream.stats.bytes_received.saturating_add(saturating_u64(part.len()));
        if stream.stopped {
            stream.consumed(part.len());
            if !part.is_empty() && core::mem::take(&mut stream.is_input_watched) {
                self.unread = stream.output_state.protocol.clone().map(Box::new);
            }
            if stream.released && self.lingering.is_flooded(id, stream.stats.bytes_received) {
                return self.abort(id, 0);
            }
            self.refresh(id);
        } else {
            let limit = stream.recv_window.credit().saturating_add(left);
            let occupied = stream.recv.capacity();
            stream.recv.append_received(part, usize::try_from(limit).unwrap_or(usize::MAX), &mut self.spares);
            self.account.recount(occupied, stream.recv.capacity());
            // Receiving data does not change what the stream has to send.
            queue_readable(id, stream, &mut self.events);
        }
    }

    /// Returns a stream that the remote knows and has not reset.
    fn live_stream(&mut self, id: StreamId) -> Option<&mut Stream> {
        let stream = self.streams.get_mut(&id)?;
        (stream.opening != Opening::Unsent && !stream.is_reset()).then_some(stream)
    }

    /// Accepts a body for a stream that does not exist, as it may have been in flight when the stream was forgotten.
    /// The allowance stops a remote from sending such data forever.
    fn drain_unknown(&mut self, body: u32) -> Result<(), Violation> {
        if body == 0 {
            return self.flood.empty_frame(&self.config);
        }

        let left = self.closed_stream_credit.checked_sub(body.into()).ok_or(Violation::UnknownStreamData)?;
        self.closed_stream_credit = left;
        self.stats.bytes_discarded = self.stats.bytes_discarded.saturating_add(body.into());
        Ok(())
    }

    /// Counts a frame that makes no progress, or restarts the count.
    fn note_progress(&mut self, id: StreamId, flags: Flags, body: u32) -> Result<(), Violation> {
        if body > 0 || flags.has(Flags::SYN) {
            self.flood.progress();
            return Ok(());
        }

        let Some(stream) = self.streams.get(&id) else { return Ok(()) };
        let finishes = flags.has(Flags::FIN) && stream.recv_half == RecvHalf::Open;
        if finishes || stream.opening == Opening::SynSent { Ok(()) } else { self.flood.empty_frame(&self.config) }
    }
}

fn saturating_u32(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}

fn saturating_u64(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

/// GoAway code of a protocol error.
const GO_AWAY_PROTOCOL_ERROR: u32 = 1;
/// Reset codes that libp2p peers understand.
pub(super) const RESET_RESOURCE_LIMIT: u32 = 0x1002;
const RESET_PROTOCOL_VIOLATION: u32 = 0x1004;
const RESET_SHUTDOWN: u32 = 0x1007;
