//! Messages between a connection and its node.

use alloc::boxed::Box;
use core::{mem, time::Duration};

use super::{
    Connection, Timer,
    codes::connection::{RESOURCE_LIMIT, SHUTDOWN},
    last_use::LastUse,
    phase::Phase,
    watchdog::Watchdog,
};
use crate::{
    Instant, Role,
    grace::Grace,
    link::{ConnectionMessage, NodeMessage, Query, Report, ToConnection, ToNode},
    node::Event,
};

const ABANDONED: &str = "the path fell silent, and a new connection has replaced it";

/// The last state that the connection has reported to its node. It only advances.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
enum Reported {
    #[default]
    Nothing,
    Secured,
    Opened,
    Ready,
    Closed,
}

#[derive(Debug, Default)]
pub(super) struct Reporting {
    reported: Reported,
    /// An unanswered query of the node.
    query: Option<Query>,
    /// The count of input before the query; `None` if the peer cannot be pinged.
    input_before: Option<u32>,
    /// The last probe that was answered.
    probe: u32,
    /// See [`Report::lacks_ids`].
    lacks_ids: bool,
    /// Whether the node has begun to shut down.
    is_shutting_down: bool,
    /// The code of a shutdown or an eviction, if the handshake goes on only so that the dialer can be told.
    closes_when_secured: Option<u16>,
    /// Extends the wait for the end of such a handshake.
    pub(super) closing_grace: Grace,
    pub(super) watchdog: Watchdog,
    last_use: LastUse,
}

impl Reporting {
    pub(super) fn new(watchdog: Watchdog) -> Self {
        Self { watchdog, ..Self::default() }
    }
}

impl Connection {
    /// Whether a dialer's last handshake message waits for its node's verdict. A listener that received it would open
    /// the connection, and might drop an older one in its favour.
    #[inline]
    pub(super) fn is_holding_back(&self) -> bool {
        matches!(&self.phase, Phase::Secured(upgrade) if !upgrade.admitted)
            && self.role == Role::Dialer
            && self.reporting.is_some()
    }

    /// Handles a message from the connection's node. Does nothing if there is no node.
    pub fn handle_node(&mut self, now: Instant, message: ToConnection) {
        self.advance(now);
        if self.reporting.is_none() {
            return;
        }
        match message.0 {
            ConnectionMessage::Admission(verdict) if self.decide_on_client(verdict) => {}
            ConnectionMessage::Admission(Ok(())) => self.admit(now),
            ConnectionMessage::Admission(Err(reason)) => self.deny(now, reason),
            ConnectionMessage::Held => self.note_hold(),
            ConnectionMessage::IpAdmission { ip, is_admitted } => self.admit_ip(ip, is_admitted),
            ConnectionMessage::Policy { served, circuits, is_shutting_down } => {
                if let Some(protocols) = served {
                    self.serve(protocols);
                }
                self.make_room_for_circuits(circuits);
                if is_shutting_down {
                    self.handle_node_shutdown();
                }
            }
            ConnectionMessage::Query(query) => self.query(query),
            ConnectionMessage::Confirm => self.confirm_now(),
            ConnectionMessage::Retire { code } => self.retire(now, code),
            ConnectionMessage::Reinstate => self.reinstate(),
            ConnectionMessage::Close { code: code @ (SHUTDOWN | RESOURCE_LIMIT) } if self.may_have_early_calls() => {
                self.close_when_secured(code);
            }
            ConnectionMessage::CloseBy { .. } if self.may_have_early_calls() => self.close_when_secured(SHUTDOWN),
            ConnectionMessage::Close { code } => self.close(now, code),
            ConnectionMessage::CloseBy { deadline } => self.close_by(now, deadline),
            ConnectionMessage::Abandon => self.handle_failure(now, ABANDONED),
            ConnectionMessage::Retired => {}
        }
    }

    /// Allows this many streams in addition to `max_streams`, on an open connection to or from a trusted relay.
    fn make_room_for_circuits(&mut self, circuits: u16) {
        if let Phase::Open(streams) = &mut self.phase
            && circuits > 0
        {
            streams.session.widen(self.config.yamux.with_more_streams(circuits.into()));
        }
    }

    fn handle_node_shutdown(&mut self) {
        if let Some(reporting) = &mut self.reporting {
            reporting.is_shutting_down = true;
            self.announce_shutdown();
        }
    }

    /// Tells the peer if the node has begun to shut down. A connection that is not open yet does so with its first frames.
    pub(super) fn announce_shutdown(&mut self) {
        if self.reporting.as_ref().is_some_and(|reporting| reporting.is_shutting_down)
            && let Some((streams, mut cx)) = self.open_parts()
        {
            streams.send_shutdown_notice(&mut cx);
        }
    }

