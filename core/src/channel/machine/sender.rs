//! Sends to one peer: opens a stream, reopens it, and moves to another connection.

mod reporting;
mod session;

use core::{
    mem,
    task::{Poll, ready},
    time::Duration,
};

use self::session::{Link, Session, Window};
use super::{
    reports::Reports,
    setup::{Mode, Setup},
    streams::Streams,
};
use crate::{
    ConnectionId, Instant, PeerId, Role,
    channel::{Config, Epoch, Outbox, inboxes::InboxKey, transmit::Source},
    connection::{
        ReadError, RefuseReason, Tracking,
        codes::stream::{NO_ERROR, PROTOCOL_VIOLATION, RESOURCE_LIMIT},
    },
    machine::{Failure, Io, LONG_STREAM_WAIT, Redial},
    node::{MessageCounts, UndeliveredCause},
    stream_id::StreamId,
    time::earlier,
};

/// First and longest pause before retrying a peer that does not accept the channel. It may open the channel later.
///
/// The pause doubles. There is none after a stream that has lasted that long, or on a new connection. It ends when the
/// peer opens a stream of the channel or newly lists it in identify, and for a flush or a close.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// Longest pause that a closed channel waits out. Stops a peer that resets every stream from delaying a shutdown.
const MAX_RETRY_WHEN_CLOSED: Duration = Duration::from_secs(4);
/// How long after a reset another stream of the peer counts as opened at the same time. Such a stream was on its way.
const CROSSING: Duration = Duration::from_secs(1);
/// How long a peer must be away before its queue can give way to another. Leaves time for a dial or a restart.
const MIN_ABSENCE: Duration = Duration::from_secs(10);

/// The queue for one peer, and the stream that takes its messages.
pub(super) struct Sender {
    pub(super) peer: PeerId,
    /// Tells this queue from earlier ones for the same peer.
    pub(super) number: u64,
    pub(super) outbox: Outbox,
    state: State,
    /// The length of the next pause.
    retry: Duration,
    /// The stream has taken every message, so the next one needs a turn.
    pub(super) is_idle: bool,
    /// The queue counts among those under backpressure.
    pub(super) is_stalled: bool,
    /// The application has found the queue full, and has not been told of room since.
    pub(super) is_watched: bool,
    /// The peer's connection for new streams may have changed since the last turn.
    pub(super) is_changed: bool,
    /// The peer has opened a stream of the channel since this end last tried to.
    has_inbound: bool,
    /// The peer served the protocol when this end last learned of that, from a stream or from identify.
    is_served: bool,
    /// When and on which connection the peer last reset a stream on which it had sent nothing.
    unread: Option<(ConnectionId, Instant)>,
    /// `None` unless the peer acknowledges messages.
    session: Option<Session>,
    /// The messages before this position were sent in a session that has ended, so they stay in doubt when queued again.
    repeats_until: u64,
    link: Link,
    window: Window,
    pub(super) redial: Redial,
    /// The bytes that are still to be written on a connection that is closing.
    last_bytes: Option<usize>,
    /// Since when the connection has had its maximum of streams.
    blocked_since: Option<Instant>,
    /// Why the backlog cannot be delivered, until the peer accepts a stream.
    obstacle: Option<UndeliveredCause>,
    /// The obstacle was met since the last flush began.
    is_obstacle_current: bool,
    /// The number of acknowledged messages that the earliest flush waits for.
    pub(super) flush_target: Option<u64>,
}

#[derive(Clone, Copy)]
enum State {
    /// Between two streams. The sender ends here if it has nothing to send.
    Start,
    Connecting {
        since: Instant,
        until: Instant,
    },
    /// The connection has too many streams for another, or an earlier channel of this name still sends to the peer.
    Blocked,
    /// The peer has not accepted the stream yet. Messages sent now would be lost if it refuses.
    Opening(Attempt),
    Sending(Attempt),
    Paused {
        until: Instant,
        connection: ConnectionId,
    },
}

