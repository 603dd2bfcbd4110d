//! Output: framing and sealing straight into the driver's buffer.

use core::mem;

use super::{
    CloseReason, Connection, MIN_BULK_TRANSMIT, MIN_TRANSMIT, StreamId, TransmitError,
    phase::Phase,
    records::{Framed, RecordOpener, RecordSealer, Records},
};
use crate::{
    Instant,
    buf::take_front,
    crypto::TAG_LEN,
    noise::{self, RECORD_HEADER_LEN, RECORD_OVERHEAD},
    tls, yamux,
};

/// Longest plaintext of a record: one full frame. Noise allows more, but smaller records let the receiver start
/// decrypting sooner, and four of them in one write are faster than a large one.
const MAX_RECORD_BODY: usize = 16 * 1024 + yamux::HEADER_LEN;
/// Minimum room to start a further record. A small record at the end of a buffer has the same overhead and cipher
/// set-up as a large one.
const MIN_RECORD_ROOM: usize = 1024 + RECORD_OVERHEAD;

const _: () = assert!(super::TRANSMIT_BUFFER == 4 * (MAX_RECORD_BODY + RECORD_OVERHEAD));
const _: () = assert!(super::TRANSMIT_BUFFER >= 4 * (tls::MAX_PLAINTEXT + tls::OVERHEAD));
const _: () = assert!(MIN_TRANSMIT >= tls::OVERHEAD + yamux::MIN_TRANSMIT_LEN && tls::OVERHEAD >= RECORD_OVERHEAD);

impl Connection {
    /// Whether [`poll_transmit`](Self::poll_transmit) would produce bytes. Takes constant time, but
    /// looks at every stream while a [`close`](Self::close) waits for the peer to take the last data.
    #[must_use]
    pub fn wants_transmit(&self) -> bool {
        match &self.websocket {
            None => self.has_output(),
            Some(framing) => self.has_websocket_output(framing),
        }
    }

    /// Whether the upgrade or the streams have something to send.
    #[inline]
    pub(super) fn has_output(&self) -> bool {
        if !self.clear_output.is_empty() {
            return !self.is_holding_back();
        }
        !self.sealed_output.is_empty()
            || match &self.phase {
                Phase::Open(streams) => {
                    streams.session.wants_transmit()
                        || streams.is_retired()
                        || (streams.draining.is_some() && (streams.can_send_go_away() || streams.needs_confirmation()))
                }
                Phase::Lingering(_) if self.records.framer().is_some_and(|framer| !framer.has_closed()) => true,
                _ => self.quic_ref().is_some_and(|session| session.may_transmit && !self.is_holding_back()),
            }
    }

    /// Whether the next [`poll_transmit`](Self::poll_transmit) needs the current time.
    ///
    /// False if it would send only stream data. The caller can then pass any earlier `now` and skip reading its clock.
    #[must_use]
    pub fn transmit_needs_time(&self) -> bool {
        match &self.phase {
            Phase::Open(streams) => {
                streams.session.yamux().is_none_or(yamux::Session::transmit_needs_time)
                    || streams.draining.is_some()
                    || streams.retiring.is_some()
                    || self.is_watchdog_asleep()
            }
            _ => true,
        }
    }

    /// Writes the next bytes for the transport into `out` and returns how many; 0 means nothing to send.
    ///
    /// The connection keeps no copy: the driver must send all of them, in order, before it asks for more. A buffer of
    /// [`TRANSMIT_BUFFER`](super::TRANSMIT_BUFFER) bytes holds four full records.
    ///
    /// # Errors
    /// `out` is too short, or the record side was detached. The state is unchanged.
    pub fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Result<usize, TransmitError> {
        check_room(out)?;
        if let Records::Detached { .. } = self.records {
            return Err(TransmitError::Detached);
        }

        self.advance(now);
        let out = self.fit_to_line(out);
        let written = if self.websocket.is_none() { self.transmit_bytes(out) } else { self.transmit_websocket(out) };
        self.handed_out(written);
        Ok(written)
    }

