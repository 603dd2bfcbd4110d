//! The requesting side: lines requests up for each peer, opens their streams, and keeps their deadlines.

mod absent;
mod shared;

use alloc::{boxed::Box, vec::Vec};
use core::{mem, slice, task::Poll, time::Duration};

use super::{
    calls::{Call, Calls},
    error::RequestError,
    event::{Event, OutboundId},
    outbound::{Attempt, Exchange, Multiplexed, Next},
    peer::{MAX_PENDING, MAX_STREAMS, Peer},
    setup::Setup,
    sharing::{self, Demand},
};
use crate::{
    Instant, PeerId,
    channel::{Payload, message::TooLong},
    collections::OrdMap,
    connection::{Tracking, codes::stream::NO_ERROR},
    grace::Grace,
    machine::{Deadlines, Io, Obstacle, UniqueQueue, Waiter},
    node::{self, MessageCounts},
    requests::rpc::{self, ClientStats, PART_LEN, answering::Mode, exchange::Requester},
    stream_id::StreamId,
    time::earlier,
};

/// Bounded by `max_peers`, and for each peer by `max_waiting` and `max_pending`.
#[derive(Default)]
pub(super) struct Client {
    peers: OrdMap<PeerId, Box<Peer>>,
    streams: OrdMap<StreamId, (PeerId, Outbound)>,
    pub(super) calls: Calls,
    due_peers: UniqueQueue<PeerId>,
    due_streams: UniqueQueue<StreamId>,
    /// When the peers with waiting requests are dialed or asked again.
    attempts: Deadlines<PeerId>,
    /// The peers whose requests were cancelled after a failed dial, until the node knows it.
    abandoned: UniqueQueue<PeerId>,
    demand: Demand,
    /// When each shared stream is next checked for use.
    periods: Deadlines<StreamId>,
    is_closed: bool,
}

enum Outbound {
    Multiplexed(Box<Multiplexed>),
    Exchange(Box<Exchange>),
}

impl Client {
    pub(super) fn request(
        &mut self,
        setup: &Setup,
        peer: PeerId,
        body: Payload<'_>,
        (now, timeout): (Instant, Duration),
        is_dial_explicit: bool,
    ) -> Result<OutboundId, RequestError> {
        let checked = self.check(setup, peer, body.as_bytes().len());
        let checked = checked.and_then(|()| self.calls.breakers.as_mut().map_or(Ok(()), |it| it.check(now, peer)));
        let mut span = crate::span!("request", "client", protocol = setup.protocol, peer = peer);
        if let Err(error) = checked {
            self.calls.outcomes.count(error.code());
            span.end(Err(error.code()));
            return Err(error);
        }
        let body = body.to_bytes();
        let id = self.calls.begin(Call {
            peer,
            began: now,
            deadline: now.saturating_add(timeout),
            grace: Grace::default(),
            body,
            is_dial_explicit,
            waiter: Waiter::default(),
            sent: None,
            sent_at: now,
            passed_over_at: None,
            span,
        });

        let to = self.peers.entry(peer).or_default();
        to.waiting.insert(id);
        to.route.is_dial_explicit |= is_dial_explicit;
        self.due_peers.push(peer);
        Ok(id)
    }

    fn check(&self, setup: &Setup, peer: PeerId, len: usize) -> Result<(), RequestError> {
        let options = &setup.options;
        let max = setup.options.config.max_message_len;
        match self.peers.get(&peer) {
            _ if len > max => Err(RequestError::TooLong { peer, error: TooLong { len, max } }),
            _ if self.is_closed => Err(RequestError::Closed { protocol: setup.protocol.clone() }),
            _ if peer == setup.local => Err(RequestError::ToSelf { protocol: setup.protocol.clone() }),
            None if self.is_at(options.max_peers) => Err(RequestError::TooManyPeers { max: options.max_peers }),
            Some(to) if to.waiting.len().saturating_sub(self.room(setup, to)) >= options.config.max_waiting => {
                Err(RequestError::TooManyWaiting { peer })
            }
            _ => Ok(()),
        }
    }

    fn is_at(&self, max_peers: usize) -> bool {
        self.peers.len().checked_sub(max_peers).is_some_and(|excess| excess >= self.idle_peers())
    }

