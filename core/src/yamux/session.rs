//! The session: its state, getters, timers and events.

use alloc::boxed::Box;
use core::time::Duration;

use super::{
    Config, DroppedOutputs, KeepAliveTimeout, OutputState, StreamId, StreamStats, Violation,
    backlog::BacklogLimit,
    flood::FloodGuard,
    keep_alive::{PingId, Pinger},
    lingering::Lingering,
    memory::Account,
    owed::Owed,
    receipts::RemoteClose,
    receive::Parser,
    scheduler::{Popped, Ready, Ring, Streams},
    stream::RingName,
};
use crate::{Instant, ProtocolId, Role, buf::SpareBlocks, collections::RareList, sync::Arc, time::earlier};

/// A Yamux session over an ordered, secure byte stream.
///
/// Bytes from the transport go into [`handle_recv`](Self::handle_recv); bytes for it come from
/// [`poll_transmit`](Self::poll_transmit). After any call that takes `&mut self`, check for output
/// ([`wants_transmit`](Self::wants_transmit)), a new timeout and events.
///
/// The application calls [`open`](Self::open), [`accept`](Self::accept), `read*`, `write*`, [`finish`](Self::finish),
/// [`reset`](Self::reset), [`stop`](Self::stop) and, when it no longer needs a stream, [`release`](Self::release).
///
/// An event is emitted once after a call returned `Blocked` and the condition changed, and once initially when data is
/// waiting. So at most two events are queued for each live stream, and three others.
#[derive(Debug)]
#[doc(alias("StreamMuxer", "multiplexer"))]
pub struct Session {
    pub(super) config: Arc<Config>,
    pub(super) role: Role,
    pub(super) now: Instant,
    /// When the last input arrived; initially when the session was created.
    pub(crate) last_received: Instant,
    /// When the remote last showed that it reads, by credit or a sign of life; initially the time of creation.
    pub(crate) last_granted: Instant,
    pub(super) streams: Streams,
    /// Id of the next stream that we open; `None` once all are used.
    pub(crate) next_id: Option<StreamId>,
    /// Streams that we opened and the remote has not acknowledged.
    pub(super) unacknowledged: u32,
    /// The number of streams for which a host with a bounded heap has room.
    pub(super) allowed_streams: Option<u16>,
    /// The credit with which each stream starts. Less than usual if the remote has asked for that.
    pub(crate) initial_credit: u32,
    pub(super) accept_queue: Ring,
    pub(super) events: Ring,
    pub(super) control: Ring,
    pub(super) ready: Ready,
    /// Boxed because most sessions never have one.
    pub(super) backlog_limit: Option<Box<BacklogLimit>>,
    pub(super) owed: Owed,
    pub(super) parser: Parser,
    pub(super) pinger: Pinger,
    /// The latest tracked stream of each protocol that was forgotten, and the ping that confirms its data.
    pub(super) forgotten: RareList<(OutputState, PingId)>,
    pub(crate) dropped: DroppedOutputs,
    /// The number of streams that no longer count against the limit.
    pub(super) without_place: u16,
    /// The protocol of watched input that was dropped, until the connection has reported it.
    pub(crate) unread: Option<Box<ProtocolId>>,
    /// Whether the remote is known to accept a window update for a stream that does not exist.
    pub(crate) takes_signs_of_life: bool,
    pub(super) is_sign_of_life_due: bool,
    pub(super) lingering: Lingering,
    pub(super) flood: FloodGuard,
    pub(super) account: Account,
    pub(super) spares: SpareBlocks,
    /// Body bytes that may be in flight for streams that we forgot.
    pub(super) closed_stream_credit: u64,
    /// Code with which inbound streams are refused, if they are.
    pub(super) refusing: Option<u32>,
    pub(super) own_go_away: OwnGoAway,
    /// Boxed, because it exists only at the end.
    pub(crate) remote_close: Option<Box<RemoteClose>>,
    pub(super) failed: Option<Violation>,
    pub(super) open_armed: bool,
    pub(super) incoming_armed: bool,
    pub(super) pending: PendingEvents,
    pub(super) stats: SessionStats,
}

/// Reports that an operation became possible. Carries no payload.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Event {
    /// [`Session::accept`] has a stream.
    Incoming,
    /// A read returns data, the end of the stream or a reset.
    Readable(StreamId),
    /// A write takes data or fails.
    Writable(StreamId),
    /// [`Session::open`] can be tried again.
    OpenUnblocked,
    /// The remote is going away. Most peers drop all streams at once; treat the connection as closed.
    GoAway {
        /// The remote's reason: 0 normal, 1 protocol error, 2 internal error, others by convention.
        code: u32,
    },
}

