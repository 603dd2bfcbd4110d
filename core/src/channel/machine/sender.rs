//! Sends to one peer: opens a stream, reopens it, and moves to another connection.

use core::{mem, slice, task::Poll, time::Duration};

use super::{
    setup::{Mode, Setup},
    streams::Streams,
};
use crate::{
    ConnectionId, Instant, PeerId, Role,
    channel::{
        Config, DropReason, Epoch, Outbox,
        inboxes::{InboxKey, Opener},
        transmit::Source,
    },
    machine::{Failure, Io},
    stream_id::StreamId,
};

/// First and longest pause before retrying a peer that does not accept the channel. It may open the channel later.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// How long after a reset another stream of the peer counts as opened at the same time. Such a stream was on its way.
const CROSSING: Duration = Duration::from_secs(1);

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
}

#[derive(Clone, Copy)]
enum State {
    /// Between two streams. The sender ends here if it has nothing to send.
    Start,
    Connecting {
        until: Instant,
    },
    /// The connection has too many streams for another.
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
    /// Every message was sent and the channel is closed, or messages move to another stream or connection.
    Graceful,
    /// The peer does not support the protocol or reset the stream, or the connection was lost.
    Lost,
}

/// Why a sender has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Gone {
    Done,
    /// The peer was not connected for too long.
    GivenUp,
}

