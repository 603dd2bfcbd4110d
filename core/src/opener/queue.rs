//! The calls that wait for a stream to one peer.

use alloc::vec::Vec;
use core::{mem, slice, task::Poll, time::Duration};

use super::{OpenId, error::Cause};
use crate::{
    ConnectionId, Instant, PeerId, ProtocolId,
    collections::OrdMap,
    connection::{
        CloseReason, Priority, ReadError, RefuseReason,
        codes::stream::{NOT_HANDLED, RESOURCE_LIMIT},
        open_retry_delay,
    },
    machine::{Decision, Defaults, Io, LONG_STREAM_WAIT, Obstacle, Route, Served, Setback, Waiter},
    node::{Event, LimitName},
    stream_id::StreamId,
    time::earlier,
};

/// How long a call waits for a peer that is shutting down or is expected back. As long as a typed request does.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULTS: Defaults = Defaults { max_wait_if_kept: FOLLOW_TIMEOUT, max_wait: FOLLOW_TIMEOUT };

pub(super) struct Call {
    pub(super) id: OpenId,
    pub(super) peer: PeerId,
    pub(super) protocol: ProtocolId,
    pub(super) waiter: Waiter,
    /// Since when the peer has no room.
    full_since: Option<Instant>,
    /// Since when a restarted peer lacks the protocol.
    unserved_since: Option<Instant>,
    /// Whether a connection has ended under it, and the peer may have seen the stream.
    was_lost: bool,
}

impl Call {
    pub(super) fn new(id: OpenId, peer: PeerId, protocol: ProtocolId) -> Self {
        Self { id, peer, protocol, waiter: Waiter::default(), full_since: None, unserved_since: None, was_lost: false }
    }

    /// Whether it waits for a peer that has refused the protocol, because it has served it before a restart.
    fn awaits_service(
        &mut self,
        served: &mut Served<(PeerId, ProtocolId)>,
        connection: ConnectionId,
        now: Instant,
    ) -> bool {
        let key = (self.peer, self.protocol.clone());
        let waited = now.saturating_duration_since(*self.unserved_since.get_or_insert(now));
        match self.waiter.wait_for_ready {
            Some(false) => false,
            None if waited >= FOLLOW_TIMEOUT => {
                served.forget(&key);
                false
            }
            _ => served.handle_refusal(&key, connection, now),
        }
    }
}

/// Exists while a call to the peer has not ended.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) route: Route,
    /// In order of arrival.
    waiting: OrdMap<OpenId, Call>,
    /// Calls that a full peer has refused. They join the waiting ones one by one, so that they are no flood.
    refused: OrdMap<OpenId, Call>,
    retry_delay: Duration,
    retry_at: Option<Instant>,
    /// Until when the calls wait for a better connection than the current one.
    held_until: Option<Instant>,
    /// Since when the connection has had its maximum of streams.
    blocked_since: Option<Instant>,
    has_reported_wait: bool,
    /// The number of calls whose streams await the peer's answer.
    pub(super) negotiating: usize,
}

impl Queue {
    pub(super) fn push(&mut self, call: Call) {
        self.waiting.insert(call.id, call);
    }

    /// Returns a call that has no stream.
    pub(super) fn call(&mut self, id: OpenId) -> Option<&mut Call> {
        self.waiting.get_mut(&id).or_else(|| self.refused.get_mut(&id))
    }

    /// The calls that have no stream.
    pub(super) fn calls(&self) -> impl Iterator<Item = &Call> {
        self.waiting.values().chain(self.refused.values())
    }

    /// Whether a call waits although a dial has failed.
    pub(super) fn has_waited(&self, id: OpenId) -> bool {
        self.waiting.contains_key(&id) && self.route.redial.failure().is_some()
    }

    pub(super) fn remove(&mut self, id: OpenId) {
        self.waiting.remove(&id);
        self.refused.remove(&id);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.refused.is_empty() && self.negotiating == 0
    }

    /// Returns the connection for the waiting calls, if there are any and it is ready for them.
    pub(super) fn connection(&mut self, io: &mut Io<'_>, peer: PeerId) -> Option<ConnectionId> {
        if self.retry_at.take_if(|at| *at <= io.now).is_some()
            && let Some((_, call)) = self.refused.pop_first()
        {
            self.push(call);
        }
        if !self.refused.is_empty() {
            self.retry_at.get_or_insert(io.now.saturating_add(self.retry_delay));
        }

        self.held_until = None;
        self.waiting.first_key_value()?;
        let connection = self.route.connection(io, peer)?;

        // A stream stays on its path for life, so it would end with the relay.
        let punch_until = io.transport.standing(&peer).punch_until.filter(|until| io.now < *until);
        self.held_until = io.transport.stale_until(io.now, connection).or(punch_until);
        self.held_until.is_none().then_some(connection)
    }

