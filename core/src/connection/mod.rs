//! One secure, multiplexed connection over any ordered byte stream.
//!
//! [`Connection`] runs the whole libp2p upgrade (multistream-select, Noise or TLS, multistream-select or early
//! muxer negotiation, Yamux) and then carries streams, each with its own negotiated protocol. In a host or a node, it
//! also runs over QUIC, which brings its own encryption and streams.

mod close;
pub mod codes;
mod config;
mod congestion;
mod datagrams;
mod delivery;
mod error;
mod event;
mod failure;
mod handshake;
mod intake;
mod last_use;
mod late_handshake;
mod mux;
mod negotiation;
mod open_retry;
mod phase;
mod private;
mod receive;
mod records;
mod reporting;
mod security;
mod stall;
mod stats;
mod status;
mod stream;
mod streams;
#[cfg(test)]
mod tests;
mod tracking;
mod transmit;
mod watchdog;
mod websocket;

pub(crate) use stall::SLEEP;

use alloc::{boxed::Box, vec::Vec};
use core::{fmt, time::Duration};

pub use close::DENIAL_WINDOW;
pub use config::{Admission, Config, DialSecurity, HandshakeMode, MAX_DRAIN_TIMEOUT, MIN_SEND_QUOTA, OwnHandshake};
pub use congestion::Congestion;
pub use delivery::Delivery;
pub use error::{
    CloseReason, DenyReason, HandshakeError, HandshakeRefusal, Layer, NoRoom, OpenError, ProtocolError, ReadError,
    RefuseReason, TransmitError, WriteError,
};
pub use event::Event;
pub(crate) use intake::{Allowance, End, Intake};
pub use negotiation::YAMUX;
pub use open_retry::open_retry_delay;
pub use records::{Framed, Opened, RecordOpener, RecordSealer};
pub use security::Security;
pub use stats::{MAX_COUNTED_PROTOCOLS, ProtocolStats, Stats, Usage};
pub use stream::Stream;
pub(crate) use streams::Losses;
pub use streams::MAX_ANSWER_DELAY;
pub use tracking::Tracking;

use crate::{
    ExpectedPeer, Instant, Link, ProtocolId, ProtocolSet, Role, Seed,
    buf::SpareBlocks,
    multistream::FirstBytes,
    noise, pnet,
    sync::Arc,
    time::{TimerKey, TimerTable, earlier},
    websocket::Framing,
    yamux,
};
#[doc(inline)]
pub use crate::{
    noise::{Credentials, KeyLog},
    yamux::{Config as YamuxConfig, KeepAlive, MIN_BULK_TRANSMIT, MemoryLimits, MemoryPool, Priority, StreamId},
};
use event::Events;
use handshake::ApplicationHandshake;
use negotiation::Negotiation;
use phase::{Clear, Phase};
use records::Records;
use reporting::Reporting;
use security::{Local, Prepared, Secured};
use stats::Counters;
use streams::{Context, Streams};
use watchdog::Watchdog;

/// `/noise`, the security protocol that connections offer by default (noise-libp2p).
pub const NOISE: ProtocolId = noise::PROTOCOL;

/// Shortest output buffer that [`Connection::poll_transmit`] accepts, in bytes.
pub const MIN_TRANSMIT: usize = 64;
/// Recommended length of the output buffer, in bytes: four records of a full frame each.
pub const TRANSMIT_BUFFER: usize = 4 * (16 * 1024 + 12 + 18);
/// Most bytes that one [`Connection::handle_recv`] takes, and most that are queued until admission. Stops an
/// authenticated peer that is not admitted yet from filling memory.
pub const MAX_RECV: usize = 128 * 1024;