/// One stream.
#[derive(Clone, Copy)]
struct Attempt {
    stream: StreamId,
    begun: Instant,
    /// Messages sent earlier, on other streams.
    sent: u64,
    /// On a shared channel: this end's role in the connection.
    role: Option<Role>,
    /// On a shared channel: the inbox of the stream, once it is read.
    inbox: Option<InboxKey>,
}

/// How sending on a stream ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// The last message for this stream was sent and, in a session, acknowledged.
    Graceful,
    /// Messages continue on another stream or connection.
    Moved,
    /// The peer has the last message, and its application has stopped taking them.
    NotTaken,
    /// The peer has ended the stream or broken the protocol, or the connection was lost.
    Lost(Failure),
}

/// Why a sender has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Gone {
    Done,
    /// The channel is closed, and waiting would not help.
    Closed(UndeliveredCause),
    /// The peer was not connected for too long.
    GivenUp,
}

/// The rest of the channel, for one turn.
pub(super) struct Turn<'a, 'io> {
    pub(super) io: &'a mut Io<'io>,
    pub(super) setup: &'a Setup,
    pub(super) streams: &'a mut Streams,
    pub(super) reports: &'a mut Reports,
}

impl Sender {
    pub(super) fn new(peer: PeerId, number: u64, config: &Config) -> Self {
        Self {
            peer,
            number,
            outbox: Outbox::new(config),
            state: State::Start,
            retry: RETRY.0,
            is_idle: true,
            is_stalled: false,
            is_watched: false,
            is_changed: false,
            has_inbound: false,
            is_served: false,
            unread: None,
            session: None,
            repeats_until: 0,
            link: Link::new(),
            window: Window::default(),
            redial: Redial::default(),
            last_bytes: None,
            blocked_since: None,
            obstacle: None,
            is_obstacle_current: false,
            flush_target: None,
        }
    }

