//! The requests of this end from their start to their result, and what is counted about them.

use alloc::collections::VecDeque;

use bytes::Bytes;

use super::{
    breaker::Breakers,
    error::RequestError,
    event::{Event, OutboundId},
};
use crate::{
    ConnectionId, Instant, PeerId,
    collections::OrdMap,
    grace::Grace,
    machine::{Deadlines, Served, Waiter},
    metrics::{Histogram, Metrics, Tally},
    requests::rpc::RequestId,
    stream_id::StreamId,
    trace::Span,
};

/// The requests that have not ended, and the results of those that have.
#[derive(Default)]
pub(super) struct Calls {
    pub(super) open: OrdMap<OutboundId, Call>,
    last_id: u64,
    pub(super) deadlines: Deadlines<OutboundId>,
    pub(super) responses: VecDeque<Event>,
    pub(super) breakers: Option<Breakers>,
    pub(super) served: Served<PeerId>,
    pub(super) outcomes: Tally,
    times: Histogram,
}

pub(super) struct Call {
    pub(super) peer: PeerId,
    pub(super) began: Instant,
    pub(super) deadline: Instant,
    pub(super) grace: Grace,
    /// Kept until the end, since the peer may turn the request away.
    pub(super) body: Bytes,
    /// Whether the application has asked for a dial with it.
    pub(super) is_dial_explicit: bool,
    pub(super) waiter: Waiter,
    /// While it is sent: its stream, and its number there if that is multiplexed.
    pub(super) sent: Option<(StreamId, Option<RequestId>)>,
    /// When it was last sent.
    pub(super) sent_at: Instant,
    /// The limit at which it has waited, once it is too late to send it.
    pub(super) passed_over_at: Option<&'static str>,
    pub(super) span: Span,
}

impl Call {
    /// Returns the part of its timeout that is left at `now`, in percent.
    pub(super) fn percent_left(&self, now: Instant) -> u8 {
        let timeout = self.deadline.saturating_duration_since(self.began).as_nanos();
        let left = self.deadline.saturating_duration_since(now).as_nanos();
        u8::try_from(left.saturating_mul(100).checked_div(timeout).unwrap_or(0)).unwrap_or(u8::MAX)
    }

    pub(super) fn mark_sent(&mut self, now: Instant, stream: StreamId, number: Option<RequestId>) {
        self.sent = Some((stream, number));
        self.sent_at = now;
    }
}

impl Calls {
    pub(super) fn begin(&mut self, call: Call) -> OutboundId {
        self.last_id = self.last_id.saturating_add(1);
        let id = OutboundId(self.last_id);
        self.deadlines.update(id, Some(call.deadline).filter(|deadline| *deadline != Instant::NEVER));
        self.open.insert(id, call);
        id
    }

    /// Whether a request waits for a peer that has refused the protocol, because it has served it before a restart.
    pub(super) fn awaits_service(&mut self, id: OutboundId, connection: ConnectionId, now: Instant) -> bool {
        let Some(call) = self.open.get(&id).filter(|call| call.waiter.wait_for_ready != Some(false)) else {
            return false;
        };
        self.served.handle_refusal(&call.peer, connection, now)
    }

    /// Ends a request without a result.
    pub(super) fn remove(&mut self, id: OutboundId, outcome: Result<&'static str, &'static str>) -> Option<Call> {
        self.deadlines.stop(id);
        let mut call = self.open.remove(&id)?;
        self.outcomes.count(outcome.unwrap_or_else(|code| code));
        call.span.end(outcome);
        Some(call)
    }

    pub(super) fn finish(&mut self, now: Instant, id: OutboundId, result: Result<Bytes, RequestError>) -> Option<Call> {
        let call = self.remove(id, result.as_ref().map(|_| "ok").map_err(RequestError::code))?;
        if result.is_ok() {
            self.times.observe(now.saturating_duration_since(call.began));
        }
        if let Err(RequestError::Unsupported { .. }) = result
            && call.deadline <= now
        {
            self.served.forget(&call.peer);
        }
        if let Some(breakers) = &mut self.breakers {
            breakers.handle_result(now, call.peer, result.as_ref().err());
        }
        self.responses.push_back(Event::Response { id, result });
        Some(call)
    }

    pub(super) fn collect_metrics(&self, protocol: (&'static str, &str), metrics: &mut Metrics) {
        for (outcome, count) in self.outcomes.with(&["ok", "timed_out", "refused", "lost"]) {
            let help = "Requests of this node that have ended: ok, cancelled, or the code of their error.";
            metrics.add("septa_requests_total", help, &[protocol, ("outcome", outcome)], count);
        }
        metrics.add("septa_request_seconds", "Time from a request to its response.", &[protocol], &self.times);
        metrics.add(
            "septa_requests_pending",
            "Requests of this node that have not ended.",
            &[protocol],
            self.open.len(),
        );
        if let Some(breakers) = &self.breakers {
            let help = "Peers to which requests fail at once, because they do not answer.";
            metrics.add("septa_circuit_breakers_open", help, &[protocol], breakers.open());
        }
    }
}
