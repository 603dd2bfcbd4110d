//! A connection over QUIC: datagrams in and out, in place of the upgrade and the records.

use alloc::{boxed::Box, string::ToString};
use core::net::IpAddr;

use super::{
    CloseReason, Config, Congestion, Connection, DENIAL_WINDOW, Event, Security, codes,
    mux::Mux,
    phase::{Muxer, Phase},
    security::Secured,
};
use crate::{
    Instant, Link, Role,
    noise::Credentials,
    quic::{self, Datagrams, Pending, Session, Setup},
    sync::Arc,
};

/// Unlike TCP, UDP does not tell a closed port from a lost packet.
const NO_RESPONSE: &str = "no response over UDP: nothing listens there, or UDP is blocked";

#[doc(hidden)]
impl Connection {
    /// Creates a connection over QUIC. Its endpoint names it by `key`.
    ///
    /// It has [`handle_datagrams`](Self::handle_datagrams) and [`poll_datagrams`](Self::poll_datagrams) in place of the
    /// calls that move bytes.
    pub fn over_quic(
        link: Link,
        config: Arc<Config>,
        credentials: Arc<Credentials>,
        now: Instant,
        (pending, key): (Box<dyn Pending>, u64),
        congestion: Option<Congestion>,
    ) -> Self {
        let (mut connection, expected, seed) = Self::without_phase(link, config, credentials, now);
        if let Err(cause) = connection.credentials.check_quic() {
            connection.end(CloseReason::Failed { cause: cause.to_string() });
            return connection;
        }

        let config = connection.config.yamux.clone();
        let started = pending.start(now, Setup { key, expected, seed, config: &config, congestion });
        match started.map(|quic| quic::boxed(Session::new(quic, config, now))) {
            Ok(Some(session)) => connection.phase = Phase::QuicHandshake(session),
            Ok(None) => connection.end(CloseReason::Failed { cause: "QUIC needs a target with std".to_string() }),
            Err(reason) => connection.end(reason),
        }
        connection
    }

    /// Processes the datagrams that the endpoint has queued.
    pub fn handle_datagrams(&mut self, now: Instant) {
        self.advance(now);
        let now = self.now;
        if let len @ 1.. = self.quic().map_or(0, |session| session.handle_datagrams(now)) {
            self.count_received(len);
            self.after_quic();
        }
    }

    /// Writes the next datagrams to the front of `out`, which must hold [one](quic::MAX_DATAGRAM_LEN) at least.
    ///
    /// A closed connection can have a last one, which tells the peer.
    pub fn poll_datagrams(&mut self, now: Instant, out: &mut [u8]) -> Option<Datagrams> {
        self.advance(now);
        if !self.wants_transmit() {
            return None;
        }

        self.drain_if_retired();
        let now = self.now;
        let mut refusals = None;
        if let Phase::Open(streams) = &mut self.phase
            && let Mux::Quic(session) = &mut streams.session
        {
            session.pump();
            if let Some(code) = streams.draining {
                // A close drops the frames that have not left, and the peer would be in doubt about refused streams.
                refusals = session.poll_refusals(now, out);
                session.check_flushed();
                if refusals.is_none() && streams.is_flushed() && !streams.awaits_reader() {
                    self.send_go_away(code, CloseReason::Local);
                }
            }
        }

        let session = self.quic()?;
        let datagrams = refusals.or_else(|| session.poll_transmit(now, out));
        self.update_path();
        match datagrams {
            Some(datagrams) => self.count_sent(datagrams.len),
            None => self.close_if_over(),
        }
        datagrams
    }

    /// The current addresses of a QUIC connection.
    pub fn quic_path(&self) -> Option<quic::Path> {
        Some(self.quic_ref()?.path)
    }

    /// Handles datagrams that the system has refused to send. Only a dial ends by that: an open connection outlasts a
    /// short outage.
    pub fn handle_send_failed(&mut self, now: Instant, cause: &str) {
        if self.counters.bytes_received == 0 {
            self.handle_failure(now, cause);
        }
    }
}

impl Connection {
    pub(super) fn quic(&mut self) -> Option<&mut Session> {
        match &mut self.phase {
            Phase::QuicHandshake(session) => Some(session),
            Phase::Secured(upgrade) => match &mut upgrade.muxer {
                Muxer::Quic(session) => Some(session),
                _ => None,
            },
            Phase::Open(streams) | Phase::Lingering(Some(streams)) | Phase::Closed(Some(streams)) => {
                if let Mux::Quic(session) = &mut streams.session { Some(session) } else { None }
            }
            _ => None,
        }
    }

    pub(super) fn quic_ref(&self) -> Option<&Session> {
        match &self.phase {
            Phase::QuicHandshake(session) => Some(session),
            Phase::Secured(upgrade) => match &upgrade.muxer {
                Muxer::Quic(session) => Some(session),
                _ => None,
            },
            _ => match &self.streams()?.session {
                Mux::Quic(session) => Some(session),
                Mux::Yamux(_) => None,
            },
        }
    }

