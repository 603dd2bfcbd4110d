//! The answering side: reads peers' requests, lends them to the application, and writes its responses.

mod intake;
mod overload;
mod responses;
mod shared;
mod shedding;
mod streams;

use alloc::{boxed::Box, vec::Vec};
use core::mem;

use self::{
    intake::{Charge, Intake},
    overload::Overload,
    responses::{Pace, Responses, Unsent},
};
use super::{
    error::RespondError,
    event::{Event, InboundId, Request},
    fault::Fault,
    setup::Setup,
    sharing::reason_of,
};
use crate::{
    ConnectionId, Instant, PeerId,
    channel::Payload,
    collections::{OrdMap, OrdSet},
    connection::codes::stream::NO_ERROR,
    grace::Grace,
    machine::{Deadlines, Hold, InboundLimits, UniqueQueue},
    metrics::{Metrics, Tally},
    node::UndeliveredCause,
    requests::rpc::{
        AnswerError, RequestId, ServerStats, TOO_LONG_REASON,
        answering::{Limits, Mode, RequestStream, Scheduler, Wake},
    },
    stream_id::StreamId,
    time::earlier,
    trace::Span,
};

/// The reason sent for a request that the application has not answered.
pub const DROPPED: &str = "the request was dropped";

/// Requests of each peer that the application can hold beyond `max_answering_in_all`. Stops a few peers with long polls
/// from locking the others out.
const RESERVED_PER_PEER: usize = 4;
/// The limit of those reserves together, which is enough for each of a node's 1,024 connections.
const MAX_RESERVED: usize = 4096;

/// Every table is bounded by the limits of the scheduler.
pub(super) struct Server {
    scheduler: Scheduler<StreamId, StreamId>,
    streams: OrdMap<StreamId, Box<Inbound>>,
    intake: Intake,
    /// Set with the first stream, because its limits are those of the node.
    responses: Option<Box<Responses>>,
    overload: Overload,
    /// The time of the latest round.
    now: Instant,
    /// Streams that wait unread for a slot.
    parked: OrdSet<StreamId>,
    /// The requests that the application holds.
    taken: OrdMap<InboundId, Taken>,
    last_id: u64,
    /// Taken requests whose cancellation has not been reported.
    cancelled: OrdSet<InboundId>,
    /// Faults of taken requests, until the next round reports them.
    faults: Vec<((PeerId, ConnectionId), Fault)>,
    pub(super) is_serving: bool,
    /// Whether the node is shutting down.
    is_draining: bool,
    /// The numbers of responses that peers will not get, until the next round reports them.
    losses: Vec<(PeerId, usize, UndeliveredCause)>,
    /// Whether an answer since the last round is on a stream that a close of its connection would not wait for.
    pub(super) has_urgent_answer: bool,
    has_request: bool,
    /// [`Event::Incoming`] was returned, and `next_request` has not returned `None` since.
    is_request_reported: bool,
    due: UniqueQueue<StreamId>,
    deadlines: Deadlines<StreamId>,
    /// [Resolved](InboundLimits::resolve).
    pub(super) limits: Option<InboundLimits>,
    mode: Mode,
    outcomes: Tally,
    /// The number of requests that were refused because they would have expired.
    refused_early: u64,
}

struct Inbound {
    requests: RequestStream,
    charge: Charge,
    unsent: Unsent,
    /// The taken requests whose response is awaited.
    awaited: OrdMap<RequestId, InboundId>,
    /// Once the stream has ended gracefully: until when its last responses are written.
    flush_until: Option<Instant>,
    flush_grace: Grace,
    /// The end of a delay for the peer's rate, in which the stream is not read.
    not_before: Option<Instant>,
    /// Set while responses wait for the stream.
    hold: Hold,
    /// Whether a response was given since the stream last took everything. Refusals alone are not waited for.
    has_response: bool,
    /// The code with which a refusal resets an exchange.
    refusal_code: u32,
    /// Set if the stream stands in for exchanges.
    shared: Option<shared::Shared>,
}

struct Taken {
    peer: PeerId,
    stream: StreamId,
    id: RequestId,
    span: Span,
}

