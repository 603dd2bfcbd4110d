//! Input: from transport bytes through the phases to the Yamux session.

use alloc::boxed::Box;
use core::mem;

use super::{
    Admission, CloseReason, Connection, DenyReason, Event, Layer, MAX_RECV, NoRoom, ProtocolError,
    mux::Mux,
    negotiation::{Negotiation, YAMUX},
    phase::{Muxer, Phase, Upgrade},
    records::{End, Opened, Records},
    security::{Established, Local, Secured},
    streams::{Ending, Streams},
};
use crate::{
    Instant, ProtocolId, Role,
    multistream::{self, Progress},
    tls,
    yamux::Session,
};

/// Bytes read from a peer that broke a rule before the connection is cut. Stops it from keeping this end busy until
/// the linger timeout.
pub(super) const MAX_DISCARDED: u32 = 256 * 1024;
/// First byte of a multistream-select header, its length. No Yamux header starts with it.
const MULTISTREAM_FIRST_BYTE: u8 = 0x13;
/// First byte of every Yamux header, its version. No multistream-select message starts with it.
const YAMUX_FIRST_BYTE: u8 = 0;

impl Connection {
    /// Number of bytes that [`handle_recv`](Self::handle_recv) takes now. With 0, do not read from the transport.
    /// Never 0 on an open connection, unless its record side was detached.
    #[must_use]
    pub fn recv_room(&self) -> usize {
        let held = match &self.phase {
            _ if matches!(self.records, Records::Detached { .. }) => MAX_RECV,
            Phase::Secured(upgrade) if upgrade.ended => MAX_RECV,
            Phase::Secured(upgrade) => upgrade.pending.len().saturating_add(self.records.partial_len()),
            _ => 0,
        };
        MAX_RECV.saturating_sub(held)
    }

    /// Takes bytes from the transport, at most [`recv_room`](Self::recv_room).
    ///
    /// Whole records are decrypted in place, so the content of `data` is unspecified afterwards. The connection keeps
    /// only a partial record and the plaintext that streams must hold.
    pub fn handle_recv(&mut self, now: Instant, data: &mut [u8]) -> Result<(), NoRoom> {
        let room = self.recv_room();
        if data.len() > room {
            return Err(NoRoom { given: data.len(), room });
        }

        self.advance(now);
        self.count_received(data.len());
        self.heard(data.len());

        match self.websocket {
            None => self.recv_bytes(data),
            Some(_) => self.recv_websocket(data),
        }
        Ok(())
    }

    /// Takes bytes of the upgrade or of records.
    #[inline]
    pub(super) fn recv_bytes(&mut self, data: &mut [u8]) {
        let mut rest = if self.pnet.is_none() { data } else { self.decrypt_private(data) };
        while !rest.is_empty() {
            let consumed = match &self.phase {
                Phase::Negotiating(_) => self.recv_negotiation(rest),
                Phase::Handshaking(_) => self.recv_handshake(rest),
                Phase::Secured(_) | Phase::Open(_) => {
                    self.recv_records(rest);
                    break;
                }
                Phase::Lingering(_) => {
                    self.discard(rest.len());
                    break;
                }
                Phase::QuicHandshake(_) | Phase::Closed(_) => break,
            };
            rest = mem::take(&mut rest).get_mut(consumed..).unwrap_or_default();
        }

        self.after_input();
    }

    /// Takes the output of a detached record side; replaces [`handle_recv`](Self::handle_recv) after
    /// [`detach_records`](Self::detach_records). Does nothing if the record side is not detached.
    #[doc(hidden)]
    pub fn handle_opened(&mut self, now: Instant, opened: &Opened<'_>) {
        let Records::Detached { inside_record, .. } = &mut self.records else { return };
        *inside_record = opened.inside_record;

        self.advance(now);
        self.count_received(opened.received);
        self.heard(opened.received);

        match self.phase {
            Phase::Lingering(_) => self.discard(opened.received),
            _ => self.recv_opened(opened),
        }
        self.after_input();
    }

    /// Tells keep-alive of input before it is decrypted.
    #[inline]
    pub(super) fn heard(&mut self, len: usize) {
        if let Phase::Open(streams) = &mut self.phase
            && let Some(session) = streams.session.yamux_mut().filter(|_| len > 0)
        {
            session.handle_partial_input(self.now);
        }
    }

    pub(super) fn count_received(&mut self, len: usize) {
        self.counters.bytes_received =
            self.counters.bytes_received.saturating_add(u64::try_from(len).unwrap_or(u64::MAX));
    }