    /// Calls `set` if the socket's limit on unsent bytes should change. `set` returns whether the socket has taken it.
    ///
    /// Optional: call it after each transmission of at least [`MIN_BULK_TRANSMIT`] bytes. On Linux, set
    /// `TCP_NOTSENT_LOWAT`, and from then on send those transmissions with `MSG_EOR`. Report a full socket with
    /// [`handle_transmit_blocked`](Self::handle_transmit_blocked). The limit and the length of transmissions then follow
    /// the line's rate, so that small messages pass bulk data.
    ///
    /// Without it, the connection limits its data in flight by pings. That fills a line with packet loss less well.
    #[doc(alias = "TCP_NOTSENT_LOWAT")]
    pub fn update_unsent_limit(&mut self, set: impl FnOnce(u32) -> bool) {
        // The socket does not see the buffers of a proxy.
        let is_proxied = self.websocket().is_some_and(|remote| remote.forwarded_for.is_some());
        if let (Phase::Open(streams), false) = (&mut self.phase, is_proxied)
            && let Some(session) = streams.session.yamux_mut()
        {
            session.update_unsent_limit(set);
        }
    }

    /// Shortens the buffer on a slow line, and with it the frames and records: nothing can pass sealed bytes.
    #[inline]
    fn fit_to_line<'o>(&self, out: &'o mut [u8]) -> &'o mut [u8] {
        let Phase::Open(streams) = &self.phase else { return out };
        match streams.session.yamux().and_then(yamux::Session::max_transmit) {
            Some(max) if max < out.len() => out.get_mut(..max).unwrap_or_default(),
            _ => out,
        }
    }

    /// Accounts for a transmission over a byte stream.
    #[inline]
    fn handed_out(&mut self, len: usize) {
        self.count_sent(len);
        if len >= MIN_BULK_TRANSMIT
            && let Phase::Open(streams) = &mut self.phase
            && let Some(session) = streams.session.yamux_mut()
        {
            session.handle_bulk_transmit();
        }
    }

    /// Writes bytes of the upgrade, and sealed records.
    #[inline]
    pub(super) fn transmit_bytes(&mut self, out: &mut [u8]) -> usize {
        if self.is_holding_back() {
            return 0;
        }

        let clear = take_front(&mut self.clear_output, out);
        let framed = out.get_mut(clear..).map_or(0, |room| self.frame(room, clear > 0));

        let mut written = clear;
        if let (Records::Attached { sides, .. }, Some(framed)) =
            (&mut self.records, out.get_mut(clear..).and_then(|room| room.get_mut(..framed)))
        {
            match sides.0.seal(Framed(framed)) {
                Ok(sealed) => written = written.saturating_add(sealed.len()),
                // 2^64 records were sealed: this key must never be used again.
                Err(_) => self.closed(CloseReason::Local),
            }
        }

        if let Some(cipher) = &mut self.pnet {
            cipher.encrypt(out.get_mut(..written).unwrap_or_default());
        }
        written
    }

    /// Whether records pass through another layer of the connection, so that they cannot be detached.
    #[doc(hidden)]
    pub fn wraps_records(&self) -> bool {
        self.websocket.is_some() || self.pnet.is_some()
    }

    /// Detaches the record side, so that cryptography can run without a lock on the connection.
    ///
    /// Returns `None` if the connection is not open, still has unencrypted output, frames a WebSocket, is in a private
    /// network, or was detached before.
    ///
    /// Afterwards, take output from [`poll_frames`](Self::poll_frames) and seal it with the [`RecordSealer`]. Open
    /// input with the [`RecordOpener`] and pass it to [`handle_opened`](Self::handle_opened). All other calls are
    /// unaffected.
    #[doc(hidden)]
    pub fn detach_records(&mut self) -> Option<(RecordSealer, RecordOpener)> {
        if !matches!(self.phase, Phase::Open(_)) || !self.clear_output.is_empty() || self.wraps_records() {
            return None;
        }

        let detached =
            Records::Detached { inside_record: self.records.is_inside_record(), framer: self.records.framer() };
        match mem::replace(&mut self.records, detached) {
            Records::Attached { sides, .. } => Some(*sides),
            others => {
                self.records = others;
                None
            }
        }
    }

    /// Writes the next records into `out`, to be sealed before they are sent.
    ///
    /// Replaces [`poll_transmit`](Self::poll_transmit) after [`detach_records`](Self::detach_records).
    ///
    /// # Errors
    /// `out` is too short, or the record side was not detached. The state is unchanged.
    #[doc(hidden)]
    pub fn poll_frames<'o>(&mut self, now: Instant, out: &'o mut [u8]) -> Result<Framed<'o>, TransmitError> {
        check_room(out)?;
        let Records::Detached { .. } = self.records else { return Err(TransmitError::Attached) };

        self.advance(now);
        let out = self.fit_to_line(out);
        let framed = self.frame(out, false);
        self.handed_out(framed);
        Ok(Framed(out.get_mut(..framed).unwrap_or_default()))
    }

    /// Writes the front of `data` to a stream and frames it at once, which saves the copy into the stream's queue.
    ///
    /// Returns the number of bytes taken, and the records that [`Stream::write`](super::Stream::write) and
    /// [`poll_frames`](Self::poll_frames) would have produced for them. It causes no event and changes no timeout.
    ///
    /// `None` changes nothing and means that those two calls are needed: for example, other output is due, the peer's
    /// window is too small, or the write would fail.
    #[doc(hidden)]
    pub fn frame_write<'o>(&mut self, id: StreamId, data: &[u8], out: &'o mut [u8]) -> Option<(usize, Framed<'o>)> {
        let (Phase::Open(streams), Records::Detached { .. }) = (&self.phase, &self.records) else { return None };
        if out.len() < MIN_TRANSMIT || !self.sealed_output.is_empty() || !streams.would_frame_alone(id, data.len()) {
            return None;
        }

        // The first data starts a timer.
        if self.is_watchdog_asleep() {
            return None;
        }

        let out = self.fit_to_line(out);
        let mut rest = data;
        let mut used = 0_usize;
        while let Some(room) = out.get_mut(used..).filter(|room| used == 0 || room.len() >= MIN_RECORD_ROOM)
            && !rest.is_empty()
            && let record @ 1.. = self.frame_record(room, |connection, body| {
                connection.any_streams().map_or(0, |streams| streams.frame_write(id, &mut rest, body))
            })
        {
            used = used.saturating_add(record);
        }

        self.handed_out(used);
        let framed = out.get_mut(..used).filter(|framed| !framed.is_empty())?;
        Some((data.len().saturating_sub(rest.len()), Framed(framed)))
    }

    /// Lays out consecutive records with their headers and room for their tags, and returns their length.
    fn frame(&mut self, out: &mut [u8], follows_output: bool) -> usize {
        let mut used = 0_usize;
        while let Some(room) = out.get_mut(used..) {
            let is_first = used == 0 && !follows_output;
            if !is_first && (room.len() < MIN_RECORD_ROOM || !self.has_output()) {
                break;
            }
            match self.frame_record(room, Self::transmit_plaintext) {
                0 => break,
                record => used = used.saturating_add(record),
            }
        }
        used
    }

    /// Lays out one record at the front of `out`, which has room for at least the smallest one.
    ///
    /// `fill` writes the plaintext and returns its length.
    fn frame_record(&mut self, out: &mut [u8], fill: impl FnOnce(&mut Self, &mut [u8]) -> usize) -> usize {
        if matches!(self.records, Records::None) || !self.clear_output.is_empty() {
            return 0;
        }

        let len = match self.records.framer() {
            None => self.frame_noise(out, fill),
            Some(framer) => self.frame_tls(framer, out, fill),
        };
        self.counters.records_sent = self.counters.records_sent.saturating_add(u64::from(len > 0));
        len
    }

    /// The credit with which a Yamux stream starts, and the most plaintext that the peer wants in a record.
    #[inline]
    pub(super) fn peer_window(&self) -> u32 {
        self.secured.as_ref().map_or(yamux::INITIAL_WINDOW, |secured| secured.window)
    }

    fn frame_noise(&mut self, out: &mut [u8], fill: impl FnOnce(&mut Self, &mut [u8]) -> usize) -> usize {
        let room = out.len().saturating_sub(RECORD_OVERHEAD).min(MAX_RECORD_BODY).min(self.peer_window() as usize);
        let Some((header, rest)) = out.split_first_chunk_mut::<RECORD_HEADER_LEN>() else { return 0 };
        let Some(body) = rest.get_mut(..room) else { return 0 };

        let len = fill(self, body);
        if len == 0 {
            return 0;
        }

        *header = noise::body_len_bytes(len.saturating_add(TAG_LEN));
        len.saturating_add(RECORD_OVERHEAD)
    }

    /// Lays out data, the KeyUpdate that must precede it, or `close_notify` behind the GoAway.
    fn frame_tls(
        &mut self,
        mut framer: tls::Framer,
        out: &mut [u8],
        fill: impl FnOnce(&mut Self, &mut [u8]) -> usize,
    ) -> usize {
        let len = if matches!(self.phase, Phase::Lingering(_)) && self.sealed_output.is_empty() {
            if framer.has_closed() { 0 } else { framer.close_notify(out) }
        } else if framer.is_update_due() {
            if self.has_output() { framer.key_update(out, self.config.tls_records_per_key) } else { 0 }
        } else {
            let room = out.len().saturating_sub(tls::OVERHEAD).min(tls::MAX_PLAINTEXT);
            let body = out.get_mut(tls::HEADER_LEN..).and_then(|rest| rest.get_mut(..room));
            match body.map_or(0, |body| fill(self, body)) {
                0 => 0,
                len => framer.data(out, len),
            }
        };

        if let Some(stored) = self.records.framer_mut() {
            *stored = framer;
        }
        len
    }

    pub(super) fn count_sent(&mut self, len: usize) {
        self.counters.bytes_sent = self.counters.bytes_sent.saturating_add(u64::try_from(len).unwrap_or(u64::MAX));
        self.watch();
    }

    fn transmit_plaintext(&mut self, body: &mut [u8]) -> usize {
        self.drain_if_retired();
        let mut len = take_front(&mut self.sealed_output, body);

        if let (Phase::Open(streams), Some(rest)) = (&mut self.phase, body.get_mut(len..)) {
            if let Some(session) = streams.session.yamux_mut().filter(|_| rest.len() >= yamux::MIN_TRANSMIT_LEN) {
                len = len.saturating_add(session.poll_transmit(self.now, rest));
            }

            if streams.needs_confirmation()
                && let Some(session) = streams.session.yamux_mut()
            {
                session.confirm();
                len = len.saturating_add(session.poll_transmit(self.now, body.get_mut(len..).unwrap_or_default()));
            }

            if let Some(code) = streams.draining.filter(|_| streams.can_send_go_away()) {
                // The GoAway is sent after all data, because the peer drops every stream when it arrives.
                self.send_go_away(code, CloseReason::Local);
                let rest = body.get_mut(len..).unwrap_or_default();
                len = len.saturating_add(take_front(&mut self.sealed_output, rest));
            }
        }
        len
    }
}

fn check_room(out: &[u8]) -> Result<(), TransmitError> {
    if out.len() < MIN_TRANSMIT { Err(TransmitError::TooSmall) } else { Ok(()) }
}
