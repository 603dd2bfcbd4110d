//! The streams of a QUIC connection, with the calls, errors and events of a Yamux session.

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{mem, net::IpAddr, time::Duration};

use super::{
    Connection, Event, Path, Status,
    stream::{Input, Output, Stream, from_wire, to_wire},
    window::Window,
};
use crate::{
    Instant, ProtocolId, Role,
    buf::SpareBlocks,
    collections::{OrdMap, OrdSet},
    connection::{CloseReason, codes},
    node::UndeliveredCause,
    sync::Arc,
    time::earlier,
    yamux::{
        self, Account, DroppedOutputs, KeepAliveTimeout, MAX_PAUSED_CHECKS, MAX_UNREAD_WITHOUT_PLACE,
        MAX_WITHOUT_PLACE, OpenError, Outcome, StreamId, StreamStats,
    },
};

/// A released stream is aborted after this many checks without progress, which are a
/// [`linger_timeout`](yamux::Config::linger_timeout) apart.
const LINGER_CHECKS: u8 = 2;

/// Buffers the streams of a QUIC library, so that they behave as those of Yamux do.
///
/// A write is queued whatever the peer's credit. Input is taken as it arrives, so it counts in the node's pool, and
/// stays readable after a reset or the end of the connection.
pub(crate) struct Session {
    pub(crate) quic: Box<dyn Connection>,
    pub(super) config: Arc<yamux::Config>,
    pub(super) now: Instant,
    pub(crate) status: Status,
    pub(crate) last_received: Instant,
    /// When data of any stream was last taken from the library.
    pub(super) last_input: Instant,
    /// The addresses at the last [`update_path`](Self::update_path).
    pub(crate) path: Path,
    /// Whether they have changed since the node was told.
    pub(crate) is_path_unreported: bool,
    /// The streams that this end has opened. They have a limit of their own, since the peer's are already granted.
    outbound: usize,
    /// The number of streams that no longer count against a limit.
    without_place: u16,
    pub(super) streams: OrdMap<StreamId, Box<Stream>>,
    /// At most three for each stream, and two others.
    pub(super) events: VecDeque<yamux::Event>,
    /// The streams that have output and may have credit, by [`Stream::place`].
    pub(super) ready: OrdSet<(u8, u64, StreamId)>,
    pub(super) turns: u64,
    /// How often a stream had input. Wraps around.
    inputs: u32,
    pub(super) account: Account,
    pub(super) window: Window,
    /// Always empty. The library takes blocks for good, so keeping others would only cost memory.
    pub(super) spares: SpareBlocks,
    /// The library does not tell whether it has output, so this is set by whatever may cause some.
    pub(crate) may_transmit: bool,
    /// The result of the last [`check_flushed`](Self::check_flushed).
    pub(super) is_flushed: bool,
    /// Until the connection has taken it.
    pub(crate) secured: Option<Event>,
    /// Until the connection has taken it.
    pub(crate) ended: Option<CloseReason>,
    pub(crate) dropped: DroppedOutputs,
    /// The protocol of watched input that was dropped, until the connection has reported it.
    pub(crate) unread: Option<Box<ProtocolId>>,
    check_released_at: Option<Instant>,
    refusing: Option<u32>,
    /// The highest number of a forgotten inbound stream that may have been handled.
    last_forgotten: u32,
    pub(super) has_unsent_refusals: bool,
    /// Once the connection drains: since when, and the acknowledgements at the last check.
    draining: Option<(Instant, u64)>,
    open_armed: bool,
    incoming_armed: bool,
    pub(super) is_over: bool,
}

impl Session {
    pub(crate) fn new(quic: Box<dyn Connection>, config: Arc<yamux::Config>, now: Instant) -> Self {
        Self {
            path: quic.path(),
            is_path_unreported: false,
            outbound: 0,
            without_place: 0,
            quic,
            now,
            status: Status::default(),
            last_received: now,
            last_input: now,
            streams: OrdMap::new(),
            events: VecDeque::new(),
            ready: OrdSet::new(),
            turns: 0,
            inputs: 0,
            account: Account::new(config.memory.clone()),
            window: Window::new(&config, now),
            spares: SpareBlocks::new(0),
            may_transmit: true,
            is_flushed: false,
            secured: None,
            ended: None,
            dropped: DroppedOutputs::default(),
            unread: None,
            check_released_at: None,
            refusing: None,
            last_forgotten: 0,
            has_unsent_refusals: false,
            draining: None,
            open_armed: false,
            incoming_armed: true,
            is_over: false,
            config,
        }
    }