/// One secure, multiplexed connection, driven by its owner.
///
/// # Driving it
///
/// * **Inputs**: [`handle_recv`](Self::handle_recv), [`handle_recv_eof`](Self::handle_recv_eof),
///   [`handle_reset`](Self::handle_reset), [`handle_failure`](Self::handle_failure),
///   [`handle_io_error`](Self::handle_io_error), [`handle_timeout`](Self::handle_timeout),
///   [`handle_transmit_blocked`](Self::handle_transmit_blocked),
///   [`handle_transmitted`](Self::handle_transmitted).
/// * **Commands**: [`open`](Self::open), [`accept`](Self::accept), [`stream`](Self::stream),
///   [`serve`](Self::serve), [`admit`](Self::admit), [`deny`](Self::deny), [`close`](Self::close); with
///   [an application handshake](HandshakeMode::Application) also [`handshake_send`](Self::handshake_send),
///   [`handshake_recv`](Self::handshake_recv), [`prepare`](Self::prepare), [`finalize`](Self::finalize),
///   [`reject`](Self::reject).
/// * **Outputs**: after any of these, check [`poll_transmit`](Self::poll_transmit) (if
///   [`wants_transmit`](Self::wants_transmit)), [`poll_timeout`](Self::poll_timeout) and
///   [`poll_event`](Self::poll_event), in any order. Then half-close the transport if
///   [`wants_shutdown`](Self::wants_shutdown), and drop it if [`is_closed`](Self::is_closed).
///
/// An open connection always takes input, even while the application does not read, because window updates of other
/// streams can follow unread data. Memory is bounded by the credit that this end grants. Only a connection that waits
/// for admission can return 0 from [`recv_room`](Self::recv_room).
///
/// # Errors
///
/// A mistake of the caller is a typed `Err`. A violation by the peer ends the connection: [`Event::Closed`] follows,
/// and [`close_reason`](Self::close_reason) names the rule.
pub struct Connection {
    role: Role,
    config: Arc<Config>,
    credentials: Arc<Credentials>,
    /// Protocols that inbound streams can negotiate now.
    served: ProtocolSet,
    /// The latest `now` seen.
    now: Instant,
    phase: Phase,
    /// Output of the negotiation and the handshake, sent unencrypted.
    clear_output: Vec<u8>,
    /// Plaintext that is sealed and sent before any output of the session.
    sealed_output: Vec<u8>,
    records: Records,
    websocket: Option<Box<Framing>>,
    /// `None` outside a private network.
    pnet: Option<Box<pnet::Cipher>>,
    secured: Option<Box<Secured>>,
    /// `None` if the handshake is automatic.
    handshake: Option<Box<ApplicationHandshake>>,
    timers: TimerTable<Timer, TIMERS>,
    events: Events,
    /// Boxed because it is large and usually absent.
    reason: Option<Box<CloseReason>>,
    /// When the transport last refused bytes. While it does, when that began.
    blocked_at: Option<Instant>,
    /// Bytes received since the connection started to linger.
    discarded: u32,
    counters: Counters,
    /// State already reported to the node, if there is one.
    reporting: Option<Box<Reporting>>,
}

/// The timers of the connection itself. The session and the negotiations keep their own.
#[derive(Clone, Copy)]
enum Timer {
    /// From creation to `Open`.
    Upgrade,
    /// From `Open` to `Ready`.
    Handshake,
    /// While the transport refuses bytes.
    WriteStall,
    /// From `retire`, until the next check of the streams.
    Retire,
    /// From `close` or `reject`, until the next check of the outstanding data.
    Drain,
    /// From the last byte out until the peer's end of stream.
    Linger,
    /// Until the next check for silence.
    Watchdog,
}

const TIMERS: usize = 7;

impl TimerKey for Timer {
    fn index(self) -> usize {
        self as usize
    }
}

impl Connection {
    /// Creates a connection over a transport that was established at `now`.
    pub fn new(mut link: Link, config: Arc<Config>, credentials: Arc<Credentials>, now: Instant) -> Self {
        let mut framing = link.websocket.take().map(|setup| Framing::new(*setup, &mut link.seed).map(Box::new));
        let (mut connection, expected, mut seed) = Self::without_phase(link, config, credentials, now);
        if let Some(key) = connection.credentials.swarm_key() {
            connection.pnet = Some(key.start(connection.role, &mut seed, &mut connection.clear_output));
            if let Some(Ok(framing)) = &mut framing {
                framing.is_private = true;
            }
        }

        let local = Local { role: connection.role, config: &connection.config, credentials: &connection.credentials };
        let (negotiation, handshake) =
            Prepared::new(local, expected, seed.child("noise handshake"), &mut connection.clear_output);
        connection.phase = Phase::Negotiating(Box::new(Clear { negotiation, handshake, first: FirstBytes::default() }));
        match framing.transpose() {
            Ok(framing) => connection.websocket = framing,
            Err(error) => connection.closed(CloseReason::Protocol(error.into())),
        }
        connection
    }