    /// The number of a peer's requests that need not wait for others to end.
    fn room(&self, setup: &Setup, peer: &Peer) -> usize {
        let config = &setup.options.config;
        match setup.mode {
            Mode::Multiplexed => {
                let current = self.current(peer).filter(|current| current.client.is_ready());
                current.map_or(0, |current| config.max_pending.saturating_sub(current.calls.len()))
            }
            Mode::Exchange => {
                let shared = self.current(peer).map_or(0, |shared| shared.calls.len());
                peer.max_exchanges(setup).saturating_sub(peer.streams).saturating_sub(shared)
            }
        }
    }

    fn current(&self, peer: &Peer) -> Option<&Multiplexed> {
        match self.streams.get(&peer.current?)? {
            (_, Outbound::Multiplexed(current)) => Some(current),
            (_, Outbound::Exchange(_)) => None,
        }
    }

    /// Ends a request without a result, and tells the peer if it was sent.
    pub(super) fn cancel(&mut self, id: OutboundId) {
        if let Some(call) = self.calls.remove(id, Ok("cancelled")) {
            let has_failed = |peer: &Peer| peer.route.redial.failure().is_some();
            if call.sent.is_none() && self.peers.get(&call.peer).is_some_and(|peer| has_failed(peer)) {
                self.abandoned.push(call.peer);
            }
            self.withdraw(id, call, rpc::Client::cancel);
        }
    }

    /// Takes a request that has ended out of its queue or its stream. `end` ends it on a multiplexed stream.
    fn withdraw(&mut self, id: OutboundId, Call { peer, sent, .. }: Call, end: fn(&mut rpc::Client, rpc::RequestId)) {
        let Some((stream, number)) = sent else {
            if let Some(peer) = self.peers.get_mut(&peer) {
                peer.waiting.remove(&id);
            }
            return self.forget_if_idle(peer);
        };
        if let (Some((_, Outbound::Multiplexed(shared))), Some(number)) = (self.streams.get_mut(&stream), number) {
            shared.calls.remove(&number);
            end(&mut shared.client, number);
        }
        self.due_streams.push(stream);
    }

    pub(super) fn stats(&self, setup: &Setup, peer: &PeerId) -> Option<ClientStats> {
        let peer = self.peers.get(peer)?;
        let mut stats = self.current(peer).map(|current| current.client.stats()).unwrap_or_default();
        let admitted = self.room(setup, peer).min(peer.waiting.len());
        let exchanges = if setup.mode == Mode::Exchange { peer.streams } else { 0 };
        stats.pending = stats.pending.saturating_add(exchanges).saturating_add(admitted);
        stats.waiting = peer.waiting.len().saturating_sub(admitted);
        Some(stats)
    }

    pub(super) fn has_event(&self) -> bool {
        !self.calls.responses.is_empty()
    }

    pub(super) fn poll_event(&mut self) -> Option<Event> {
        self.calls.responses.pop_front()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let is_due = self.due_peers.len() > 0 || self.due_streams.len() > 0 || self.abandoned.len() > 0;
        if is_due {
            return Some(Instant::EPOCH);
        }
        earlier(self.calls.deadlines.next(), earlier(self.attempts.next(), self.periods.next()))
    }