impl Server {
    pub(super) fn new(setup: &Setup) -> Self {
        let limits = setup.options.limits();
        let mut scheduler = Scheduler::new(setup.mode, &setup.options.config, limits).without_budgets();
        if !setup.has_length_prefix {
            scheduler = scheduler.without_length_prefix();
        }
        // An application that has lowered the limit relies on it.
        if limits.max_answering_in_all >= Limits::default().max_answering_in_all {
            let ceiling = limits.max_answering_in_all.saturating_add(MAX_RESERVED);
            scheduler = scheduler.with_reserve(RESERVED_PER_PEER, ceiling);
        }
        if let Some(max) = setup.max_handlers {
            scheduler.set_max_handlers(max);
        }

        Self {
            scheduler,
            streams: OrdMap::new(),
            intake: Intake::new(&setup.options),
            responses: None,
            overload: Overload::default(),
            now: Instant::EPOCH,
            parked: OrdSet::new(),
            taken: OrdMap::new(),
            last_id: 0,
            cancelled: OrdSet::new(),
            faults: Vec::new(),
            is_serving: true,
            is_draining: false,
            losses: Vec::new(),
            has_urgent_answer: false,
            has_request: false,
            is_request_reported: false,
            due: UniqueQueue::default(),
            deadlines: Deadlines::default(),
            limits: InboundLimits::default().resolve(setup.options.priority),
            mode: setup.mode,
            outcomes: Tally::default(),
            refused_early: 0,
        }
    }

    pub(super) fn set_max_handlers(&mut self, max: usize) {
        self.scheduler.set_max_handlers(max);
        self.has_request |= self.scheduler.has_turn();
    }

    pub(super) fn set_serving(&mut self, is_serving: bool) {
        self.is_serving = is_serving;
        if !is_serving {
            self.turn_away(|_| true);
        }
    }

    pub(super) fn next_request(&mut self, setup: &Setup) -> Option<Request> {
        while let Some(stream) = self.scheduler.next_turn_at(self.now) {
            // The scheduler gives no turn to a stream that was removed.
            let inbound = self.streams.get_mut(&stream)?;
            let peer = inbound.requests.key().peer();
            let id = InboundId(self.last_id.saturating_add(1));

            let mut request = None;
            inbound.requests.now = self.now;
            if let Some((on_stream, body)) = inbound.requests.take_request() {
                self.last_id = id.0;
                inbound.awaited.insert(on_stream, id);
                let span = crate::span!(
                    parent: &Span::default(),
                    "serve_request",
                    "server",
                    protocol = setup.protocol,
                    peer = peer,
                );
                span.set_parent(setup.propagator(), inbound.requests.context(on_stream));
                self.taken.insert(id, Taken { peer, stream, id: on_stream, span });
                request = Some(Request { id, peer, body });
            }

            self.settle(stream, |_, _| ());
            if request.is_some() {
                return request;
            }
            self.scheduler.release(&peer);
        }

        if !self.overload.is_empty() && self.scheduler.is_idle() {
            self.overload.handle_idle(|peer| self.scheduler.is_at_max(peer));
        }
        self.has_request = false;
        self.is_request_reported = false;
        None
    }

    /// Sends a response, or a refusal with a reason, and ends the request in any case.
    pub(super) fn answer(&mut self, id: InboundId, answer: Result<Payload<'_>, &str>) -> Result<(), RespondError> {
        let mut taken = self.taken.remove(&id).ok_or(RespondError::Cancelled)?;
        let is_response = answer.is_ok();
        let result = self.send_answer(id, &taken, answer);
        let outcome = match result {
            Ok(()) if is_response => Ok("ok"),
            Err(RespondError::Cancelled) => Ok("cancelled"),
            _ => Err("refused"),
        };
        self.outcomes.count(outcome.unwrap_or_else(|code| code));
        taken.span.end(outcome);
        result
    }