    /// Creates a connection whose first phase the caller sets, and returns what its handshake needs.
    fn without_phase(
        link: Link,
        mut config: Arc<Config>,
        credentials: Arc<Credentials>,
        now: Instant,
    ) -> (Self, ExpectedPeer, Seed) {
        let Link { role, expected, seed, id, keeps_streams, is_pinned, .. } = link;
        if keeps_streams {
            Arc::make_mut(&mut config).retire_timeout = Duration::MAX;
        }
        let mut timers = TimerTable::default();
        timers.set(Timer::Upgrade, now.saturating_add(config.upgrade_timeout));
        let handshake = config.handshake_timeout().map(|_| Box::new(ApplicationHandshake::new(&config)));
        let watchdog = Watchdog::new(config.yamux.keep_alive.is_some(), is_pinned);
        let connection = Self {
            role,
            served: handshake.as_ref().map_or_else(|| config.protocols.clone(), |handshake| handshake.served()),
            config,
            credentials,
            now,
            phase: Phase::Closed(None),
            clear_output: Vec::new(),
            sealed_output: Vec::new(),
            records: Records::None,
            websocket: None,
            pnet: None,
            secured: None,
            handshake,
            timers,
            events: Events::default(),
            reason: None,
            blocked_at: None,
            discarded: 0,
            counters: Counters::default(),
            reporting: id.map(|_| Box::new(Reporting::new(watchdog))),
        };
        (connection, expected, seed)
    }

