//! The streams of an open connection: the multiplexer and the negotiation on each stream.

mod activity;
mod deadlines;
mod deferring;
mod direct;
mod draining;
mod dropped_downloads;
mod entry;
mod expiry;
mod giving_way;
mod handshake_progress;
mod holding;
mod internal;
mod late_readers;
mod negotiating;
mod outcomes;
mod outstanding;
mod receipts;
mod retiring;
mod shutdown_notice;
mod unfinished;
mod unread;
mod work;

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::time::Duration;

use deadlines::Deadlines;
use deferring::Deferred;
use draining::Drain;
pub(super) use entry::{Entry, EntryState};
pub(super) use handshake_progress::{HandshakeProgress, Stage};
pub(crate) use outcomes::Losses;
use receipts::LastReleased;
pub(super) use retiring::{CHECKS as RETIRE_CHECKS, Retiring};

use super::{
    Event, WriteError,
    event::{Events, Wake},
    mux::Mux,
    negotiation::Negotiation,
    security::Secured,
    stats::{Counters, ProtocolCounters, ProtocolStats},
};
use crate::{
    Instant, PeerId, ProtocolId, ProtocolSet, Role,
    collections::{OrdMap, RareList},
    time::earlier,
    yamux::{self, Outcome, Purpose, StreamId, Violation},
};

/// How long the answer to an inbound stream's proposal waits for the application to write, so that both are sent
/// together.
///
/// It waits only if the dialer sent data with its proposal, and only until the application has read everything. From
/// then on the dialer may be holding back the rest, or the end of its stream, until it has the answer.
#[doc(alias = "MAX_RESPONSE_DELAY")]
pub const MAX_ANSWER_DELAY: Duration = Duration::from_millis(5);

/// The session, its streams, and the state of each as the application sees it.
pub(super) struct Streams {
    pub(super) session: Mux,
    /// Boxed because most connections have few streams, and a leaf of the tree has room for eleven.
    entries: OrdMap<StreamId, Box<Entry>>,
    /// See [`Secured::is_septa`].
    is_septa: bool,
    /// Whether the peer is known to keep unread data when the connection ends.
    keeps_unread: bool,
    /// Inbound streams whose protocol is agreed and that the application has not accepted yet.
    /// Bounded by the session's stream limit.
    incoming: VecDeque<StreamId>,
    /// Inbound streams that the application had no room for. Boxed, because there are usually none.
    deferred: Option<Box<Deferred>>,
    /// Armed while `accept` has nothing to return.
    accepting: Wake,
    /// Armed while `open` is blocked.
    pub(super) opening: Wake,
    /// Deadlines of the negotiations in progress and of the answers held back.
    deadlines: Deadlines,
    /// When the connection became open.
    pub(super) since: Instant,
    /// Set once `retire` was called.
    pub(super) retiring: Option<Box<Retiring>>,
    /// Code of the GoAway to send, once `close` was called.
    pub(super) draining: Option<u32>,
    /// Set during a close that can outlast the drain timeout.
    pub(super) drain: Option<Box<Drain>>,
    /// Whether a close takes no more writes, except on streams that delay it. Stops an endless writer from prolonging it.
    pub(super) blocks_writes: bool,
    /// Whether the application gets no more input, because the peer is banned.
    pub(super) drops_input: bool,
    /// Whether the connection can no longer send or receive.
    lost: bool,
    /// Traffic of the streams that have ended.
    ended: ProtocolCounters,
    last_released: LastReleased,
    /// The receipts of the latest inbound streams that machines have given up.
    abandoned: RareList<yamux::Receipt>,
    /// The streams whose owners wait for a confirmation.
    confirming: RareList<StreamId>,
    pub(super) losses: Losses,
    /// Whether the node has yet to get the latest of those.
    pub(super) has_new_loss: bool,
    /// Whether a stream may exist that [gives way](giving_way), and was not asked to.
    has_unasked: bool,
    pub(super) is_peer_shutting_down: bool,
    /// Whether the node has yet to learn of that.
    pub(super) has_new_notice: bool,
    /// Whether the node waits for the end of the application's streams.
    pub(super) are_watched: bool,
    /// Whether only a shutdown's deadline ends the wait of a close for the application's data.
    is_patient: bool,
}

/// How the peer ended the session.
pub(super) enum Ending {
    GoAway(u32),
    Broke(Violation),
}