    /// Counts discarded input. A peer that broke a rule is cut off after [`MAX_DISCARDED`] bytes, although it may then
    /// not receive the GoAway.
    fn discard(&mut self, len: usize) {
        self.discarded = self.discarded.saturating_add(u32::try_from(len).unwrap_or(u32::MAX));
        if self.discarded > MAX_DISCARDED && matches!(self.close_reason(), Some(CloseReason::Protocol(_))) {
            self.closed(CloseReason::Eof);
        }
    }

    fn recv_negotiation(&mut self, data: &[u8]) -> usize {
        let Phase::Negotiating(clear) = &mut self.phase else { return 0 };
        clear.first.take(data);
        if let Some(foreign) = clear.first.foreign() {
            self.closed(CloseReason::Protocol(multistream::Error::NotLibp2p(foreign).into()));
            return 0;
        }
        if clear.first.is_doubtful() {
            // The next bytes tell which protocol it is.
            return data.len();
        }

        let outcome = clear.negotiation.handle_recv(data);
        clear.negotiation.drain_into(&mut self.clear_output);
        match outcome {
            Ok((consumed, Progress::Pending)) => consumed,
            Ok((consumed, Progress::Agreed(protocol))) => {
                self.start_handshake(&protocol);
                consumed
            }
            Ok((consumed, Progress::Unsupported)) => {
                // A dialer that has sent its handshake along must still receive the refusal.
                let end = if self.role == Role::Listener { Self::linger } else { Self::closed };
                end(self, CloseReason::NothingInCommon(Layer::Security));
                consumed
            }
            Err(error) => {
                self.closed(CloseReason::Protocol(error.into()));
                0
            }
        }
    }

    fn start_handshake(&mut self, protocol: &ProtocolId) {
        let Phase::Negotiating(clear) = mem::replace(&mut self.phase, Phase::Closed(None)) else { return };
        let local = Local { role: self.role, config: &self.config, credentials: &self.credentials };
        self.phase = Phase::Handshaking(clear.handshake.start(local, protocol, &mut self.clear_output));
    }

    fn recv_handshake(&mut self, data: &[u8]) -> usize {
        let Phase::Handshaking(securing) = &mut self.phase else { return 0 };
        let local = Local { role: self.role, config: &self.config, credentials: &self.credentials };
        let waiting = self.clear_output.len();

        match securing.handle_recv(local, data, &mut self.clear_output) {
            Ok((consumed, established)) => {
                if let Some(established) = established {
                    self.secure(established);
                }
                return consumed;
            }
            // An alert tells the peer why.
            Err(error) if self.clear_output.len() > waiting => self.linger(CloseReason::Protocol(error)),
            Err(error) => self.closed(CloseReason::Protocol(error)),
        }
        0
    }

    fn secure(&mut self, Established { secured, records, has_muxer }: Established) {
        self.records = records;
        let muxer = if has_muxer {
            Muxer::AgreedEarly
        } else {
            let mut negotiation = Negotiation::of_connection(self.role, &[YAMUX]);
            negotiation.drain_into(&mut self.sealed_output);
            Muxer::Negotiating(negotiation)
        };
        self.await_admission(secured, muxer);
    }

    pub(super) fn await_admission(&mut self, secured: Secured, muxer: Muxer) {
        let peer = secured.peer;
        self.secured = Some(Box::new(secured));
        self.events.push(Event::Secured { peer });

        let admitted = self.config.admission == Admission::Automatic && self.reporting.is_none();
        let upgrade = Upgrade {
            muxer,
            admitted,
            pending: Default::default(),
            ended: false,
            was_held: false,
            listener_checks: None,
        };
        self.phase = Phase::Secured(Box::new(upgrade));

        if peer == self.credentials.peer_id() {
            self.deny(self.now, DenyReason::SelfDial);
        } else if let Some(code) = self.closes_when_secured() {
            self.close(self.now, code);
        } else {
            self.open_if_ready();
        }
    }

    fn recv_records(&mut self, data: &mut [u8]) {
        if let Records::Attached { sides, .. } = &mut self.records {
            let opened = sides.1.open(data);
            self.recv_opened(&opened);
        }
    }

    fn recv_opened(&mut self, opened: &Opened<'_>) {
        for plaintexts in opened.plaintexts() {
            for plaintext in plaintexts {
                if !matches!(self.phase, Phase::Secured(_) | Phase::Open(_)) {
                    return;
                }
                self.counters.records_received = self.counters.records_received.saturating_add(1);
                self.recv_plaintext(plaintext);
            }
        }

        if opened.wants_key_update
            && let Some(framer) = self.records.framer_mut()
        {
            framer.request_update();
        }
        if let Some(end) = &opened.end {
            self.records_ended(end);
        }
    }