    pub(crate) fn is_peer_shutting_down(&self) -> bool {
        self.streams().is_some_and(|streams| streams.is_peer_shutting_down)
    }

    /// Pings if data of the application is unconfirmed. QUIC acknowledges all data by itself.
    fn confirm_now(&mut self) {
        let Phase::Open(streams) = &mut self.phase else { return };
        // This includes unfinished streams, because the close at the deadline reports them, too.
        if streams.may_have_undelivered(usize::MAX)
            && let Some(session) = streams.session.yamux_mut()
        {
            session.confirm();
        }
    }

    /// Whether the dialer can have finished its handshake, while this listener has not.
    fn may_have_early_calls(&self) -> bool {
        self.role == Role::Listener && matches!(self.phase, Phase::Handshaking(_) | Phase::QuicHandshake(_))
    }

    /// Gives the dialer the drain timeout for its last handshake message.
    ///
    /// It may already be sending calls. Only a close after the handshake can tell it that those were not handled.
    fn close_when_secured(&mut self, code: u32) {
        let Some(reporting) = &mut self.reporting else { return };
        reporting.closes_when_secured = u16::try_from(code).ok();
        let end = self.now.saturating_add(self.config.drain_timeout);
        self.timers.set(Timer::Upgrade, self.timers.get(Timer::Upgrade).map_or(end, |other| other.min(end)));
    }

    /// Returns the code with which the connection closes after its handshake, if it does.
    pub(super) fn closes_when_secured(&self) -> Option<u32> {
        self.reporting.as_ref()?.closes_when_secured.map(u32::from)
    }

    /// Asks the node to replace this connection, because it has used up its stream IDs.
    pub(super) fn report_lack_of_ids(&mut self) {
        if let Some(reporting) = &mut self.reporting {
            reporting.watchdog.has_changed |= !reporting.lacks_ids;
            reporting.lacks_ids = true;
        }
    }

    /// Returns the next message for the connection's node.
    ///
    /// Poll it after any call, like events. No message follows [the last one](ToNode::is_last).
    #[must_use]
    pub fn poll_node(&mut self) -> Option<ToNode> {
        let reported = self.reporting.as_ref()?.reported;
        let is_closed = self.is_closed();
        let (next, message) = match reported {
            Reported::Closed => return None,
            _ if is_closed => {
                let reason = self.close_reason().cloned()?;
                self.take_news_of_streams();
                (Reported::Closed, NodeMessage::Closed { reason, last: Box::new(self.report()) })
            }
            Reported::Nothing => match self.peer() {
                Some(peer) => (Reported::Secured, NodeMessage::Secured { peer }),
                None => (reported, NodeMessage::Requested(self.websocket.as_mut()?.take_report()?)),
            },
            Reported::Secured | Reported::Opened if self.is_ready() => (
                Reported::Ready,
                NodeMessage::Opened { is_ready: true, is_shutting_down: self.is_peer_shutting_down() },
            ),
            Reported::Secured if matches!(self.phase, Phase::Open(_)) => (
                Reported::Opened,
                NodeMessage::Opened { is_ready: false, is_shutting_down: self.is_peer_shutting_down() },
            ),
            Reported::Opened | Reported::Ready if self.is_path_unreported() => {
                let session = self.quic()?;
                session.is_path_unreported = false;
                (reported, NodeMessage::Path(Box::new(session.path)))
            }
            Reported::Secured | Reported::Opened | Reported::Ready => {
                let has_news = self.take_news_of_streams();
                let has_changed = mem::take(&mut self.reporting.as_mut()?.watchdog.has_changed);
                if self.answer_query().is_none() && !has_news && !has_changed {
                    return None;
                }
                (reported, NodeMessage::Report(Box::new(self.report())))
            }
        };
        self.reporting.as_mut()?.reported = next;
        Some(ToNode(message))
    }

    /// Whether [`poll_node`](Self::poll_node) has a message. Cheap enough to call after every operation.
    pub fn wants_node(&self) -> bool {
        let Some(reporting) = &self.reporting else { return false };
        if self.is_path_unreported() {
            return true;
        }
        // The usual case, which event loops ask about for every message.
        if let (Reported::Ready, None, Phase::Open(streams)) = (&reporting.reported, &reporting.query, &self.phase) {
            return streams.has_news() || reporting.watchdog.has_changed;
        }
        match reporting.reported {
            Reported::Closed => false,
            _ if self.is_closed() => self.reason.is_some(),
            Reported::Nothing => self.peer().is_some() || self.websocket.as_ref().is_some_and(|it| it.has_report()),
            Reported::Secured if matches!(self.phase, Phase::Open(_)) => true,
            Reported::Secured | Reported::Opened if self.is_ready() => true,
            Reported::Secured | Reported::Opened | Reported::Ready => {
                self.has_answer()
                    || reporting.watchdog.has_changed
                    || self.streams().is_some_and(|streams| streams.has_news())
            }
        }
    }