/// State of the connection that the streams borrow.
pub(super) struct Context<'c> {
    pub(super) events: &'c mut Events,
    pub(super) counters: &'c mut Counters,
    pub(super) served: &'c ProtocolSet,
    pub(super) handshake: Option<&'c mut HandshakeProgress>,
    pub(super) role: Role,
    pub(super) peer: Option<&'c PeerId>,
    pub(super) now: Instant,
    pub(super) negotiation_timeout: Duration,
    pub(super) linger_timeout: Duration,
    /// When the transport last refused bytes.
    pub(super) blocked_at: Option<Instant>,
}

impl Context<'_> {
    /// Deadline of a negotiation that begins now.
    fn negotiation_deadline(&self) -> Instant {
        self.now.saturating_add(self.negotiation_timeout)
    }

    /// Deadline of an answer that is held back from now on.
    fn answer_deadline(&self) -> Instant {
        self.now.saturating_add(MAX_ANSWER_DELAY)
    }
}

impl Streams {
    pub(super) fn new(mut session: Mux, since: Instant, secured: Option<&Secured>) -> Self {
        let is_septa = secured.is_some_and(|secured| secured.is_septa);
        if let Some(session) = session.yamux_mut() {
            session.takes_signs_of_life = is_septa;
        }
        Self {
            session,
            entries: OrdMap::new(),
            is_septa,
            keeps_unread: secured.is_some_and(|secured| secured.keeps_unread),
            incoming: VecDeque::new(),
            deferred: None,
            accepting: Wake::Armed,
            opening: Wake::Idle,
            deadlines: Deadlines::default(),
            since,
            retiring: None,
            draining: None,
            drain: None,
            blocks_writes: false,
            drops_input: false,
            lost: false,
            ended: ProtocolCounters::default(),
            last_released: LastReleased::default(),
            abandoned: RareList::default(),
            confirming: RareList::default(),
            losses: Losses::default(),
            has_new_loss: false,
            has_unasked: false,
            is_peer_shutting_down: false,
            has_new_notice: false,
            are_watched: false,
            is_patient: false,
        }
    }

    /// Returns a stream that the application holds, and its session.
    pub(super) fn held(&mut self, id: StreamId) -> Option<(&mut Mux, &mut Entry)> {
        let entry = self.entries.get_mut(&id).filter(|entry| entry.is_held())?;
        Some((&mut self.session, entry))
    }

    /// The embedder's tag of a stream, or 0 if the stream does not exist.
    pub(super) fn tag(&self, id: StreamId) -> u64 {
        self.entries.get(&id).map_or(0, |entry| entry.tag)
    }

    /// Whether the application holds streams, or can still accept some.
    pub(super) fn has_any(&self) -> bool {
        self.entries.values().any(|entry| !entry.internal)
    }

    /// The agreed protocol of a stream that the application holds.
    pub(super) fn protocol(&self, id: StreamId) -> Option<&ProtocolId> {
        match self.entries.get(&id).filter(|entry| entry.is_held()).map(|entry| &entry.state) {
            Some(EntryState::Agreed(protocol)) => Some(protocol),
            _ => None,
        }
    }

    /// Whether everything written and finished was sent, including data that waits for an answer of the peer. Looks at
    /// every stream.
    pub(super) fn is_flushed(&self) -> bool {
        self.session.is_flushed()
            && self.delaying_close().next().is_none()
            && !self.entries.values().any(|entry| entry.finish_when_agreed)
    }

    /// Opens a stream and queues its negotiation, which is sent with the first data.
    pub(super) fn open(
        &mut self,
        negotiation: Negotiation,
        purpose: Purpose,
        protocol: Option<&ProtocolId>,
        cx: &mut Context<'_>,
    ) -> Result<StreamId, yamux::OpenError> {
        let id = self.session.open()?;
        self.session.hand_out(id);
        let mut entry = Entry::new(negotiation, cx.negotiation_deadline(), false);
        entry.purpose = purpose;
        entry.output.protocol = protocol.cloned();
        entry.output.is_own = purpose == Purpose::Unsolicited;
        entry.transmit_negotiation(id, &mut self.session);
        self.deadlines.insert(entry.deadline, id);
        self.entries.insert(id, Box::new(entry));
        cx.counters.streams_opened = cx.counters.streams_opened.saturating_add(1);
        Ok(id)
    }

    /// Returns the next inbound stream whose protocol is agreed.
    pub(super) fn accept(&mut self, events: &mut Events) -> Option<StreamId> {
        while let Some(id) = self.incoming.pop_front() {
            if let Some(entry) = self.entries.get_mut(&id) {
                entry.unaccepted = false;
                self.session.hand_out(id);
                // Data may have arrived with the negotiation. Then the first `Readable` is due.
                if self.lost || has_something_to_read(&mut self.session, id) {
                    entry.wake_readable(id, events);
                }
                return Some(id);
            }
        }
        self.accepting.arm();
        None
    }