/// Traffic counters of a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SessionStats {
    /// Body bytes framed.
    pub bytes_sent: u64,
    /// Body bytes received, those for unknown streams included.
    pub bytes_received: u64,
    /// Frames of every type framed.
    pub frames_sent: u64,
    /// Frames of every type received.
    pub frames_received: u64,
    /// Streams that we opened.
    pub streams_opened: u64,
    /// Streams that the remote opened and we admitted.
    pub streams_received: u64,
    /// Streams that the remote opened and we refused.
    pub streams_refused: u64,
    /// Body bytes received for streams that were reset, forgotten or refused.
    pub bytes_discarded: u64,
    /// Pongs that answer no ping of ours.
    pub unexpected_pongs: u64,
    /// Streams reset because the remote sent data after its FIN.
    pub data_after_fin: u64,
    /// Streams reset because receive memory was short; see
    /// [`MemoryLimits::hard_cap`](super::MemoryLimits::hard_cap).
    pub streams_shed: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OwnGoAway {
    None,
    Queued(u32),
    Sent,
}

/// Events that do not belong to a stream.
#[derive(Debug, Default)]
pub(super) struct PendingEvents {
    pub(super) incoming: bool,
    pub(super) open_unblocked: bool,
    pub(super) go_away: Option<u32>,
}

impl PendingEvents {
    fn is_any(&self) -> bool {
        self.incoming || self.open_unblocked || self.go_away.is_some()
    }

    fn take(&mut self) -> Option<Event> {
        if core::mem::take(&mut self.incoming) {
            return Some(Event::Incoming);
        }
        if core::mem::take(&mut self.open_unblocked) {
            return Some(Event::OpenUnblocked);
        }
        self.go_away.take().map(|code| Event::GoAway { code })
    }
}

impl Session {
    /// Creates a session with the limits of `config`, which should be [valid](Config::validate). If keep-alive is on,
    /// a ping leaves with the first frames.
    pub fn new(role: Role, config: impl Into<Arc<Config>>, now: Instant) -> Self {
        let config = config.into();
        Self {
            pinger: Pinger::new(config.keep_alive, now),
            spares: SpareBlocks::new(config.spare_blocks).small_if(config.memory.scale().is_some()),
            account: Account::new(config.memory.clone()),
            config,
            role,
            now,
            last_received: now,
            last_granted: now,
            streams: Streams::new(),
            next_id: StreamId::new(match role {
                Role::Dialer => 1,
                Role::Listener => 2,
            }),
            unacknowledged: 0,
            allowed_streams: None,
            initial_credit: super::INITIAL_WINDOW,
            accept_queue: Ring::new(RingName::Accept),
            events: Ring::new(RingName::Events),
            control: Ring::new(RingName::Control),
            ready: Ready::new(),
            backlog_limit: None,
            owed: Owed::default(),
            parser: Parser::default(),
            forgotten: RareList::default(),
            dropped: DroppedOutputs::default(),
            without_place: 0,
            unread: None,
            takes_signs_of_life: false,
            is_sign_of_life_due: false,
            lingering: Lingering::default(),
            flood: FloodGuard::new(now),
            closed_stream_credit: 0,
            refusing: None,
            own_go_away: OwnGoAway::None,
            remote_close: None,
            failed: None,
            open_armed: false,
            incoming_armed: true,
            pending: PendingEvents::default(),
            stats: SessionStats::default(),
        }
    }