    /// Fails every request. The next round resets the streams.
    pub(super) fn close(&mut self, setup: &Setup) {
        self.is_closed = true;
        while let Some(id) = self.calls.open.keys().next().copied() {
            // The time matters only for a response or a timeout.
            self.calls.finish(Instant::EPOCH, id, Err(RequestError::Closed { protocol: setup.protocol.clone() }));
        }

        self.peers.clear();
        self.attempts = Deadlines::default();
        for stream in self.streams.keys() {
            self.due_streams.push(*stream);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    pub(super) fn handle_ready(&mut self, stream: StreamId) -> bool {
        let is_known = self.streams.contains_key(&stream);
        if is_known {
            self.due_streams.push(stream);
        }
        is_known
    }

    pub(super) fn handle_node_event(&mut self, id: PeerId, event: &node::Event) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.route.redial.handle_event(event);
        if let node::Event::Opened { .. } = event {
            // The peer may have restarted as another program.
            peer.takes_surplus = None;
        }
    }

    pub(super) fn handle_change(&mut self, id: Option<PeerId>) {
        let peers = match id {
            Some(id) => self.peers.range_mut(id..=id),
            None => self.peers.range_mut(..),
        };
        for (id, peer) in peers {
            peer.is_changed = true;
            self.due_peers.push(*id);
        }
    }

    /// Handles deadlines, and gives each peer and stream that is due one turn.
    pub(super) fn drive(&mut self, io: &mut Io<'_>, setup: &Setup) {
        // First, so that no request is sent after its deadline.
        while let Some(id) = self.calls.deadlines.pop_due(io.now) {
            self.expire(io, setup, id);
        }
        while let Some(peer) = self.abandoned.pop() {
            io.stop_waiting_if_absent(peer);
        }
        while let Some(peer) = self.attempts.pop_due(io.now) {
            self.due_peers.push(peer);
        }
        while let Some(stream) = self.periods.pop_due(io.now) {
            self.end_period(io, stream);
        }
        while let Some(peer) = self.due_peers.pop() {
            self.check_current(io, peer);
            let Some(to) = self.peers.get_mut(&peer) else { continue };
            to.pass_over_late(&mut self.calls, io.now);
            if let Some(until) = to.held_until(io, peer) {
                self.attempts.set(peer, until);
                continue;
            }
            match setup.mode {
                Mode::Multiplexed => self.send_multiplexed(io, setup, peer),
                Mode::Exchange => self.send_exchanges(io, setup, peer),
            };
            self.wait_or_give_up(io, peer);
        }
        for _ in 0..self.due_streams.len() {
            if let Some(stream) = self.due_streams.pop() {
                self.drive_stream(io, setup, stream);
            }
        }
    }

    /// Gives a peer's multiplexed stream no more requests if its connection will not last.
    fn check_current(&mut self, io: &mut Io<'_>, id: PeerId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if let Some(replaced) =
            peer.current.take_if(|current| !io.transport.usability(current.connection).takes_streams)
        {
            self.due_streams.push(replaced);
        }
        if mem::take(&mut peer.is_changed)
            && let Some(replaced) = peer.current.take_if(|current| io.successor(id, current.connection).is_some())
        {
            self.due_streams.push(replaced);
        }
    }

    /// Moves waiting requests to the peer's stream, after opening one if it has none.
    fn send_multiplexed(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId) -> Option<()> {
        let peer = self.peers.get_mut(&id)?;
        if peer.current.is_none() && !peer.waiting.is_empty() {
            let connection = peer.route.connection(io, id)?;
            let versions = setup.tracing.as_ref().map(|(_, [plain, traced])| [traced.clone(), plain.clone()]);
            let protocols = versions.as_ref().map_or(slice::from_ref(&setup.protocol), |both| both);
            let Some(stream) = io.open((id, connection), protocols, setup.options.priority) else {
                peer.route.obstacle = Some(MAX_STREAMS);
                return None;
            };
            io.transport.set_tracking(stream, Tracking::BestEffort);
            io.transport.use_own_timeout(stream);
            let client = rpc::Client::new(&setup.options.config);
            let takes_contexts = versions.is_none().then_some(false);
            let shared = Multiplexed::new(client, takes_contexts);
            self.streams.insert(stream, (id, Outbound::Multiplexed(Box::new(shared))));
            peer.current = Some(stream);
            peer.streams = peer.streams.saturating_add(1);
        }

        let stream = peer.current?;
        peer.route.is_dial_explicit = false;
        let (_, Outbound::Multiplexed(shared)) = self.streams.get_mut(&stream)? else { return None };
        if shared.takes_contexts.is_none() {
            // After a refusal, the requests still move to the stream, whose next turn fails them with the reason.
            let Poll::Ready(agreed) = io.transport.poll_protocol(stream) else { return None };
            shared.takes_contexts = Some(agreed.is_ok_and(|agreed| agreed != setup.protocol));
        }

        let propagator = setup.propagator().filter(|_| shared.takes_contexts == Some(true));
        while shared.client.is_ready() {
            let id = peer.waiting.pop_first()?;
            let call = self.calls.open.get_mut(&id)?;
            let context = call.span.context(propagator);
            // Its deadline is kept here.
            let number = shared.client.request_in(context, io.now, &call.body, Duration::MAX).ok()?;
            shared.calls.insert(number, id);
            shared.uncounted = shared.uncounted.saturating_add(1);
            call.mark_sent(io.now, stream, Some(number));
            self.due_streams.push(stream);
        }

        let is_at_max = shared.calls.len() >= setup.options.config.max_pending;
        peer.route.obstacle = Some(if is_at_max { MAX_PENDING } else { Obstacle::Own("this node's watermarks") });
        None
    }

    /// Opens a stream for each waiting request that there is room for, and that no shared stream takes.
    fn send_exchanges(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId) -> Option<()> {
        loop {
            let shared = self.send_shared(io, setup, id).unwrap_or(0);
            let peer = self.peers.get_mut(&id)?;
            let call_id = *peer.waiting.first()?;
            let call = self.calls.open.get_mut(&call_id)?;
            let connection = peer.route.connection(io, id)?;

            let in_flight = peer.streams.saturating_add(shared);
            let is_surplus = in_flight >= setup.safe_exchanges();
            if is_surplus && peer.takes_surplus.is_none() {
                peer.takes_surplus = Some(io.transport.usability(connection).is_septa);
            }
            if in_flight >= peer.max_exchanges(setup) {
                peer.route.obstacle = Some(peer.limit_of_exchanges(setup, in_flight));
                return None;
            }
            let Some(stream) = io.open((id, connection), slice::from_ref(&setup.protocol), setup.options.priority)
            else {
                peer.route.obstacle = Some(MAX_STREAMS);
                return None;
            };
            // A request is sent again or fails with its own error, so the node has no loss to report.
            io.transport.set_tracking(stream, Tracking::BestEffort);
            io.transport.use_own_timeout(stream);

            // Its length was checked, and its deadline is kept here.
            let mut requester = Requester::new(&setup.options.config, io.now, &call.body, Duration::MAX).ok()?;
            requester.set_max_response_len(setup.max_response_len);
            let requester = if setup.has_length_prefix { requester } else { requester.without_length_prefix() };

            let exchange = Exchange::new(call_id, requester, is_surplus);
            self.streams.insert(stream, (id, Outbound::Exchange(Box::new(exchange))));
            call.mark_sent(io.now, stream, None);
            io.count_messages(&id, stream, MessageCounts::sent(1));
            peer.waiting.remove(&call_id);
            peer.streams = peer.streams.saturating_add(1);
            self.due_streams.push(stream);
        }
    }

    /// Returns the peer of a stream that takes new requests once its version is agreed.
    fn negotiating(&self, stream: StreamId) -> Option<PeerId> {
        let (id, Outbound::Multiplexed(shared)) = self.streams.get(&stream)? else { return None };
        (shared.takes_contexts.is_none() && self.peers.get(id)?.current == Some(stream)).then_some(*id)
    }

    fn drive_stream(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId) {
        if let Some(peer) = setup.tracing.as_ref().and_then(|_| self.negotiating(stream)) {
            self.check_current(io, peer);
            self.send_multiplexed(io, setup, peer);
            if self.negotiating(stream).is_some() {
                return;
            }
        }

        let Some((id, outbound)) = self.streams.get_mut(&stream) else { return };
        let id = *id;
        let mut peer = self.peers.get_mut(&id);
        let is_current = peer.as_ref().is_some_and(|peer| peer.current == Some(stream));
        let is_abandoned =
            matches!(outbound, Outbound::Exchange(exchange) if !self.calls.open.contains_key(&exchange.id));
        let calls = &mut self.calls;
        let now = io.now;
        let mut messages = MessageCounts::default();
        let is_shared = matches!(outbound, Outbound::Multiplexed(shared) if shared.sharing.is_some());
        let mut could_share = false;
        let mut turned_away = Vec::new();
        let mut finish = |call, attempt| {
            if let Attempt::TurnedAway(Obstacle::PeerLeaving) = attempt {
                return turned_away.push(call);
            }
            let attempt = if is_shared { sharing::as_exchange(setup, id, attempt) } else { attempt };
            if let Attempt::Ended(Ok(response)) = &attempt {
                messages.add(MessageCounts::received(1));
                let is_short = |call: &Call| call.body.len().max(response.len()) <= PART_LEN;
                could_share = !is_shared && setup.sharing.is_some() && calls.open.get(&call).is_some_and(is_short);
            }
            if let Some(peer) = &mut peer {
                peer.end_attempt(calls, call, (now, stream.connection), attempt);
            }
        };
        let next = match outbound {
            _ if self.is_closed => Next::Release(Some(NO_ERROR)),
            Outbound::Multiplexed(shared) => shared.drive(io, (id, stream), is_current, &mut finish),
            // Merely giving up a finished stream would leave it waiting, and the peer would go on working.
            Outbound::Exchange(_) if is_abandoned => Next::Release(Some(NO_ERROR)),
            Outbound::Exchange(exchange) => exchange.drive(io, (id, stream), &mut finish),
        };
        if let Some(peer) = peer.filter(|_| !turned_away.is_empty()) {
            let attempt = Attempt::TurnedAway(cause_of_refusal(io, setup, stream));
            for call in turned_away {
                peer.end_attempt(calls, call, (now, stream.connection), attempt.clone());
            }
        }
        if let Outbound::Multiplexed(shared) = outbound {
            messages.sent = mem::take(&mut shared.uncounted);
            // The shared stream of typed requests ends by itself when it is unused.
            let is_idle = is_current && shared.calls.is_empty();
            let must_give_way = !is_shared && io.transport.set_idle(stream, is_idle) && is_idle;
            if must_give_way && let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.waiting.is_empty()) {
                peer.current = None;
                self.due_streams.push(stream);
            }
        }
        io.count_messages(&id, stream, messages);

        let has_room = matches!(outbound, Outbound::Multiplexed(shared) if shared.client.is_ready());
        let is_going_away = matches!(outbound, Outbound::Multiplexed(shared) if shared.is_going_away());
        if could_share {
            self.count_demand(io, setup, id, stream);
        }

        match next {
            Next::Wait => {}
            Next::Turn => self.due_streams.push(stream),
            Next::Release(reset) => {
                self.streams.remove(&stream);
                self.periods.stop(stream);
                io.transport.release(stream, reset);
            }
        }

        let Some(peer) = self.peers.get_mut(&id) else { return };
        let has_ended = matches!(next, Next::Release(_));
        if !peer.waiting.is_empty() && (has_ended || is_going_away || (has_room && is_current)) {
            self.due_peers.push(id);
        }
        if is_current && (has_ended || is_going_away) {
            peer.current = None;
        }
        if has_ended {
            if is_shared {
                peer.has_shared_stream = false;
            } else {
                peer.streams = peer.streams.saturating_sub(1);
            }
            self.forget_if_idle(id);
        }
    }