    /// Opens the stream of the oldest waiting call. At `max_streams`, calls wait without a limit of time, because
    /// streams can be in use for long.
    pub(super) fn open_next(&mut self, io: &mut Io<'_>, connection: ConnectionId) -> Option<(StreamId, Call)> {
        let (_, call) = self.waiting.first_key_value()?;
        let Some(stream) = io.open((call.peer, connection), slice::from_ref(&call.protocol), Priority::Normal) else {
            self.report_long_wait(io);
            return None;
        };

        self.blocked_since = None;
        self.negotiating = self.negotiating.saturating_add(1);
        Some((stream, self.waiting.pop_first()?.1))
    }

    /// Tells the application once why its calls hang, since it may have forgotten to end its streams.
    fn report_long_wait(&mut self, io: &mut Io<'_>) {
        let waited = io.now.saturating_duration_since(*self.blocked_since.get_or_insert(io.now));
        if waited >= LONG_STREAM_WAIT && !mem::replace(&mut self.has_reported_wait, true) {
            let name = LimitName::Streams;
            crate::log!(WARN, "limit reached", limit = name);
            io.transport.report(Event::LimitReached { name });
        }
    }

    /// Returns the calls that wait no longer for a connection, and why.
    pub(super) fn give_up(&mut self, io: &mut Io<'_>, peer: PeerId) -> Option<(Vec<OpenId>, Cause)> {
        let last = *self.waiting.keys().next_back()?;
        let setback = self.route.setback(io, peer, last.0)?;
        let cause = match (setback, self.route.redial.failure()) {
            (Setback::Leaving, _) => Cause::Refused(RefuseReason::Reset(NOT_HANDLED)),
            (_, Some(failure)) => Cause::Unreached(failure.clone()),
            (_, None) => Cause::NotDialed,
        };
        if self.route.redial.final_cause().is_some() {
            return Some((self.waiting.keys().copied().collect(), cause));
        }

        // The time of a call begins when it is first decided on, so none is left out.
        self.route.waiting.begin_decisions(io.now);
        let mut ended = Vec::new();
        for call in self.waiting.values_mut() {
            let decision = self.route.waiting.decide(io.now, setback, call.id.0, &mut call.waiter, DEFAULTS);
            if decision == Decision::GiveUp {
                io.transport.stop_waiting_for(&peer);
            }
            if decision != Decision::Wait {
                ended.push(call.id);
            }
        }
        self.route.end_decisions(io, peer);
        Some((ended, cause))
    }

    /// Decides on a call whose stream has failed. `Pending` means that it waits again, and `Ok` that it gets the stream.
    pub(super) fn handle_failure(
        &mut self,
        io: &mut Io<'_>,
        stream: StreamId,
        mut call: Call,
        served: &mut Served<(PeerId, ProtocolId)>,
    ) -> Poll<Result<(), Cause>> {
        let error = match io.transport.poll_read_chunk(stream) {
            Poll::Ready(Err(error)) => error,
            _ => ReadError::Unknown,
        };
        match error {
            // Asking again is safe with any peer, because nothing was written.
            ReadError::Refused(reason @ RefuseReason::Reset(RESOURCE_LIMIT)) => {
                let waited = io.now.saturating_duration_since(*call.full_since.get_or_insert(io.now));
                self.retry_delay = open_retry_delay(RESOURCE_LIMIT, waited).ok_or(Cause::Refused(reason))?;
                self.refused.insert(call.id, call);
                return Poll::Pending;
            }
            _ if io.transport.is_unhandled(stream) => {
                self.route.handle_turned_away(io.now, stream.connection, Obstacle::PeerLeaving);
            }
            ReadError::Refused(RefuseReason::Unsupported)
                if self.route.is_peer_starting(io.now) || call.awaits_service(served, stream.connection, io.now) =>
            {
                self.route.handle_turned_away(io.now, stream.connection, Obstacle::PeerStarting);
            }
            // A handler's reset has overtaken the agreement. The first read reports it, as it otherwise would.
            ReadError::Refused(RefuseReason::Reset(_)) => return Poll::Ready(Ok(())),
            ReadError::Refused(reason) => return Poll::Ready(Err(Cause::Refused(reason))),
            // The first use of an old connection reveals that the peer has closed it or restarted.
            _ if !mem::replace(&mut call.was_lost, true) => {}
            ReadError::ConnectionLost(reason) => return Poll::Ready(Err(Cause::Lost(reason))),
            _ => return Poll::Ready(Err(Cause::Lost(CloseReason::Io))),
        }
        self.push(call);
        Poll::Pending
    }

    /// When the queue needs a turn, if no event comes first.
    pub(super) fn next_attempt(&self, now: Instant) -> Option<Instant> {
        earlier(self.route.next_attempt(now), earlier(self.retry_at, self.held_until))
    }
}
