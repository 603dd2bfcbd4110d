//! The queue of requests to one peer, and the reasons for which they wait.

use alloc::format;

use super::{
    calls::{Call, Calls},
    error::{Refusal, RequestError},
    event::OutboundId,
    outbound::Attempt,
    setup::Setup,
};
use crate::{
    ConnectionId, Instant, PeerId,
    collections::OrdSet,
    connection::codes::stream::RESOURCE_LIMIT,
    machine::{Io, Obstacle, Route, Status},
    stream_id::StreamId,
};

/// Over QUIC, the lower limit of the two ends applies.
pub(super) const MAX_STREAMS: Obstacle = Obstacle::Own("the connection's max_streams");
pub(super) const MAX_PENDING: Obstacle = Obstacle::Own("this node's max_pending");

/// The least and the most of its timeout that a request needs in order to be sent, after others have timed out.
const MIN_PERCENT_LEFT: (u8, u8) = (5, 50);
/// A refused request is sent again if it has time for this many such attempts. A server refuses at a quarter of the timeout that it
/// has observed, so a request with that timeout has time for three.
const MIN_ATTEMPTS_LEFT: u32 = 7;

/// The requests to one peer. Exists while one waits or a stream is open.
#[derive(Default)]
pub(super) struct Peer {
    /// Requests that have no stream yet, in order of arrival.
    pub(super) waiting: OrdSet<OutboundId>,
    pub(super) route: Route,
    /// Whether it takes more than the [safe](Setup::safe_exchanges) number of exchanges. `None` until that matters.
    pub(super) takes_surplus: Option<bool>,
    /// The multiplexed stream that takes new requests. Others, whose connections are being replaced, await responses.
    pub(super) current: Option<StreamId>,
    /// The number of streams, without a shared one.
    pub(super) streams: usize,
    pub(super) has_shared_stream: bool,
    /// The connection for new streams may have changed since the last turn.
    pub(super) is_changed: bool,
    /// The part of its timeout that a request needs in order to be sent. 0 until one has timed out, and with an empty queue.
    min_percent_left: u8,
    /// The limit at which requests have waited then.
    limit: Option<&'static str>,
    /// The connection of the latest response.
    served_on: Option<ConnectionId>,
}

impl Peer {
    /// Returns until when requests wait, because this node has stalled and its connection may not have survived.
    ///
    /// A request on a dead connection would fail in doubt. One that has waited can take the next connection.
    pub(super) fn held_until(&self, io: &mut Io<'_>, id: PeerId) -> Option<Instant> {
        self.waiting.first()?;
        let connection = match self.current {
            Some(stream) => stream.connection,
            None => io.connection_to(id)?,
        };
        io.transport.stale_until(io.now, connection)
    }

    /// Learns from a request that has timed out after it was sent.
    ///
    /// Without this, each waiting request would be sent in place of one that has timed out, and be as late.
    pub(super) fn handle_timeout(&mut self, call: &Call, calls: &mut Calls, now: Instant) {
        self.limit = self.route.obstacle.and_then(limit_of).or(self.limit);
        let (least, most) = MIN_PERCENT_LEFT;
        // If it had most of its time, the queue is not to blame.
        let needed = Some(call.percent_left(call.sent_at)).filter(|left| *left < most).unwrap_or(0).saturating_mul(2);
        self.min_percent_left = self.min_percent_left.max(needed).clamp(least, most);
        self.pass_over_late(calls, now);
    }

    /// Takes the requests out of the queue whose deadline is too near. They end at that deadline as not handled.
    pub(super) fn pass_over_late(&mut self, calls: &mut Calls, now: Instant) {
        while let Some(limit) = self.limit
            && let Some(call) = self.waiting.first().and_then(|id| calls.open.get_mut(id))
            && call.percent_left(now) < self.min_percent_left
        {
            call.passed_over_at = Some(limit);
            self.waiting.pop_first();
        }
    }

    /// Forgets earlier timeouts if no request waits.
    #[inline]
    pub(super) fn end_overload_if_drained(&mut self) {
        if self.waiting.is_empty() {
            self.min_percent_left = 0;
            self.limit = None;
        }
    }

    pub(super) fn max_exchanges(&self, setup: &Setup) -> usize {
        if self.takes_surplus == Some(true) { setup.max_exchanges() } else { setup.safe_exchanges() }
    }