    fn send_answer(
        &mut self,
        id: InboundId,
        taken: &Taken,
        answer: Result<Payload<'_>, &str>,
    ) -> Result<(), RespondError> {
        self.cancelled.remove(&id);
        self.has_request |= self.scheduler.release(&taken.peer);
        let inbound = self.streams.get_mut(&taken.stream).filter(|inbound| inbound.awaits(taken, id));
        let inbound = inbound.ok_or(RespondError::Cancelled)?;
        inbound.awaited.remove(&taken.id);
        inbound.has_response |= answer.is_ok();
        self.has_urgent_answer |= !inbound.hold.is_set();
        if let (Ok(Payload::Shared(body)), Some(responses)) = (answer, &mut self.responses) {
            responses.add_buffer(&mut inbound.unsent, body);
        }

        let is_shared = inbound.shared.is_some();
        let code = (is_shared && answer.is_err()).then(|| reason_of(mem::replace(&mut inbound.refusal_code, NO_ERROR)));
        if is_shared {
            // A long response queues nothing before the stream's turn.
            self.due.push(taken.stream);
        }

        // A shared stream must end a request as an exchange would, which has no place for a reason.
        let fallback = if answer.is_ok() && !is_shared { TOO_LONG_REASON } else { DROPPED };
        let answered = self.settle(taken.stream, |requests, wake| {
            let answered = match answer {
                Ok(body) => requests.respond(taken.id, body),
                Err(reason) => requests.refuse(taken.id, code.as_deref().unwrap_or(reason), wake),
            };
            if answered.is_err() {
                let _ = requests.refuse(taken.id, fallback, wake);
            }
            answered
        });
        // At once, because many handlers can answer before the next round.
        let is_dropped = self.shed_responses().contains(&taken.peer);
        match answered {
            Some(Ok(())) if !is_dropped => Ok(()),
            Some(Err(AnswerError::TooLong(error))) => Err(error.into()),
            _ => Err(RespondError::Cancelled),
        }
    }

    /// Notes why a request that was taken is about to be refused.
    #[cfg(feature = "typed")]
    pub(super) fn set_fault(&mut self, id: InboundId, fault: Fault) {
        let Some(taken) = self.taken.get(&id) else { return };
        if let Some(inbound) = self.streams.get_mut(&taken.stream) {
            inbound.refusal_code = fault.code();
        }
        self.faults.push(((taken.peer, taken.stream.connection), fault));
        self.due.push(taken.stream);
    }

    pub(super) fn is_awaited(&self, id: InboundId) -> bool {
        let is_awaited = |taken: &Taken| self.streams.get(&taken.stream).is_some_and(|to| to.awaits(taken, id));
        self.taken.get(&id).is_some_and(is_awaited)
    }

    pub(super) fn stats(&self, peer: &PeerId) -> Option<ServerStats> {
        let streams = self.scheduler.streams_of(peer).into_iter().filter_map(|stream| self.streams.get(&stream));
        streams.map(|inbound| inbound.requests.stats()).reduce(ServerStats::plus)
    }

    pub(super) fn answering(&self) -> usize {
        self.taken.len()
    }

    #[cfg(feature = "tracing")]
    pub(super) fn span(&self, id: InboundId) -> tracing::Span {
        self.taken.get(&id).map_or_else(tracing::Span::none, |taken| taken.span.handle())
    }