    /// Processes the queued datagrams, and returns their length.
    pub(crate) fn handle_datagrams(&mut self, now: Instant) -> usize {
        self.now = self.now.max(now);
        let len = self.quic.handle_datagrams(self.now);
        if len > 0 {
            let before = mem::replace(&mut self.status, self.quic.status());
            self.window.handle_received(len, self.rtt());
            if self.status.frames_received != before.frames_received {
                self.last_received = self.now;
            }
            self.take_events();
        }
        len
    }

    /// Follows the library's addresses. Returns true if the dialer may have a new one.
    pub(crate) fn update_path(&mut self) -> bool {
        let before = mem::replace(&mut self.path, self.quic.path());
        self.is_path_unreported |= self.path != before;
        self.path.remote != before.remote || self.path.challenges != before.challenges
    }

    pub(crate) fn admit_ip(&mut self, ip: IpAddr, is_admitted: bool) {
        self.quic.admit_ip(ip, is_admitted);
        self.take_events();
    }

    /// Never fails: the library detects a silent peer, and the session has then [ended](Self::ended).
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> Result<(), KeepAliveTimeout> {
        self.now = self.now.max(now);
        if self.quic.poll_timeout().is_some_and(|deadline| deadline <= self.now) {
            self.quic.handle_timeout(self.now);
            self.take_events();
        }
        if self.check_released_at.take_if(|at| *at <= self.now).is_some() {
            self.check_released();
        }
        Ok(())
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.quic.poll_timeout(), self.check_released_at)
    }

    pub(super) fn take_events(&mut self) {
        self.may_transmit = true;
        while let Some(event) = self.quic.poll_event() {
            match event {
                Event::Secured { .. } => self.secured = Some(event),
                Event::Incoming if mem::take(&mut self.incoming_armed) => self.events.push_back(yamux::Event::Incoming),
                Event::Incoming => {}
                Event::MayOpen => self.unblock_open(),
                Event::Readable(id) => {
                    self.inputs = self.inputs.wrapping_add(1);
                    if let Some(id) = from_wire(id) {
                        self.handle_readable(id);
                    }
                }
                Event::Writable(id) => {
                    if let Some(id) = from_wire(id) {
                        self.schedule(id);
                    }
                }
                Event::Delivered(id) => self.end_output(id, Output::Delivered),
                Event::Stopped(id, code) => {
                    // The stream counts against the peer's limit until this end has aborted it (RFC 9000, section 3.5).
                    self.quic.reset(id, code);
                    self.end_output(id, Output::Stopped(code));
                }
                Event::Ended(reason) => self.ended = Some(reason),
            }
        }
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    pub(crate) fn poll_event(&mut self) -> Option<yamux::Event> {
        self.events.pop_front()
    }

    pub(crate) fn open(&mut self) -> Result<StreamId, OpenError> {
        let opened = (self.outbound < self.config.max_streams).then(|| self.quic.open()).flatten();
        self.open_armed = opened.is_none();
        let wire = opened.ok_or(OpenError::Blocked)?;
        let id = from_wire(wire).ok_or(OpenError::IdsExhausted)?;
        self.streams.insert(id, Box::new(Stream { read_armed: true, ..Stream::default() }));
        self.outbound = self.outbound.saturating_add(1);
        Ok(id)
    }

    pub(crate) fn accept(&mut self) -> Option<StreamId> {
        while let Some(wire) = self.quic.accept() {
            match (from_wire(wire), self.refusing) {
                (Some(id), None) => {
                    self.streams.insert(id, Box::new(Stream { is_inbound: true, ..Stream::default() }));
                    self.handle_readable(id);
                    // The event may have come before the stream was known here.
                    if let Some(code) = self.quic.stopped(wire) {
                        self.quic.reset(wire, code);
                        self.end_output(wire, Output::Stopped(code));
                    }
                    return Some(id);
                }
                (_, code) => {
                    self.abort(wire, code.unwrap_or(codes::stream::RESOURCE_LIMIT));
                    self.quic.grant_stream();
                }
            }
        }
        self.incoming_armed = true;
        None
    }

    pub(crate) fn refuse_inbound(&mut self, code: u32) {
        self.refusing = Some(code);
        self.may_transmit = true;
    }

    pub(crate) fn begin_drain(&mut self, now: Instant) {
        self.draining = Some((now, self.status.acks_received));
    }

    /// When the drain has begun, if the library has all output and the peer has acknowledged some since the last call.
    pub(crate) fn draining_since(&mut self) -> Option<Instant> {
        self.streams.values().all(|stream| stream.queued() == 0).then_some(())?;
        let (since, acks) = self.draining.as_mut()?;
        (mem::replace(acks, self.status.acks_received) != self.status.acks_received).then_some(*since)
    }

    pub(crate) fn reset(&mut self, id: StreamId, code: u32) {
        if self.held(id).is_none() {
            return;
        }

        let last_forgotten = self.last_forgotten;
        self.abort(to_wire(id), code);
        self.forget(id);
        if code == codes::stream::NOT_HANDLED {
            self.last_forgotten = last_forgotten;
        }
        // A close would discard these resets, and with them what they tell.
        self.has_unsent_refusals |=
            matches!(code, codes::stream::NOT_HANDLED | codes::stream::UNREAD) || codes::stream::is_receipt(code);
    }

    /// The highest number of an inbound stream that may have been handled, or 0.
    pub(crate) fn last_taken(&self) -> u32 {
        let inbound = self.streams.iter().filter(|(_, stream)| stream.is_inbound);
        inbound.map(|(id, _)| id.get()).fold(self.last_forgotten, u32::max)
    }

    pub(crate) fn release_with_limit(&mut self, id: StreamId, max_discarded: u64) {
        let is_over = self.is_over;
        let check_at = self.now.saturating_add(self.config.linger_timeout);
        let Some(stream) = self.held(id) else { return };
        if stream.output == Output::Open || is_over {
            return self.reset(id, codes::stream::NO_ERROR);
        }

        stream.max_discarded = max_discarded;
        stream.released = Some((stream.stats.bytes_sent, 0));
        self.check_released_at.get_or_insert(check_at);
        self.discard_input(id, codes::stream::NO_ERROR);
    }

    /// Makes the first input that the stream discards set `unread`.
    pub(crate) fn watch_input(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.is_input_watched = true;
        }
    }

    /// Aborts released streams whose peer grants no credit or never finishes.
    fn check_released(&mut self) {
        let mut stuck = Vec::new();
        for (id, stream) in &mut self.streams {
            let is_tracked = stream.has_tracked_queue();
            let is_awaited = self.draining.is_some() && stream.purpose.is_of_application();
            let Some((sent, checks)) = &mut stream.released else { continue };
            // What the library holds is under way, however slow the line is.
            let has_moved = mem::replace(sent, stream.stats.bytes_sent) != *sent || stream.output == Output::Finished;
            *checks = if has_moved { 0 } else { checks.saturating_add(1) };
            // A close has its own limits.
            if is_tracked && self.draining.is_none() && *checks >= LINGER_CHECKS + MAX_PAUSED_CHECKS {
                self.dropped.push(*id, &mut stream.output_state, Outcome::Lost(UndeliveredCause::NotTaken));
                stuck.push(*id);
            } else if !is_tracked && !is_awaited && *checks >= LINGER_CHECKS {
                stuck.push(*id);
            }
            self.check_released_at = Some(self.now.saturating_add(self.config.linger_timeout));
        }
        for id in stuck {
            self.abort(to_wire(id), codes::stream::NO_ERROR);
            self.forget(id);
        }
    }

    fn abort(&mut self, wire: u64, code: u32) {
        self.quic.reset(wire, code);
        self.quic.stop(wire, code);
        self.may_transmit = true;
    }

    /// Forgets a released stream once both of its halves are over.
    pub(super) fn forget_if_done(&mut self, id: StreamId) {
        let is_done =
            |stream: &Stream| stream.released.is_some() && stream.is_output_over() && stream.input != Input::Open;
        if self.streams.get(&id).is_some_and(|stream| is_done(stream)) {
            self.forget(id);
        }
    }

    fn forget(&mut self, id: StreamId) {
        let Some(stream) = self.streams.remove(&id) else { return };
        self.ready.remove(&stream.place(id));
        self.account.recount(stream.recv.capacity(), 0);
        self.account.recount_unsent(stream.send_memory(), 0);
        self.window.lagging = self.window.lagging.saturating_sub(stream.lag);
        if stream.window.withheld > 0 {
            self.quic.withhold(to_wire(id), 0);
        }

        if stream.is_inbound {
            self.last_forgotten = self.last_forgotten.max(id.get());
        }
        if stream.has_freed_place {
            self.without_place = self.without_place.saturating_sub(1);
        } else {
            self.return_place(stream.is_inbound);
        }
    }

    pub(crate) fn hand_out(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.is_handed_out = true;
        }
        self.check_reset(id);
    }

    /// Tells the application of a reset, and frees the stream's place once both halves are over.
    pub(super) fn check_reset(&mut self, id: StreamId) {
        let Some(stream) = held(&mut self.streams, id).filter(|stream| stream.is_reset()) else { return };
        if mem::take(&mut stream.reset_armed) {
            self.events.push_back(yamux::Event::Writable(id));
        }

        let is_over = stream.is_output_over() && stream.input != Input::Open;
        let can_free = self.without_place < MAX_WITHOUT_PLACE && stream.recv.len() <= MAX_UNREAD_WITHOUT_PLACE;
        if stream.is_handed_out && is_over && can_free && !mem::replace(&mut stream.has_freed_place, true) {
            let is_inbound = stream.is_inbound;
            self.without_place = self.without_place.saturating_add(1);
            self.return_place(is_inbound);
        }
    }

    /// Replaces the settings with some that allow more streams.
    pub(crate) fn widen(&mut self, config: yamux::Config) {
        for _ in self.config.max_streams..config.max_streams {
            self.quic.grant_stream();
        }
        self.config = Arc::new(config);
        self.may_transmit = true;
        self.unblock_open();
    }

    fn return_place(&mut self, is_inbound: bool) {
        if is_inbound {
            self.quic.grant_stream();
            self.may_transmit = true;
        } else {
            self.outbound = self.outbound.saturating_sub(1);
            self.unblock_open();
        }
    }

    fn unblock_open(&mut self) {
        self.events.extend(mem::take(&mut self.open_armed).then_some(yamux::Event::OpenUnblocked));
    }

    /// Returns a stream that was not released.
    pub(super) fn held(&mut self, id: StreamId) -> Option<&mut Stream> {
        held(&mut self.streams, id)
    }

    /// Drops the output, and keeps all input readable.
    pub(crate) fn end(&mut self) {
        if mem::replace(&mut self.is_over, true) {
            return;
        }

        self.check_released_at = None;
        for id in Vec::from_iter(self.streams.keys().copied()) {
            self.fill(id, usize::MAX);
            match held(&mut self.streams, id) {
                Some(stream) => stream.drop_unsent(&mut self.account),
                None => self.forget(id),
            }
        }

        self.ready.clear();
        self.account.give_back(usize::MAX);
    }

    /// Asks for a sign of life. Returns false if keep-alive is off.
    pub(crate) fn probe(&mut self) -> bool {
        self.quic.ping();
        self.may_transmit = true;
        self.config.keep_alive.is_some()
    }

    /// A number that changes when streams carry data.
    #[allow(clippy::cast_possible_truncation, reason = "it wraps around")]
    pub(crate) fn traffic(&self) -> u32 {
        self.inputs.wrapping_add(self.turns as u32)
    }

    /// Whether the response is outstanding on a stream that the end with `role` has opened and finished.
    pub(crate) fn awaits_response(&self, role: Role) -> bool {
        let is_half_closed = |stream: &Stream| stream.output != Output::Open && stream.input == Input::Open;
        self.streams
            .iter()
            .any(|(id, stream)| is_half_closed(stream) && id.is_dialer_initiated() == (role == Role::Dialer))
    }

    pub(crate) fn rtt(&self) -> Option<Duration> {
        (self.status.acks_received > 0).then_some(self.status.rtt)
    }

    /// A number that increases with each measurement of [`rtt`](Self::rtt).
    pub(crate) fn last_pong(&self) -> u32 {
        u32::try_from(self.status.acks_received).unwrap_or(u32::MAX)
    }

    pub(crate) fn stream_count(&self) -> usize {
        self.streams.len()
    }

    pub(crate) fn stream_stats(&self, id: StreamId) -> Option<StreamStats> {
        self.streams.get(&id).map(|stream| stream.stats)
    }

    /// The queues, without what the library holds.
    pub(crate) fn memory_used(&self) -> usize {
        let output = self.streams.values().map(|stream| stream.send.capacity().saturating_add(stream.head.len()));
        output.fold(self.account.used(), usize::saturating_add)
    }
}

pub(super) fn held(streams: &mut OrdMap<StreamId, Box<Stream>>, id: StreamId) -> Option<&mut Stream> {
    streams.get_mut(&id).map(|stream| &mut **stream).filter(|stream| stream.released.is_none())
}