    /// Whether the last turn has left messages that the stream did not take.
    pub(super) fn is_pushed_back(&self) -> bool {
        matches!(self.state, State::Sending(_)) && !self.is_idle
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::Connecting { until, .. } => earlier(Some(until), self.redial.next),
            State::Paused { until, .. } => Some(until),
            State::Sending(_) => self.link.deadline(),
            State::Start | State::Blocked | State::Opening(_) => None,
        }
    }

    /// From when the queue can give way to another, unless its peer is kept.
    pub(super) fn evictable_from(&self) -> Option<Instant> {
        let State::Connecting { since, .. } = self.state else { return None };
        Some(since.saturating_add(MIN_ABSENCE))
    }

    /// Whether the application waits for room in the queue, or for a flush.
    pub(super) fn is_awaited(&self) -> bool {
        self.flush_target.is_some() || self.outbox.stats().waiting > 0
    }

    /// Accepts no more messages. The backlog is still delivered.
    pub(super) fn close(&mut self) {
        self.outbox.finish();
        self.redial.restart();
        self.try_again();
    }

    /// Ends a pause, because the peer may have opened its channel since it refused.
    pub(super) fn try_again(&mut self) {
        self.is_obstacle_current = false;
        if let State::Paused { .. } = self.state {
            self.state = State::Start;
        }
    }

    /// Notes that the peer has opened a stream, which ends a pause. True if it has just reset this end's unread.
    pub(super) fn handle_inbound(&mut self, now: Instant, connection: ConnectionId) -> bool {
        self.has_inbound = true;
        let unread = self.unread.take_if(|(on, _)| *on == connection);
        unread.is_some_and(|(_, at)| now.saturating_duration_since(at) <= CROSSING)
    }

    pub(super) fn handle_unanswered_reset(&mut self, now: Instant, connection: ConnectionId) {
        self.unread = Some((connection, now));
    }

    /// Goes on as far as possible. Returns the reason once the sender has ended and holds no stream.
    pub(super) fn drive(&mut self, turn: &mut Turn<'_, '_>) -> Option<Gone> {
        self.is_idle = false;
        let now = turn.io.now;
        let is_closed = turn.streams.inboxes.is_closed();

        loop {
            self.state = match self.state {
                State::Sending(attempt) => {
                    let end = self.send(turn, &attempt)?;
                    let next = self.end(turn, &attempt, end);
                    // Messages that came after the connection began to close can still take another one.
                    if is_closed && end == End::NotTaken && self.outbox.is_finished() {
                        self.state = next;
                        return Some(Gone::Closed(UndeliveredCause::NotTaken));
                    }
                    next
                }
                State::Start if self.backlog() == 0 && self.outbox.stats().waiting == 0 => return Some(Gone::Done),
                State::Start => {
                    self.blocked_since = None;
                    // Before the peer is connected, so that the line has the order of the channels.
                    turn.io.transport.join_line(&turn.setup.protocol, self.peer, None);
                    State::Connecting { since: now, until: now.saturating_add(turn.setup.options.keep) }
                }
                State::Connecting { .. } | State::Blocked => match (turn.io.connection_to(self.peer), self.state) {
                    (Some(connection), _) => {
                        self.state = State::Blocked;
                        self.begin(turn, connection)?
                    }
                    (None, State::Connecting { until, .. }) if until <= now => return Some(Gone::GivenUp),
                    (None, State::Connecting { .. }) => return self.await_connection(turn, is_closed),
                    (None, _) => State::Start,
                },
                State::Opening(attempt) => match self.poll_accepted(turn, attempt) {
                    Poll::Ready(Ok(attempt)) => self.start_sending(turn.setup, attempt),
                    Poll::Ready(Err(failure)) => self.after_refusal(turn, &attempt, failure),
                    Poll::Pending if self.can_open_elsewhere(turn, attempt.stream) => {
                        turn.streams.end_sending(turn.io, attempt.stream, false);
                        State::Start
                    }
                    Poll::Pending => return None,
                },
                State::Paused { .. } if is_closed && !self.is_worth_a_pause() => {
                    return Some(Gone::Closed(self.obstacle.unwrap_or(UndeliveredCause::Broken)));
                }
                State::Paused { until, connection } => {
                    // After each of these, the peer may support the protocol.
                    let has_moved = turn.io.connection_to(self.peer) != Some(connection);
                    if self.is_newly_listed(turn, connection) || self.has_inbound || has_moved {
                        self.retry = RETRY.0;
                    } else if until <= now {
                        self.retry = self.retry.saturating_mul(2).min(RETRY.1);
                    } else {
                        return None;
                    }
                    State::Start
                }
            };
        }
    }

    /// Redials the peer. A closed channel waits only for a peer that is expected back and has not turned it away.
    fn await_connection(&mut self, turn: &mut Turn<'_, '_>, is_closed: bool) -> Option<Gone> {
        if is_closed && let Some(refusal) = self.refusal() {
            return Some(Gone::Closed(refusal));
        }
        if let Some(cause) = self.redial.final_cause() {
            let cause = match cause.code() {
                "denied" => UndeliveredCause::Denied,
                "wrong_peer" => UndeliveredCause::WrongPeer,
                "banned" => UndeliveredCause::NotConnected,
                _ => UndeliveredCause::Incompatible,
            };
            if is_closed {
                return Some(Gone::Closed(cause));
            }
            // The messages stay queued, since the peer's settings can change.
            self.obstruct(turn, cause);
        }
        if self.redial.poll_for_backlog(turn.io, self.peer) {
            return None;
        }

        if self.last_bytes.is_some() {
            // The last connection was closed on purpose, with these messages left over.
            self.obstruct(turn, UndeliveredCause::NotConnected);
        }
        is_closed.then_some(Gone::Closed(UndeliveredCause::NotConnected))
    }

    fn refusal(&self) -> Option<UndeliveredCause> {
        self.obstacle.filter(|cause| matches!(cause, UndeliveredCause::Refused | UndeliveredCause::PeerClosed))
    }

    /// Whether a closed channel tries again after the current pause.
    fn is_worth_a_pause(&self) -> bool {
        self.backlog() > 0 && self.refusal().is_none() && self.retry <= MAX_RETRY_WHEN_CLOSED
    }

    /// Whether identify has begun to list the protocol. A peer that lists it and refuses it ends only one pause.
    fn is_newly_listed(&mut self, turn: &mut Turn<'_, '_>, connection: ConnectionId) -> bool {
        let Some(remote) = turn.io.transport.arrival(connection).and_then(|to| to.info) else { return false };
        let is_listed = remote.info().protocols.contains(&turn.setup.protocol);
        !mem::replace(&mut self.is_served, is_listed) && is_listed
    }

    /// Takes the stream that both ends share, or opens one. `None` if the sender is [blocked](State::Blocked).
    fn begin(&mut self, turn: &mut Turn<'_, '_>, connection: ConnectionId) -> Option<State> {
        let Turn { io, setup, streams, .. } = turn;
        if !io.transport.join_line(&setup.protocol, self.peer, Some(connection)) {
            return None;
        }

        self.has_inbound = false;
        let role = (setup.mode == Mode::Shared).then(|| io.transport.arrival(connection)).flatten().map(|to| to.role);
        let shared = role.and_then(|role| streams.inboxes.preferred(&self.peer, connection, role));
        let (inbox, stream) = match shared {
            Some((key, stream)) => (Some(key), *stream),
            None => match io.open((self.peer, connection), &setup.proposed, setup.options.config.priority) {
                Some(stream) => (None, stream),
                None => {
                    self.report_long_wait(turn);
                    return None;
                }
            },
        };

        io.transport.set_held(stream, true);
        streams.begin_sending(self.peer, stream);
        io.transport.set_idle(stream, true);
        self.link = Link::new();
        self.last_bytes = None;
        self.obstacle.take_if(|cause| *cause == UndeliveredCause::NotConnected);

        let attempt = Attempt { stream, begun: io.now, sent: 0, role, inbox };
        Some(if inbox.is_some() { self.start_sending(setup, attempt) } else { State::Opening(attempt) })
    }

    /// Tells the application why its messages hang at the connection's limit of streams.
    fn report_long_wait(&mut self, turn: &mut Turn<'_, '_>) {
        let since = *self.blocked_since.get_or_insert(turn.io.now);
        if turn.io.now.saturating_duration_since(since) >= LONG_STREAM_WAIT {
            self.obstruct(turn, UndeliveredCause::StreamLimit);
            // A flush waits on, because any stream can end at any time.
            self.is_obstacle_current = false;
        }
    }

    /// Ready once the peer accepts messages on the stream, or has refused it.
    fn poll_accepted(&mut self, turn: &mut Turn<'_, '_>, mut attempt: Attempt) -> Poll<Result<Attempt, Failure>> {
        let stream = attempt.stream;
        let agreed = ready!(turn.io.transport.poll_protocol(stream));
        self.is_served |= agreed != Err(Failure::Unsupported);

        match turn.setup.mode {
            _ if turn.setup.is_acknowledged(&agreed?) => {
                // This sender repeats or reports what is lost in either direction.
                turn.io.transport.set_tracking(stream, Tracking::Untracked);
                ready!(self.poll_session(turn, stream))?;
            }
            // In version 1, a peer that accepts messages finishes its own half at once.
            Mode::Named => match ready!(turn.io.transport.poll_read(stream, 1)) {
                Err(Failure::Closed) => self.end_session(turn, UndeliveredCause::Forgotten),
                other => return Poll::Ready(Err(other.err().unwrap_or(Failure::Violation))),
            },
            Mode::OneWay => {}
            Mode::Shared => {
                attempt.inbox = turn.streams.begin_sharing(turn.io, self.peer, stream).map_err(|_| Failure::Reset)?;
            }
        }
        Poll::Ready(Ok(attempt))
    }

    /// Whether a stream that the peer has not accepted yet gives way to one on a better connection.
    fn can_open_elsewhere(&self, turn: &mut Turn<'_, '_>, stream: StreamId) -> bool {
        // The peer may already send on a shared stream, and a late greeting would take the session from the next one.
        let is_unused = turn.setup.mode != Mode::Shared && !self.link.has_greeted();
        is_unused && turn.io.successor(self.peer, stream.connection).is_some()
    }

    fn after_refusal(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt, failure: Failure) -> State {
        match failure {
            Failure::Unsupported => self.obstruct(turn, UndeliveredCause::Refused),
            Failure::Reset => match reset_code(turn.io, attempt.stream) {
                Some(RESOURCE_LIMIT) => self.obstruct(turn, UndeliveredCause::PeerFull),
                Some(NO_ERROR) => self.obstruct(turn, UndeliveredCause::PeerClosed),
                _ => {}
            },
            _ => {}
        }

        turn.streams.end_sending(turn.io, attempt.stream, false);
        self.after_loss(turn, attempt)
    }

    fn start_sending(&mut self, setup: &Setup, attempt: Attempt) -> State {
        self.is_served = true;
        self.redial = Redial::default();
        if self.obstacle.take().is_some() {
            crate::log!(INFO, "delivery resumed", peer = self.peer, protocol = setup.protocol);
        }

        if self.session.is_none() {
            self.outbox.stream_opened(Epoch::of(attempt.stream.connection));
        }
        State::Sending(Attempt { sent: self.outbox.stats().sent_messages, ..attempt })
    }

    /// Reads the receipts, and writes as much as the stream accepts.
    fn send(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt) -> Option<End> {
        let stream = attempt.stream;
        if !turn.streams.holds(stream) {
            return Some(End::Lost(Failure::Reset));
        }
        if let Some(end) = self.read_receipts(turn, stream) {
            return Some(end);
        }

        let elsewhere = self.elsewhere(turn, attempt);
        if elsewhere.is_some() && self.session.is_some() {
            // The next stream resumes wherever this one stops.
            return elsewhere;
        }

        let sent_before = self.outbox.stats().sent_messages;
        let written = self.write(turn.io, stream, elsewhere.is_some());
        let sent = self.outbox.stats().sent_messages.saturating_sub(sent_before);
        turn.io.count_messages(&self.peer, stream, MessageCounts::sent(sent));
        if let Some(key) = attempt.inbox.filter(|_| self.sent_on(attempt) > 0) {
            turn.streams.inboxes.mark_sent(&key);
        }
        match written {
            Poll::Ready(Ok(())) => self.is_idle = true,
            Poll::Ready(Err(failure)) if !self.has_more_receipts() => return Some(End::Lost(failure)),
            _ => return None,
        }

        // Without receipts, no read would notice a break.
        if self.session.is_none()
            && !turn.streams.is_at_end(stream)
            && let Poll::Ready(failure) = turn.io.transport.poll_lost(stream)
        {
            return Some(End::Lost(failure));
        }
        if elsewhere.is_none() && (self.last_bytes.is_some() || self.outbox.is_finished()) {
            self.last_bytes = Some(0);
            return self.await_last_receipt(turn, stream);
        }

        // Without a session, the peer can take the end of the stream for the end of this node.
        let is_idle = self.session.is_some() && self.backlog() == 0 && self.outbox.stats().waiting == 0;
        if is_idle && turn.io.transport.set_idle(stream, true) {
            return Some(End::Moved);
        }
        elsewhere
    }

    /// Ready once the stream has taken all messages that are meant for it. One that was begun on it always is.
    fn write(&mut self, io: &mut Io<'_>, stream: StreamId, is_moving: bool) -> Poll<Result<(), Failure>> {
        loop {
            let before = self.outbox.unsent_bytes();
            let wanted = if is_moving { 0 } else { self.last_bytes.unwrap_or(before).min(before) };
            let limit = wanted.min(self.window_room(io)).max(self.outbox.begun_left());
            if limit == 0 {
                return if wanted == 0 { Poll::Ready(Ok(())) } else { Poll::Pending };
            }

            let written = self.outbox.write_up_to(io.transport, stream, limit);
            if let Some(left) = &mut self.last_bytes {
                *left = left.saturating_sub(before.saturating_sub(self.outbox.unsent_bytes()));
            }
            ready!(written)?;
        }
    }

    /// How this stream ends, if messages are to continue on another.
    fn elsewhere(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt) -> Option<End> {
        let Attempt { stream, role, .. } = *attempt;
        // The flag stays set during a move, which can take several turns to finish a message.
        if self.is_changed && self.should_leave(turn.io, stream.connection) {
            return Some(End::Moved);
        }
        self.is_changed = false;

        if !turn.io.transport.usability(stream.connection).takes_streams {
            if turn.io.connection_to(self.peer).is_some() {
                return Some(End::Moved);
            }
            // Later messages wait for the next connection, or a busy sender would keep this one open.
            self.last_bytes.get_or_insert(self.outbox.unsent_bytes());
        } else if self.link.format != turn.setup.format
            && self.session.is_some()
            && turn.io.transport.usability(stream.connection).is_septa
        {
            // Only a greeting names the format.
            return Some(End::Moved);
        }

        if turn.streams.inboxes.is_closed() {
            return None;
        }
        match turn.streams.inboxes.preferred(&self.peer, stream.connection, role?) {
            Some((_, preferred)) => (*preferred != stream).then_some(End::Moved),
            None if turn.streams.is_at_end(stream) && self.sent_on(attempt) > 0 => Some(End::Moved),
            None => Some(End::Lost(Failure::Reset)),
        }
    }

    /// Whether to move to the peer's preferred connection before the current one has retired.
    fn should_leave(&self, io: &mut Io<'_>, current: ConnectionId) -> bool {
        let Some(successor) = io.successor(self.peer, current) else { return false };
        // Without a session, a move can reorder messages. That is only worth it if one end has dialed both connections,
        // and so has abandoned the first.
        let mut role = |connection| io.transport.arrival(connection).map(|to| to.role);
        self.session.is_some() || role(current) == role(successor)
    }

    /// The number of messages that a stream has taken completely.
    fn sent_on(&self, attempt: &Attempt) -> u64 {
        self.outbox.stats().sent_messages.saturating_sub(attempt.sent)
    }

    fn end(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt, end: End) -> State {
        self.is_idle = false;
        let failure = if let End::Lost(failure) = end { Some(failure) } else { None };
        let finishes = (failure.is_none() && self.outbox.begun_left() == 0) || turn.setup.mode == Mode::Shared;

        match failure {
            _ if self.session.is_none() => self.report_unacknowledged(turn, attempt, failure),
            Some(Failure::Closed) => {
                self.end_session(turn, UndeliveredCause::PeerClosed);
                self.obstruct(turn, UndeliveredCause::PeerClosed);
            }
            Some(Failure::Violation) => self.end_session(turn, UndeliveredCause::Broken),
            Some(Failure::Reset) if reset_code(turn.io, attempt.stream) == Some(PROTOCOL_VIOLATION) => {
                self.end_session(turn, UndeliveredCause::Rejected);
            }
            _ => {}
        }

        turn.streams.end_sending(turn.io, attempt.stream, finishes);
        if failure.is_some() { self.after_loss(turn, attempt) } else { State::Start }
    }

    fn after_loss(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt) -> State {
        let now = turn.io.now;
        let connection = attempt.stream.connection;
        if !turn.io.transport.usability(connection).takes_streams {
            return State::Start;
        }

        // The stream was accepted for a while, so its loss was an accident or the peer has restarted.
        if now.saturating_duration_since(attempt.begun) >= self.retry && self.obstacle.is_none() {
            self.retry = RETRY.0;
            return State::Start;
        }
        State::Paused { until: now.saturating_add(self.retry), connection }
    }
}

/// Returns the code with which the peer has reset a stream.
fn reset_code(io: &mut Io<'_>, stream: StreamId) -> Option<u32> {
    match io.transport.poll_read_chunk(stream) {
        Poll::Ready(Err(ReadError::Reset(code) | ReadError::Refused(RefuseReason::Reset(code)))) => Some(code),
        _ => None,
    }
}