    /// Handles the session's events after any input. The end of the session comes last, so that data that arrived with
    /// it counts.
    pub(super) fn handle_session_events(&mut self, cx: &mut Context<'_>) -> Option<Ending> {
        if self.session.has_dropped() {
            self.end_dropped_outputs();
        }

        let mut go_away = None;
        while let Some(event) = self.session.poll_event() {
            match event {
                yamux::Event::Incoming => self.accept_all(cx),
                yamux::Event::Readable(id) => self.handle_readable(id, cx),
                yamux::Event::Writable(id) => {
                    self.check_dropped_download(id, cx);
                    if let Some(entry) = self.entries.get_mut(&id) {
                        entry.wake_watcher(id, cx.events);
                    }
                }
                yamux::Event::OpenUnblocked => self.wake_open(cx.events),
                yamux::Event::GoAway { code } => go_away = Some(Ending::GoAway(code)),
            }
        }
        if !self.confirming.is_empty() {
            self.check_confirmations(cx.events);
        }
        go_away.or_else(|| self.session.yamux()?.violation().map(Ending::Broke))
    }

    /// Whether the node may need a report.
    #[inline]
    pub(super) fn has_news(&self) -> bool {
        self.has_loss() || self.has_new_notice || self.have_watched_ended()
    }

    /// Emits the event for a blocked `open`, which would now return something else.
    pub(super) fn wake_open(&mut self, events: &mut Events) {
        if self.opening.wake() {
            events.push(Event::OpenUnblocked);
        }
    }