    fn expire(&mut self, io: &mut Io<'_>, setup: &Setup, id: OutboundId) {
        // The response may have arrived without its stream having had a turn.
        if let Some((stream, _)) = self.calls.open.get(&id).and_then(|call| call.sent) {
            self.drive_stream(io, setup, stream);
        }
        let Some(call) = self.calls.open.get_mut(&id) else { return };
        if call.sent.is_some()
            && let Some(later) = call.grace.extend(call.deadline, io.now)
        {
            return self.calls.deadlines.set(id, later);
        }

        let error = match (call.passed_over_at, self.peers.get(&call.peer)) {
            (Some(limit), _) => RequestError::LimitReached { peer: call.peer, limit },
            (_, Some(peer)) if call.sent.is_none() => peer.error_of_waiting(call, io.transport.status(&call.peer)),
            _ => RequestError::TimedOut { peer: call.peer },
        };
        let was_away = matches!(
            error,
            RequestError::NotConnected { .. }
                | RequestError::Unreachable { .. }
                | RequestError::PeerShuttingDown { .. }
        );
        let Some(call) = self.calls.finish(io.now, id, Err(error)) else { return };

        match self.peers.get_mut(&call.peer) {
            Some(peer) if call.sent.is_some() => peer.handle_timeout(&call, &mut self.calls, io.now),
            _ if was_away => io.transport.stop_waiting_for(&call.peer),
            _ => {}
        }
        self.withdraw(id, call, rpc::Client::time_out);
    }

    fn forget_if_idle(&mut self, id: PeerId) {
        if self
            .peers
            .get(&id)
            .is_some_and(|peer| peer.waiting.is_empty() && peer.streams == 0 && !peer.has_shared_stream)
        {
            self.peers.remove(&id);
            self.attempts.stop(id);
        }
    }
}

/// Tells a peer that does not serve the protocol yet from one that is leaving. Both refuse a request as not handled.
///
/// Identify and the notice of a shutdown can each be a second late. Until then, only the cause in an error can be wrong.
fn cause_of_refusal(io: &mut Io<'_>, setup: &Setup, stream: StreamId) -> Obstacle {
    let usability = io.transport.usability(stream.connection);
    let remote = io.transport.arrival(stream.connection).and_then(|arrival| arrival.info);
    let is_unlisted = remote.is_some_and(|remote| !remote.info().protocols.contains(&setup.protocol));
    if is_unlisted && usability.takes_streams && !usability.is_peer_shutting_down {
        Obstacle::PeerStarting
    } else {
        Obstacle::PeerLeaving
    }
}