    /// Time at which [`handle_timeout`](Self::handle_timeout) should be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let ended = self.failed.is_some() || self.own_go_away == OwnGoAway::Sent;
        if ended { None } else { earlier(self.pinger.poll_timeout(), self.lingering.next()) }
    }

    /// Sends the next keep-alive ping and resets released streams that make no progress. Calls at any time, early,
    /// late or repeated, do no harm.
    ///
    /// # Errors
    ///
    /// Returns [`KeepAliveTimeout`] if nothing was received for [`KeepAlive::timeout`](super::KeepAlive::timeout)
    /// after a ping. Further calls return it again until data is received.
    pub fn handle_timeout(&mut self, now: Instant) -> Result<(), KeepAliveTimeout> {
        self.observe(now);
        self.shed_above_share();
        if self.poll_timeout().is_none() {
            return Ok(());
        }
        self.end_lingering();
        if self.pinger.handle_timeout(self.now)? {
            self.end_interval();
        }
        Ok(())
    }

    /// Sends the next keep-alive ping now. The remote has as long to answer as if it had left on time.
    pub(crate) fn ping_early(&mut self) {
        self.pinger.advance();
        self.end_interval();
    }

    fn end_interval(&mut self) {
        // A writer that waits for a slow reader learns that it still reads.
        self.grant_early(|window| window.credit() == 0);
        self.free_idle_memory();
    }

    /// Returns the next event, if any.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        if self.pending.is_any()
            && let Some(event) = self.pending.take()
        {
            return Some(event);
        }
        self.poll_stream_event()
    }

    fn poll_stream_event(&mut self) -> Option<Event> {
        loop {
            let (id, stream) = match self.events.pop(&mut self.streams) {
                Popped::Nothing => return None,
                Popped::Stale => continue,
                Popped::Stream(id, stream) => (id, stream),
            };
            if core::mem::take(&mut stream.readable) {
                if stream.writable {
                    self.events.put_back(id, stream);
                }
                return Some(Event::Readable(id));
            }
            if core::mem::take(&mut stream.writable) {
                return Some(Event::Writable(id));
            }
        }
    }

    /// The last measured round-trip time, at most [`MAX_RTT`](super::MAX_RTT).
    pub fn rtt(&self) -> Option<Duration> {
        self.pinger.rtt()
    }

    /// A number that increases with each measurement of [`rtt`](Self::rtt).
    pub(crate) fn last_pong(&self) -> u32 {
        self.pinger.last_pong()
    }

    /// Number of live streams, including unaccepted ones and those that the application still holds.
    pub fn stream_count(&self) -> usize {
        self.streams.len()
    }

    /// Whether no stream is live.
    pub fn is_idle(&self) -> bool {
        self.streams.is_empty()
    }

    /// The code of the remote's GoAway, if it sent one.
    pub fn remote_go_away(&self) -> Option<u32> {
        self.remote_close.as_ref()?.code
    }

    /// The rule that the remote broke, if it did.
    pub fn violation(&self) -> Option<Violation> {
        self.failed
    }

    /// Whether no written data, FIN or control frame is left to frame, or nothing ever will be because the GoAway was
    /// sent. A keep-alive ping does not count. Looks at every stream.
    pub fn is_flushed(&self) -> bool {
        if self.own_go_away == OwnGoAway::Sent {
            return true;
        }
        self.owed.is_empty()
            && self.control.is_empty()
            && !matches!(self.own_go_away, OwnGoAway::Queued(_))
            && !self.streams.values().any(|stream| stream.is_unflushed())
    }

    /// Bytes that the blocks of all queues occupy, by capacity. Looks at every stream.
    pub fn memory_used(&self) -> usize {
        let streams = self.streams.values().map(|stream| stream.memory_used());
        streams.fold(self.spares.capacity(), usize::saturating_add)
    }

    /// The part of [`memory_used`](Self::memory_used) that the remote caused: blocks of received and unread data. At
    /// most [`Config::memory_budget`].
    pub fn receive_memory_used(&self) -> usize {
        self.account.used()
    }

    /// Returns the counters of the session.
    pub fn stats(&self) -> SessionStats {
        self.stats
    }

    /// Returns the counters of a live stream.
    pub fn stream_stats(&self, id: StreamId) -> Option<StreamStats> {
        self.streams.get(&id).map(|stream| stream.stats)
    }

    /// Updates the current time, which never runs backwards.
    pub(super) fn observe(&mut self, now: Instant) {
        self.now = self.now.max(now);
        self.flood.observe(self.now);
    }

    /// Moves blocks from `spares` to the session's own list, as far as there is room.
    pub fn lend_spare_blocks(&mut self, spares: &mut SpareBlocks) {
        self.spares.take_from(spares);
    }

    /// Moves the full-size blocks of the session's list to `spares`, and frees those for which there is no room.
    pub fn reclaim_spare_blocks(&mut self, spares: &mut SpareBlocks) {
        if self.spares.has_full_size() {
            spares.take_from(&mut self.spares);
        }
        self.spares.drop_full_size();
    }

    /// Whether [`poll_event`](Self::poll_event) or [`violation`](Self::violation) has something to report.
    pub(crate) fn has_events(&self) -> bool {
        self.pending.is_any() || self.failed.is_some() || !self.events.is_empty()
    }

    fn free_idle_memory(&mut self) {
        if self.ready.is_empty() {
            self.spares.drop_all();
        }
        for ring in [&mut self.accept_queue, &mut self.events, &mut self.control] {
            ring.shrink();
        }
        self.ready.shrink();
    }
}

#[cfg(test)]
const _: fn() = || {
    fn send<T: Send>() {}
    send::<Session>();
};