    /// Names the limit that [`max_exchanges`](Self::max_exchanges) comes from.
    pub(super) fn limit_of_exchanges(&self, setup: &Setup, in_flight: usize) -> Obstacle {
        match self.takes_surplus {
            _ if in_flight >= setup.options.config.max_pending => MAX_PENDING,
            Some(true) => Obstacle::Own("this node's max_answering"),
            _ => Obstacle::PeerAnswering,
        }
    }

    /// Ends a request that has left its stream, or queues it again if the peer has turned it away.
    pub(super) fn end_attempt(
        &mut self,
        calls: &mut Calls,
        id: OutboundId,
        (now, connection): (Instant, ConnectionId),
        attempt: Attempt,
    ) {
        if let Attempt::TurnedAway(Obstacle::PeerOverloaded) = attempt
            && let Some(call) = calls.open.get(&id).filter(|call| !is_worth_a_retry(call, now))
        {
            let error = RequestError::Refused { peer: call.peer, why: Refusal::Reset(RESOURCE_LIMIT) };
            calls.finish(now, id, Err(error));
            return;
        }

        if let Attempt::TurnedAway(Obstacle::PeerStarting) = attempt
            && let Some(call) = calls.open.get(&id).filter(|call| call.waiter.wait_for_ready == Some(false))
        {
            calls.finish(now, id, Err(RequestError::Unsupported { peer: call.peer }));
            return;
        }

        let obstacle = match attempt {
            Attempt::TurnedAway(obstacle) => obstacle,
            Attempt::Ended(Err(RequestError::Unsupported { .. }))
                if self.route.is_peer_starting(now) || calls.awaits_service(id, connection, now) =>
            {
                Obstacle::PeerStarting
            }
            Attempt::Ended(result) => {
                if result.is_ok() {
                    self.route.handle_success();
                    self.note_service(calls, id, (now, connection));
                }
                calls.finish(now, id, result);
                return;
            }
        };

        let Some(call) = calls.open.get_mut(&id) else { return };
        call.sent = None;
        // It keeps its place, since ids are in order of arrival.
        self.waiting.insert(id);
        self.route.handle_turned_away(now, connection, obstacle);
        if obstacle == Obstacle::PeerAnswering {
            self.takes_surplus = Some(false);
        }
    }

    /// Remembers that the peer serves the protocol. Once for each connection is enough.
    fn note_service(&mut self, calls: &mut Calls, id: OutboundId, (now, connection): (Instant, ConnectionId)) {
        if self.served_on.replace(connection) != Some(connection)
            && let Some(call) = calls.open.get(&id)
        {
            calls.served.handle_success(call.peer, connection, now);
        }
    }

    /// Explains why a request was still waiting at its deadline.
    pub(super) fn error_of_waiting(&self, call: &Call, status: Status) -> RequestError {
        let peer = call.peer;
        let is_connected = matches!(status, Status::Established { .. });
        // A peer without room looks connected until its refusal arrives.
        if let Some(limit) = self.route.redial.limit()
            && (!is_connected || self.route.obstacle == Some(Obstacle::PeerLeaving))
        {
            return RequestError::LimitReached { peer, limit };
        }
        if !is_connected {
            return match self.route.redial.failure().filter(|_| call.is_dial_explicit || self.route.redial.is_busy()) {
                Some(cause) => RequestError::Unreachable { peer, cause: format!("cannot connect to {peer}: {cause}") },
                None => RequestError::NotConnected { peer },
            };
        }
        match (self.route.obstacle, self.route.obstacle.and_then(limit_of)) {
            (_, Some(limit)) => RequestError::LimitReached { peer, limit },
            (Some(Obstacle::PeerLeaving), _) => RequestError::PeerShuttingDown { peer },
            (Some(Obstacle::PeerStarting), _) => RequestError::Unsupported { peer },
            _ => RequestError::TimedOut { peer },
        }
    }
}

/// Whether to send a request again that an overloaded peer has refused.
fn is_worth_a_retry(call: &Call, now: Instant) -> bool {
    let attempt = now.saturating_duration_since(call.sent_at);
    call.deadline.saturating_duration_since(now) >= attempt.saturating_mul(MIN_ATTEMPTS_LEFT)
}

/// Names the obstacle if it is a limit.
fn limit_of(obstacle: Obstacle) -> Option<&'static str> {
    match obstacle {
        Obstacle::Own(limit) => Some(limit),
        Obstacle::PeerStreams => Some("the peer's max_streams"),
        Obstacle::PeerAnswering => Some("the peer's limit of requests at a time"),
        Obstacle::PeerOverloaded => Some("the peer's limit of handlers"),
        Obstacle::PeerLeaving | Obstacle::PeerStarting => None,
    }
}