    /// Whether [`take_unread`](Self::take_unread) may have an event.
    #[doc(hidden)]
    #[inline]
    pub fn has_unread(&mut self) -> bool {
        self.any_streams().is_some_and(|streams| streams.session.unread().is_some())
    }

    /// Returns the event for input that was dropped unread since the last call.
    ///
    /// It is no message for the node, because a stream can be released after the last of those.
    #[doc(hidden)]
    #[cold]
    pub fn take_unread(&mut self) -> Option<Event> {
        let protocol = *self.any_streams()?.session.unread().take()?;
        let peer = self.peer().filter(|_| self.reporting.is_some())?;
        // No warning, because any peer can cause this.
        crate::log!(DEBUG, "unread stream dropped", peer = peer, protocol = protocol);
        Some(Event::Unread { peer, protocol })
    }

    /// Whether the node needs a report, for a new loss, the peer's shutdown or the end of the streams that it waits for.
    fn take_news_of_streams(&mut self) -> bool {
        let Some(streams) = self.any_streams() else { return false };
        streams.end_dropped_outputs();
        let have_ended = streams.have_watched_ended();
        streams.are_watched &= !have_ended;
        let has_new_notice = mem::take(&mut streams.has_new_notice);
        mem::take(&mut streams.has_new_loss) || has_new_notice || have_ended
    }

    fn query(&mut self, query: Query) {
        let input_before = self.input_count();
        let can_probe = match &mut self.phase {
            Phase::Open(streams) => streams.session.probe(),
            _ => false,
        };
        match query {
            Query::UrgentProbe(_) if can_probe => self.watch_probe(),
            Query::Wake(_) => self.begin_doubt(self.now, true),
            Query::Probe(_) | Query::UrgentProbe(_) | Query::Census(_) => {}
        }

        let Some(reporting) = &mut self.reporting else { return };
        reporting.query = Some(query);
        reporting.watchdog.has_changed |= matches!(query, Query::Census(_));
        // Without pings, silence proves nothing, so the peer counts as alive.
        reporting.input_before = can_probe.then_some(input_before);
    }

    /// Completes the query if it can be answered now.
    fn answer_query(&mut self) -> Option<()> {
        if !self.has_answer() {
            return None;
        }
        let reporting = self.reporting.as_mut()?;
        let (Query::Probe(probe) | Query::UrgentProbe(probe) | Query::Census(probe) | Query::Wake(probe)) =
            reporting.query.take()?;
        reporting.probe = probe;
        Some(())
    }

    fn has_answer(&self) -> bool {
        let Some(reporting) = self.reporting.as_ref().filter(|reporting| reporting.query.is_some()) else {
            return false;
        };
        reporting.input_before.is_none_or(|before| self.input_count() != before)
    }

    /// Notes whether the connection has been used since the last call.
    pub(super) fn check_use(&mut self) {
        if self.reporting.as_ref().is_some_and(|reporting| reporting.last_use.is_due(self.now))
            && let Some(counters) = self.counters_of_use()
            && let Some(reporting) = &mut self.reporting
        {
            reporting.last_use.update(self.now, counters);
        }
    }

    /// Adds the number of streams so far to the bytes that the live ones have carried.
    fn counters_of_use(&self) -> Option<u32> {
        let moved = self.streams()?.moved();
        let stats = self.stats();
        Some(moved.wrapping_add(stats.streams_opened).wrapping_add(stats.streams_accepted) as u32)
    }

    fn unused_for(&self) -> Option<Duration> {
        Some(self.reporting.as_ref()?.last_use.unused_for(self.now, self.counters_of_use()?))
    }

    fn report(&mut self) -> Report {
        let losses = self.any_streams().map(|streams| streams.losses.for_node()).unwrap_or_default();
        let probe = self.reporting.as_ref().map_or(0, |reporting| reporting.probe);
        let is_twin = self.secured.as_ref().is_some_and(|secured| secured.is_twin);
        Report {
            stats: self.stats(),
            rtt: self.rtt(),
            probe,
            is_twin,
            lacks_ids: self.reporting.as_ref().is_some_and(|reporting| reporting.lacks_ids),
            is_closing: !self.is_open(),
            is_shutting_down: self.is_peer_shutting_down(),
            losses,
            silence: self.reporting.as_ref().and_then(|reporting| reporting.watchdog.silence()),
            are_streams_idle: self.streams().is_some_and(|streams| streams.are_all_idle()),
            has_work: self.streams().is_some_and(|streams| streams.has_any_work()),
            unused_for: self.unused_for().unwrap_or_default(),
            moved: self.streams().map_or(0, |streams| streams.moved() as u32),
            usage: self.is_closed().then(|| Box::new(self.usage())),
        }
    }
}