    /// The earliest instant at which [`handle_timeout`](Self::handle_timeout) has something to do.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let streams = match &self.phase {
            Phase::Open(streams) => streams.poll_timeout(),
            Phase::Closed(_) => None,
            _ => self.quic_ref().and_then(|session| session.poll_timeout()),
        };
        earlier(self.timers.next(), streams)
    }

    /// Processes everything that is due at `now`. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        let now = self.now;
        self.check_use();
        if let Some(deadline) = self.timers.get(Timer::Upgrade)
            && self.timers.expire(Timer::Upgrade, now)
        {
            return self.upgrade_timed_out(deadline);
        }
        if self.timers.expire(Timer::WriteStall, now) {
            self.write_stall_timed_out();
        }
        if self.timers.expire(Timer::Handshake, now) {
            self.fail_handshake(CloseReason::HandshakeTimeout);
        }
        if self.timers.expire(Timer::Retire, now) {
            self.retire_timed_out();
        }
        if self.timers.expire(Timer::Drain, now) {
            self.drain_timed_out();
        }
        if self.timers.expire(Timer::Watchdog, now) {
            match self.phase {
                Phase::Secured(_) => self.check_listener(),
                _ => self.watchdog_timed_out(),
            }
        }
        if self.timers.expire(Timer::Linger, now) {
            return self.closed(CloseReason::Local);
        }
        if let Some((streams, mut cx)) = self.open_parts() {
            if streams.session.handle_timeout(now).is_err() {
                return self.closed(CloseReason::KeepAliveTimeout);
            }
            streams.expire_negotiations(now, &mut cx);
        } else if let Some(session) = self.quic() {
            let _ = session.handle_timeout(now);
        }
        self.after_quic();
    }

    /// Whether [`poll_event`](Self::poll_event) may have an event. False means that it has none, true that one is
    /// likely. Cheap enough to call after every operation.
    #[must_use]
    #[inline]
    pub fn may_have_event(&self) -> bool {
        !self.events.is_empty() || self.has_session_events()
    }

    /// Whether the session has something to report.
    fn has_session_events(&self) -> bool {
        matches!(&self.phase, Phase::Open(streams) if streams.session.has_events())
    }

    /// Returns the next event, if any.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        // The session reports free quota after sending, and free slots after releasing a stream, only here.
        if self.has_session_events() {
            self.after_input();
        }
        loop {
            let event = self.events.pop()?;
            let due = match (&event, &mut self.handshake) {
                (Event::HandshakeReadable, Some(handshake)) => handshake.take_event(),
                _ => self.streams_mut().0.is_none_or(|streams| streams.take_event(&event)),
            };
            if due {
                return Some(event);
            }
        }
    }

    /// Opens a stream and proposes `protocols` in this order.
    ///
    /// With a single protocol the negotiation is optimistic: data can be written at once and is sent together with the
    /// proposal. With several, writing is blocked until one is agreed. [`Event::Negotiated`] or [`Event::Refused`]
    /// follows. [`open_retry_delay`] tells whether to ask again after a refusal.
    pub fn open(&mut self, now: Instant, protocols: &[ProtocolId]) -> Result<StreamId, OpenError> {
        self.advance(now);
        let negotiation = Negotiation::of_outbound_stream(protocols)?;
        if let Some(reason) = self.lost() {
            return Err(OpenError::ConnectionLost(reason));
        }

        let is_open = self.is_open();
        let may_open = self.may_open(protocols);
        let max_streams = self.config.yamux.max_streams;
        let Some((streams, mut cx)) = self.open_parts() else { return Err(OpenError::NotOpen) };
        if !is_open || streams.retiring.is_some() {
            return Err(OpenError::Closing);
        }
        if !may_open {
            streams.opening.arm();
            return Err(OpenError::NotReady);
        }

        let opened = streams.open(negotiation, yamux::Purpose::Unsolicited, protocols.first(), &mut cx);
        streams.make_room(max_streams, opened == Err(yamux::OpenError::Blocked), cx.events);
        match opened {
            Err(yamux::OpenError::Blocked) => streams.opening.arm(),
            Err(yamux::OpenError::IdsExhausted) => self.report_lack_of_ids(),
            _ => {}
        }
        opened.map_err(|error| match error {
            yamux::OpenError::Blocked => OpenError::Blocked,
            yamux::OpenError::IdsExhausted => OpenError::IdsExhausted,
            yamux::OpenError::GoneAway | yamux::OpenError::Closing => OpenError::Closing,
        })
    }

    #[cfg(test)]
    pub(crate) fn use_up_stream_ids(&mut self) {
        self.any_streams().and_then(|streams| streams.session.yamux_mut()).unwrap().next_id = None;
    }

    /// Returns the next inbound stream whose protocol is agreed. After `None`, [`Event::Incoming`] announces the next
    /// one.
    ///
    /// Streams that arrived before the connection closed can still be accepted afterwards, to read their data.
    pub fn accept(&mut self) -> Option<StreamId> {
        loop {
            let (Phase::Open(streams) | Phase::Lingering(Some(streams)) | Phase::Closed(Some(streams))) =
                &mut self.phase
            else {
                return None;
            };
            let id = streams.accept(&mut self.events)?;
            if !streams.drops_input {
                return Some(id);
            }

            let mut refused = self.stream(id);
            refused.reset(codes::stream::NOT_HANDLED);
            refused.release();
        }
    }

    /// Keeps all further streams and all unread data from the application, because the node has banned the peer.
    ///
    /// Reads are blocked until the connection has ended, and then fail. An earlier error would make the reader reset its
    /// stream, and with it the output that the close still delivers.
    #[doc(hidden)]
    pub fn drop_input(&mut self) {
        if let Some(streams) = self.any_streams() {
            streams.drops_input = true;
        }
    }

    /// Borrows the stream `id`. If it does not exist, calls on it return an error.
    pub fn stream(&mut self, id: StreamId) -> Stream<'_> {
        Stream { connection: self, id }
    }

    /// Replaces the set of protocols that inbound streams can negotiate. Takes effect at once, or as soon as the
    /// application handshake is done.
    pub fn serve(&mut self, protocols: ProtocolSet) {
        self.served = match &mut self.handshake {
            Some(handshake) => handshake.serve(protocols),
            None => protocols,
        };
    }

    /// Admits the authenticated peer. Does nothing unless admission is pending.
    pub fn admit(&mut self, now: Instant) {
        self.advance(now);
        if let Phase::Secured(upgrade) = &mut self.phase {
            upgrade.admitted = true;
            self.open_if_ready();
        }
    }

    /// Moves the full-size blocks of `spares` to the connection's own list, which supplies and takes back blocks for
    /// stream data.
    ///
    /// For a driver that shares blocks among many connections. Does nothing unless the connection is open or draining.
    #[doc(hidden)]
    pub fn lend_spare_blocks(&mut self, spares: &mut SpareBlocks) {
        if let Phase::Open(streams) = &mut self.phase
            && let Some(session) = streams.session.yamux_mut()
        {
            session.lend_spare_blocks(spares);
        }
    }

    /// Moves the full-size blocks of the connection's list to `spares`, and frees those for which there is no room.
    #[doc(hidden)]
    pub fn reclaim_spare_blocks(&mut self, spares: &mut SpareBlocks) {
        if let Phase::Open(streams) = &mut self.phase
            && let Some(session) = streams.session.yamux_mut()
        {
            session.reclaim_spare_blocks(spares);
        }
    }

    fn advance(&mut self, now: Instant) {
        self.check_stall(now);
        self.now = self.now.max(now);
    }

    /// The streams, in any phase that has them.
    fn streams(&self) -> Option<&Streams> {
        match &self.phase {
            Phase::Open(streams) | Phase::Lingering(Some(streams)) | Phase::Closed(Some(streams)) => Some(streams),
            _ => None,
        }
    }

    /// The streams, and the close reason if the connection can no longer send or receive.
    fn streams_mut(&mut self) -> (Option<&mut Streams>, Option<CloseReason>) {
        let lost = self.lost();
        (self.any_streams(), lost)
    }

    /// The streams, in any phase that has them.
    fn any_streams(&mut self) -> Option<&mut Streams> {
        match &mut self.phase {
            Phase::Open(streams) | Phase::Lingering(Some(streams)) | Phase::Closed(Some(streams)) => Some(streams),
            _ => None,
        }
    }

    /// Whether the connection can no longer send or receive.
    fn is_lost(&self) -> bool {
        matches!(self.phase, Phase::Lingering(_) | Phase::Closed(_)) && self.reason.is_some()
    }

    /// The close reason if the connection can no longer send or receive.
    #[cold]
    fn lost(&self) -> Option<CloseReason> {
        match self.phase {
            Phase::Lingering(_) | Phase::Closed(_) => self.close_reason().cloned(),
            _ => None,
        }
    }

    /// The streams of an open connection, together with the state that they borrow from it.
    fn open_parts(&mut self) -> Option<(&mut Streams, Context<'_>)> {
        let blocked_at = self.last_blocked();
        let Phase::Open(streams) = &mut self.phase else { return None };
        let cx = Context {
            events: &mut self.events,
            counters: &mut self.counters,
            served: &self.served,
            handshake: self.handshake.as_deref_mut().map(|handshake| &mut handshake.progress),
            role: self.role,
            peer: self.secured.as_ref().map(|secured| &secured.peer),
            now: self.now,
            negotiation_timeout: self.config.negotiation_timeout,
            linger_timeout: self.config.yamux.linger_timeout,
            blocked_at,
        };
        Some((streams, cx))
    }

    fn reset_stream(&mut self, id: StreamId, code: u32) {
        if let Phase::Open(streams) = &mut self.phase {
            streams.reset(id, code, &mut self.events);
        }
    }

    fn release_stream(&mut self, id: StreamId) {
        match &mut self.phase {
            Phase::Open(streams) | Phase::Lingering(Some(streams)) | Phase::Closed(Some(streams)) => {
                streams.release(id, &mut self.events);
            }
            _ => {}
        }
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("role", &self.role)
            .field("peer", &self.peer())
            .field("open", &self.is_open())
            .field("reason", &self.close_reason())
            .finish_non_exhaustive()
    }
}