    pub(super) fn collect_metrics(&self, protocol: (&'static str, &str), metrics: &mut Metrics) {
        for (outcome, count) in self.outcomes.with(&["ok", "refused", "cancelled"]) {
            let help = "Requests of peers that the application has taken and ended.";
            metrics.add("septa_requests_served_total", help, &[protocol, ("outcome", outcome)], count);
        }
        let help = "Requests of peers that were refused because they would have expired in the queue.";
        metrics.add("septa_requests_shed_total", help, &[protocol], self.refused_early);
        let help = "Requests of peers that the application holds.";
        metrics.add("septa_requests_answering", help, &[protocol], self.taken.len());
        let waiting = self.streams.values().map(|inbound| inbound.requests.stats().waiting);
        let help = "Requests of peers that wait for the application.";
        metrics.add("septa_requests_queued", help, &[protocol], waiting.fold(self.parked.len(), usize::saturating_add));
    }

    pub(super) fn has_event(&self) -> bool {
        (self.has_request && !self.is_request_reported) || !self.cancelled.is_empty()
    }

    pub(super) fn poll_event(&mut self) -> Option<Event> {
        if self.has_request && !mem::replace(&mut self.is_request_reported, true) {
            return Some(Event::Incoming);
        }
        self.cancelled.pop_first().map(Event::Cancelled)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        if self.due.len() > 0 || !self.losses.is_empty() || self.intake.is_due() {
            return Some(Instant::EPOCH);
        }
        earlier(self.deadlines.next(), self.responses.as_ref().and_then(|responses| responses.recheck_at))
    }

    /// Refuses the requests that the application has not taken, because the node shuts down.
    pub(super) fn drain(&mut self) {
        if !mem::replace(&mut self.is_draining, true) {
            self.stop_taking();
        }
    }

    /// Reports the node's own calls to these peers, if it is a shutdown that ends them.
    pub(super) fn report_cut_calls(&mut self, peers: impl Iterator<Item = PeerId>) {
        if self.is_draining {
            self.losses.extend(count_by_peer(peers, UndeliveredCause::StillCalling));
        }
    }

    /// Refuses every unanswered request.
    pub(super) fn close(&mut self) {
        if self.is_draining {
            self.losses
                .extend(count_by_peer(self.taken.values().map(|taken| taken.peer), UndeliveredCause::Unanswered));
        }
        for stream in self.stop_taking() {
            self.settle(stream, |requests, wake| requests.close(wake));
        }
    }

    /// Refuses the requests that the application has not taken. Returns the streams that are being read.
    fn stop_taking(&mut self) -> Vec<StreamId> {
        let (streams, parked) = self.scheduler.close();
        for stream in parked {
            self.due.push(stream);
        }
        for stream in &streams {
            self.settle(*stream, |requests, wake| requests.go_away(wake));
        }
        streams
    }

    /// Counts the streams that have not taken all their responses.
    pub(super) fn backlog(&self) -> usize {
        self.streams.values().filter(|inbound| inbound.has_response).count()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.streams.is_empty() && self.parked.is_empty() && self.losses.is_empty()
    }

    /// Changes a stream, and passes the results on to the accounts, the scheduler and the application.
    fn settle<T>(
        &mut self,
        stream: StreamId,
        change: impl FnOnce(&mut RequestStream, &mut dyn FnMut(Wake)) -> T,
    ) -> Option<T> {
        let Inbound { requests, awaited, charge, unsent, .. } = &mut **self.streams.get_mut(&stream)?;
        requests.now = self.now;
        requests.set_checked(self.limits.is_some() && self.mode == Mode::Multiplexed);
        let wake = &mut |wake| match wake {
            Wake::Stream => self.due.push(stream),
            Wake::Cancelled(id) => self.cancelled.extend(awaited.remove(&id)),
        };
        let result = change(requests, wake);
        let changes = requests.settle(wake);
        let key = requests.key();

        let load = requests.load();
        self.intake.update(key.peer(), charge, load, &mut self.due);
        let has_abandoned = requests.abandoned.is_some();
        if let Some(responses) = &mut self.responses {
            let pace = responses.update(key.peer(), unsent, load.unsent);
            self.set_pace(key.peer(), pace);
        }

        if changes.has_request {
            self.has_request |= self.scheduler.announce(&key);
        }
        if has_abandoned {
            self.learn_timeout(stream);
        }
        Some(result)
    }

    #[inline]
    fn set_pace(&mut self, peer: PeerId, pace: Pace) {
        if pace != Pace::Unchanged {
            self.scheduler.set_paused(&peer, pace == Pace::Paused);
            self.has_request |= self.scheduler.has_turn();
        }
    }
}

impl Inbound {
    fn new(requests: RequestStream, not_before: Option<Instant>) -> Self {
        Self {
            requests,
            charge: Charge::default(),
            unsent: Unsent::default(),
            awaited: OrdMap::new(),
            flush_until: None,
            flush_grace: Grace::default(),
            not_before,
            hold: Hold::default(),
            has_response: false,
            refusal_code: NO_ERROR,
            shared: None,
        }
    }

    /// Whether a response or refusal has not been written.
    fn has_output(&self) -> bool {
        self.requests.wants_transmit() || self.requests.has_parts()
    }

    fn awaits(&self, taken: &Taken, id: InboundId) -> bool {
        self.awaited.get(&taken.id) == Some(&id)
    }
}

/// Returns one loss for each peer, with the number of times that it is named.
fn count_by_peer(
    peers: impl Iterator<Item = PeerId>,
    cause: UndeliveredCause,
) -> Vec<(PeerId, usize, UndeliveredCause)> {
    let mut counts = OrdMap::<PeerId, usize>::new();
    for peer in peers {
        let count = counts.entry(peer).or_default();
        *count = count.saturating_add(1);
    }
    counts.iter().map(|(peer, count)| (*peer, *count, cause)).collect()
}