    #[cold]
    pub(super) fn records_ended(&mut self, end: &End) {
        // A GoAway in the last records counts first.
        self.after_input();
        match end {
            _ if !matches!(self.phase, Phase::Secured(_) | Phase::Open(_)) => {}
            End::Notified => self.handle_recv_eof(self.now),
            // Nothing can be sent after a fatal alert (RFC 8446, section 6).
            End::Failed(alert @ ProtocolError::Tls(tls::Error::Alert(_) | tls::Error::CertificateRefused(_))) => {
                self.closed(CloseReason::Protocol(alert.clone()));
            }
            End::Failed(error) => self.broke(error.clone()),
        }
    }

    pub(super) fn recv_plaintext(&mut self, plaintext: &[u8]) {
        match &mut self.phase {
            Phase::Secured(upgrade) if matches!(upgrade.muxer, Muxer::Negotiating(_)) => {
                self.recv_muxer_negotiation(plaintext);
            }
            Phase::Secured(upgrade) => {
                upgrade.pending.extend_from_slice(plaintext);
                self.open_if_ready();
            }
            Phase::Open(streams) => {
                let Some(session) = streams.session.yamux_mut() else { return };
                let nothing_yet = session.stats().frames_received == 0 && session.is_at_frame_boundary();
                if nothing_yet && plaintext.first() == Some(&MULTISTREAM_FIRST_BYTE) {
                    self.abort(ProtocolError::MuxerMismatch);
                } else if session.handle_recv(self.now, plaintext).is_err() {
                    self.after_input();
                }
            }
            _ => {}
        }
    }

    fn recv_muxer_negotiation(&mut self, plaintext: &[u8]) {
        let mut rest = plaintext;
        while let Phase::Secured(upgrade) = &mut self.phase
            && !rest.is_empty()
        {
            let Muxer::Negotiating(negotiation) = &mut upgrade.muxer else {
                upgrade.pending.extend_from_slice(rest);
                break;
            };
            if rest.first() == Some(&YAMUX_FIRST_BYTE) {
                return self.abort(ProtocolError::MuxerMismatch);
            }

            let outcome = negotiation.handle_recv(rest);
            negotiation.drain_into(&mut self.sealed_output);
            match outcome {
                Ok((consumed, progress)) => {
                    rest = rest.get(consumed..).unwrap_or_default();
                    match progress {
                        Progress::Pending => {}
                        Progress::Agreed(_) => upgrade.muxer = Muxer::Agreed,
                        Progress::Unsupported => return self.closed(CloseReason::NothingInCommon(Layer::Muxer)),
                    }
                }
                Err(error) => return self.abort(error.into()),
            }
        }

        self.open_if_ready();
    }

    /// Enters `Open` once the muxer is agreed and the peer is admitted.
    pub(super) fn open_if_ready(&mut self) {
        let Phase::Secured(upgrade) = &self.phase else { return };
        if !upgrade.admitted || matches!(upgrade.muxer, Muxer::Negotiating(_)) || self.awaits_listener() {
            return;
        }

        let Phase::Secured(upgrade) = &mut self.phase else { return };
        let pending = mem::take(&mut upgrade.pending);
        let ended = upgrade.ended;
        let session = match mem::replace(&mut upgrade.muxer, Muxer::Agreed) {
            Muxer::Quic(session) => Mux::Quic(session),
            _ => {
                let mut session = Session::new(self.role, self.config.yamux.clone(), self.now);
                session.initial_credit = self.peer_window();
                Mux::Yamux(session)
            }
        };

        self.phase = Phase::Open(Box::new(Streams::new(session, self.now, self.secured.as_deref())));
        self.timers.stop(super::Timer::Upgrade);
        self.timers.stop(super::Timer::Watchdog);
        self.events.push(Event::Open);
        self.begin_handshake();
        self.announce_shutdown();

        self.recv_plaintext(&pending);
        self.after_quic();
        if ended {
            self.handle_recv_eof(self.now);
        }
    }

    /// Turns what the session reports into events, negotiations and, after a GoAway or violation, the end.
    pub(super) fn after_input(&mut self) {
        self.watch();
        let ending = match self.open_parts() {
            Some((streams, mut cx)) => streams.handle_session_events(&mut cx),
            None => None,
        };
        if ending.is_some() || self.handshake.is_some() {
            self.after_session(ending);
        }
    }

    #[inline(never)]
    fn after_session(&mut self, ending: Option<Ending>) {
        if ending.is_some() {
            self.finish_handshake_input();
        }
        self.drive_handshake();
        match ending {
            Some(Ending::GoAway(code)) => self.remote_go_away(code),
            Some(Ending::Broke(violation)) => self.broke(violation.into()),
            None => {}
        }
    }
}