    fn handle_readable(&mut self, id: StreamId, cx: &mut Context<'_>) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        match entry.state {
            EntryState::Negotiating(_) => self.drive_negotiation(id, cx),
            EntryState::Agreed(_) | EntryState::Refused(_) => {
                entry.wake_readable(id, cx.events);
                if let Some(outcome) = entry.outcome_of_receipt(id, &mut self.session) {
                    self.end_output(id, outcome);
                }
            }
        }
    }

    /// Treats the peer as another implementation.
    #[cfg(test)]
    pub(super) fn treat_as_foreign(&mut self) {
        self.is_septa = false;
    }

    /// Finishes the application's half of the stream, now or as soon as the protocol is agreed. Not earlier, even if
    /// data was sent, unless the peer has said that it can handle that: a handler of js-libp2p that starts to read
    /// after the end of the stream never returns.
    pub(super) fn finish(&mut self, id: StreamId) -> Result<(), WriteError> {
        let is_septa = self.is_septa;
        let (session, entry) = self.held(id).ok_or(WriteError::Unknown)?;
        if let EntryState::Refused(reason) = &entry.state {
            let error = WriteError::Refused(reason.clone());
            entry.handle_seen_refusal();
            return Err(error);
        }
        if entry.finished || entry.finish_when_agreed {
            return Err(WriteError::Finished);
        }
        if entry.is_negotiating() && !(is_septa && entry.is_writable_state()) {
            entry.finish_when_agreed = true;
            return Ok(());
        }

        match session.finish(id) {
            Ok(()) => {}
            // A caller can leave as soon as it has its response, without waiting for the end.
            Err(yamux::WriteError::Reset(code))
                if entry.purpose == Purpose::Expected && entry.is_whole_receipt(code) =>
            {
                entry.output.end(Outcome::Confirmed);
            }
            Err(yamux::WriteError::Reset(_)) if entry.has_slack() => {
                entry.output.end(Outcome::Cancelled);
            }
            Err(error) => return Err(entry.handle_write_error(error)),
        }
        entry.finished = true;
        if !entry.delays_close {
            entry.track(id, session);
        }
        self.answered(id);
        Ok(())
    }

    /// Stops reading for the application.
    pub(super) fn stop(&mut self, id: StreamId, code: u32) {
        let Some((session, entry)) = self.held(id) else { return };
        if matches!(entry.state, EntryState::Negotiating(_)) {
            entry.stop_when_agreed.get_or_insert(code);
        } else {
            session.stop(id, code);
        }
    }

    /// Resets the stream for the application and forgets it.
    pub(super) fn reset(&mut self, id: StreamId, code: u32, events: &mut Events) {
        let Some((session, entry)) = self.held(id) else { return };
        entry.output.end(Outcome::Cancelled);
        session.track(id, Purpose::Untracked);
        session.reset(id, code);
        self.forget(id, events);
    }

    /// Releases the stream for the application.
    ///
    /// If it is finished but its proposal is still unanswered, it waits for the answer: a reset would race with the
    /// data and could undo it.
    pub(super) fn release(&mut self, id: StreamId, events: &mut Events) {
        let lost = self.lost;
        if let (Some(_), Mux::Quic(session), false) = (&self.draining, &mut self.session, lost) {
            // The close may have waited only for this stream.
            session.may_transmit = true;
        }
        let Some((_, entry)) = self.held(id) else { return };
        let finished = entry.finished || entry.finish_when_agreed;
        let awaits_answer = finished && !lost && entry.is_negotiating();
        entry.released = awaits_answer;
        if let Some(whole) = entry.whole_receipt(id).filter(|_| finished) {
            let state = entry.output.clone();
            self.last_released.push(whole, state);
        }

        if awaits_answer {
            events.remove_stream(id);
        } else {
            self.check_unread(id);
            if !lost {
                self.check_release(id, finished);
            }
            self.forget(id, events);
        }
        if self.lost && self.entries.is_empty() {
            // Frees the blocks that reading has drained, too.
            self.session.end();
        }
    }

    fn forget(&mut self, id: StreamId, events: &mut Events) {
        let mut max_discarded = yamux::MAX_DISCARDED;
        if let Some(mut entry) = self.entries.remove(&id) {
            self.hand_over(id, &mut entry);
            max_discarded = entry.max_discarded();
            self.deadlines.remove(entry.deadline, id);
            if let EntryState::Agreed(protocol) = &entry.state {
                self.ended.add(protocol, entry.traffic, false);
                self.hasten_deferred(protocol);
            }
        }
        self.session.release_with_limit(id, max_discarded);
        events.remove_stream(id);
    }

    /// Traffic by protocol, of live and ended streams.
    pub(super) fn protocol_stats(&self) -> Vec<ProtocolStats> {
        let mut all = self.ended.clone();
        for entry in self.entries.values().filter(|entry| !entry.internal) {
            if let EntryState::Agreed(protocol) = &entry.state {
                all.add(protocol, entry.traffic, true);
            }
        }
        all.into_stats()
    }

    /// Consumes an event when its turn comes, so that its condition can be armed again. Returns false if it is
    /// outdated.
    pub(super) fn take_event(&mut self, event: &Event) -> bool {
        let wake = match event {
            Event::Incoming => Some(&mut self.accepting),
            Event::OpenUnblocked => Some(&mut self.opening),
            Event::Readable { id } => self.entries.get_mut(id).map(|entry| &mut entry.readable),
            Event::Writable { id } => self.entries.get_mut(id).map(|entry| &mut entry.writable),
            _ => None,
        };
        wake.is_none_or(Wake::take)
    }

    /// Ends the streams after the connection was lost: drops those that the application cannot use, and wakes every
    /// blocked call.
    pub(super) fn end(&mut self, events: &mut Events) {
        self.lost = true;
        self.resume(usize::MAX, events);
        self.deadlines = Deadlines::default();
        let unusable = |entry: &Entry| entry.released || entry.internal || (entry.unaccepted && !entry.is_agreed());
        let ids: Vec<StreamId> = self.entries.iter().filter(|(_, entry)| unusable(entry)).map(|(id, _)| *id).collect();
        for id in ids {
            self.forget(id, events);
        }
        // Only now, so that the blocks of the dropped streams are freed, too.
        self.session.end();
        for (id, entry) in &mut self.entries {
            entry.wake_readable(*id, events);
            entry.wake_watcher(*id, events);
        }
        self.wake_open(events);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let retry_at = self.deferred.as_ref().map(|deferred| deferred.retry_at());
        earlier(earlier(self.deadlines.next(), retry_at), self.session.poll_timeout())
    }

    pub(super) fn memory_used(&self) -> usize {
        let entry = size_of::<(StreamId, Box<Entry>)>().saturating_add(size_of::<Entry>());
        let entries = self.entries.len().saturating_mul(entry);
        let incoming = self.incoming.capacity().saturating_mul(size_of::<StreamId>());
        [size_of::<Self>(), entries, self.deadlines.memory_used(), incoming, self.ended.memory_used()]
            .into_iter()
            .fold(self.session.memory_used(), usize::saturating_add)
    }
}

/// Whether a read would return something. If not, the session reports when it would.
fn has_something_to_read(session: &mut Mux, id: StreamId) -> bool {
    !matches!(session.peek(id), Err(yamux::ReadError::Blocked | yamux::ReadError::Unknown))
}