    /// Follows the library after input or a timeout: to the end of the handshake, the streams, and the end.
    pub(super) fn after_quic(&mut self) {
        if !self.has_node()
            && let Some(session) = self.quic()
        {
            while let Some(ip) = session.quic.path().candidate {
                session.admit_ip(ip, true);
            }
        }
        self.update_path();

        if let Some(secured) = self.quic().and_then(|session| session.secured.take()) {
            self.quic_secured(secured);
        }
        // A late dialer has waited for this input.
        if self.quic().is_some() {
            self.open_if_ready();
        }
        self.after_input();

        // The peer may have sent all that it wanted to, and closed, before the node has admitted it.
        if matches!(&self.phase, Phase::Secured(upgrade) if !upgrade.admitted && self.role == Role::Listener) {
            return;
        }

        if let Some(reason) = self.quic().and_then(|session| session.ended.take()) {
            self.finish_handshake_input();
            self.drive_handshake();
            let reason = self.explain_quic_end(reason);
            if !self.is_lost() {
                self.linger(reason);
            }
        }
    }

    fn update_path(&mut self) {
        let has_migrated = self.quic().is_some_and(Session::update_path);
        if has_migrated {
            self.events.push_once(Event::Migrated);
        }
    }

    /// Handles the node's verdict on datagrams from a new IP.
    pub(super) fn admit_ip(&mut self, ip: IpAddr, is_admitted: bool) {
        if let Some(session) = self.quic() {
            session.admit_ip(ip, is_admitted);
            self.after_quic();
        }
    }

    /// Whether the node has yet to hear of a change of the addresses.
    #[inline]
    pub(super) fn is_path_unreported(&self) -> bool {
        let Phase::Open(streams) = &self.phase else { return false };
        matches!(&streams.session, Mux::Quic(session) if session.is_path_unreported)
    }

    fn quic_secured(&mut self, event: quic::Event) {
        let quic::Event::Secured { public_key, has_own_certificate, channel_binding, suite, is_septa } = event else {
            return;
        };
        let Phase::QuicHandshake(_) = self.phase else { return };
        let Phase::QuicHandshake(session) = core::mem::replace(&mut self.phase, Phase::Closed(None)) else { return };

        let peer = public_key.peer_id();
        let secured = Secured {
            peer,
            public_key: (!peer.is_inlined()).then_some(public_key),
            channel_binding,
            security: Security::Quic(suite),
            is_septa,
            keeps_unread: is_septa,
            window: crate::yamux::INITIAL_WINDOW,
            is_twin: peer == self.credentials.peer_id() && !has_own_certificate,
        };
        self.await_admission(secured, Muxer::Quic(session));
    }

    fn explain_quic_end(&self, reason: CloseReason) -> CloseReason {
        let is_early = match &self.phase {
            Phase::Open(streams) => self.now.saturating_duration_since(streams.since) < DENIAL_WINDOW,
            _ => true,
        };
        let is_unused = self.quic_ref().is_some_and(|session| !session.status.has_stream_input);

        match reason {
            // Unlike a GoAway, an ordinary close has no frame before it that would tell it from a denial.
            CloseReason::Remote { code: codes::connection::NO_ERROR | codes::connection::SHUTDOWN } => reason,
            _ if reason.limit().is_some() => reason,
            CloseReason::Remote { .. } if self.role == Role::Dialer && is_early && is_unused => {
                CloseReason::DeniedByRemote
            }
            CloseReason::KeepAliveTimeout if self.secured.is_none() => self.reason_of_upgrade_timeout(),
            reason => reason,
        }
    }

    pub(super) fn reason_of_upgrade_timeout(&self) -> CloseReason {
        match self.phase {
            Phase::QuicHandshake(_) if self.role == Role::Dialer && self.counters.bytes_received == 0 => {
                CloseReason::Failed { cause: NO_RESPONSE.to_string() }
            }
            _ => CloseReason::UpgradeTimeout,
        }
    }

    /// Closes a lingering connection that has nothing more to tell the peer.
    fn close_if_over(&mut self) {
        if matches!(self.phase, Phase::Lingering(_)) && self.quic().is_some_and(|session| session.quic.is_over()) {
            self.closed(CloseReason::Local);
        }
    }

    /// Tells the peer of the end, unless it knows. Without a code, it learns that data may be lost.
    pub(super) fn close_quic(&mut self, code: Option<u32>) {
        let now = self.now;
        let is_septa = self.is_septa();
        let receipts = self.receipts();
        if let Some(session) = self.quic() {
            let last_taken = session.last_taken();
            match code {
                Some(code) if is_septa => session.quic.close_after(now, code, last_taken, &receipts),
                _ => session.quic.close(now, code),
            }
            if code.is_none() {
                session.quic.leave();
            }
            session.may_transmit = true;
        }
    }
}