/// The rest of the channel, for one turn.
pub(super) struct Turn<'a, 'io> {
    pub(super) io: &'a mut Io<'io>,
    pub(super) setup: &'a Setup,
    pub(super) streams: &'a mut Streams,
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
        }
    }

    /// Whether the last turn has left messages that the stream did not take.
    pub(super) fn is_pushed_back(&self) -> bool {
        matches!(self.state, State::Sending(_)) && !self.is_idle
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::Connecting { until } | State::Paused { until, .. } => Some(until),
            _ => None,
        }
    }

    /// Accepts no more messages. Those for an open stream are still sent.
    pub(super) fn close(&mut self) {
        match self.state {
            State::Sending(_) => self.outbox.finish(),
            _ => _ = self.outbox.close(DropReason::Closed),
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
        let (now, is_closed) = (turn.io.now, turn.streams.inboxes.is_closed());
        loop {
            self.state = match self.state {
                State::Sending(attempt) => {
                    let end = self.send(turn, &attempt, is_closed)?;
                    self.end(turn, &attempt, end)
                }
                State::Opening(attempt) if is_closed => {
                    turn.streams.end_sending(turn.io, attempt.stream, false);
                    State::Start
                }
                _ if is_closed => return Some(Gone::Done),
                State::Start => {
                    let stats = self.outbox.stats();
                    if stats.messages == 0 && stats.waiting == 0 {
                        return Some(Gone::Done);
                    }
                    State::Connecting { until: now.saturating_add(turn.setup.options.keep) }
                }
                State::Connecting { .. } | State::Blocked => match (turn.io.connection_to(self.peer), self.state) {
                    (Some(connection), _) => {
                        self.state = State::Blocked;
                        self.begin(turn, connection)?
                    }
                    (None, State::Connecting { until }) => return (until <= now).then_some(Gone::GivenUp),
                    (None, _) => State::Start,
                },
                State::Opening(attempt) => match self.poll_accepted(turn, attempt) {
                    Poll::Ready(Some(attempt)) => self.start_sending(attempt),
                    Poll::Ready(None) => {
                        turn.streams.end_sending(turn.io, attempt.stream, false);
                        self.after_loss(turn, &attempt)
                    }
                    Poll::Pending => return None,
                },
                State::Paused { until, connection } => {
                    // After each of these, the peer may support the protocol.
                    let has_moved = turn.io.connection_to(self.peer).is_some_and(|other| other != connection);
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

    /// Whether identify has begun to list the protocol. A peer that lists it and refuses it ends only one pause.
    fn is_newly_listed(&mut self, turn: &mut Turn<'_, '_>, connection: ConnectionId) -> bool {
        let Some(remote) = turn.io.transport.arrival(connection).and_then(|to| to.info) else { return false };
        let is_listed = remote.info().protocols.contains(&turn.setup.protocol);
        !mem::replace(&mut self.is_served, is_listed) && is_listed
    }

    /// Takes the stream that both ends share, or opens one. `None` if the connection takes none now.
    fn begin(&mut self, turn: &mut Turn<'_, '_>, connection: ConnectionId) -> Option<State> {
        let Turn { io, setup, streams } = turn;
        self.has_inbound = false;
        let role = (setup.mode == Mode::Shared).then(|| io.transport.arrival(connection)).flatten().map(|to| to.role);
        let shared = role.and_then(|role| streams.inboxes.preferred(&self.peer, connection, role));
        let (inbox, stream) = match shared {
            Some((key, stream)) => (Some(key), *stream),
            None => {
                let protocols = slice::from_ref(&setup.protocol);
                (None, io.open((self.peer, connection), protocols, setup.options.config.priority)?)
            }
        };
        streams.begin_sending(self.peer, stream);
        let attempt = Attempt { stream, begun: io.now, sent: self.outbox.stats().sent_messages, role, inbox };
        Some(if inbox.is_some() { self.start_sending(attempt) } else { State::Opening(attempt) })
    }

    /// `None` if the peer has refused the stream.
    fn poll_accepted(&mut self, turn: &mut Turn<'_, '_>, attempt: Attempt) -> Poll<Option<Attempt>> {
        let Turn { io, setup, streams } = turn;
        let Poll::Ready(agreed) = io.transport.poll_protocol(attempt.stream) else { return Poll::Pending };
        self.is_served |= agreed != Err(Failure::Unsupported);
        match setup.mode {
            _ if agreed.is_err() => Poll::Ready(None),
            // A peer that accepts messages finishes its own half at once.
            Mode::Named => {
                io.transport.poll_read(attempt.stream, 1).map(|read| (read == Err(Failure::Closed)).then_some(attempt))
            }
            Mode::OneWay => Poll::Ready(Some(attempt)),
            Mode::Shared => {
                let key = streams.begin_reading(io, self.peer, attempt.stream, Opener::Local).ok();
                Poll::Ready(key.map(|_| Attempt { inbox: key, ..attempt }))
            }
        }
    }

    fn start_sending(&mut self, attempt: Attempt) -> State {
        self.is_served = true;
        self.outbox.stream_opened(Epoch::of(attempt.stream.connection));
        State::Sending(attempt)
    }

    /// Writes as much as the stream accepts.
    fn send(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt, is_closed: bool) -> Option<End> {
        if !turn.streams.holds(attempt.stream) {
            return Some(End::Lost);
        }
        let elsewhere = if is_closed { None } else { self.elsewhere(turn, attempt) };
        // A message that was begun on this stream must end on it.
        let limit = if elsewhere.is_some() { self.outbox.begun_left() } else { usize::MAX };
        let written = self.outbox.write_up_to(turn.io.transport, attempt.stream, limit);
        if let Some(key) = attempt.inbox.filter(|_| self.has_sent(attempt)) {
            turn.streams.inboxes.mark_sent(&key);
        }
        match written {
            Poll::Ready(Ok(())) => self.is_idle = true,
            Poll::Ready(Err(_)) => return Some(End::Lost),
            Poll::Pending => return None,
        }
        elsewhere.or(self.outbox.is_finished().then_some(End::Graceful))
    }

    /// How this stream ends once no message is partly written, if messages are to continue on another.
    fn elsewhere(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt) -> Option<End> {
        let Attempt { stream, role, .. } = *attempt;
        if mem::take(&mut self.is_changed) {
            // Only for the further changes that this asks for.
            turn.io.connection_to(self.peer);
        }
        if !turn.io.transport.takes_streams(stream.connection) {
            return Some(End::Graceful);
        }
        match turn.streams.inboxes.preferred(&self.peer, stream.connection, role?) {
            Some((_, preferred)) => (*preferred != stream).then_some(End::Graceful),
            None if turn.streams.is_at_end(stream) && self.has_sent(attempt) => Some(End::Graceful),
            None => Some(End::Lost),
        }
    }

    fn has_sent(&self, attempt: &Attempt) -> bool {
        self.outbox.stats().sent_messages > attempt.sent
    }

    fn end(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt, end: End) -> State {
        self.is_idle = false;
        if let Some(lost) = self.outbox.stream_lost() {
            turn.streams.inboxes.report_lost(self.peer, lost.epoch, &mut turn.streams.readers);
        }
        turn.streams.end_sending(turn.io, attempt.stream, end == End::Graceful || turn.setup.mode == Mode::Shared);
        if end == End::Lost { self.after_loss(turn, attempt) } else { State::Start }
    }

    fn after_loss(&mut self, turn: &mut Turn<'_, '_>, attempt: &Attempt) -> State {
        let (now, connection) = (turn.io.now, attempt.stream.connection);
        if !turn.io.transport.takes_streams(connection) {
            return State::Start;
        }
        // The stream was accepted for a while, so its loss was an accident or the peer has restarted.
        if now.saturating_duration_since(attempt.begun) >= self.retry {
            self.retry = RETRY.0;
            return State::Start;
        }
        State::Paused { until: now.saturating_add(self.retry), connection }
    }
}
