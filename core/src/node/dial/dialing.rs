//! Dialing peers: addresses are tried until the first connection opens.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use super::{
    dialer::Pace,
    order::circuits_last,
    race::{Attempt, Candidate, Dial, DialStep, Priority, Search, Target},
};
use crate::{
    ConnectionId, ExpectedPeer, Instant, Link, Multiaddr, PeerId,
    connection::{DenyReason, codes},
    multiaddr::{Protocol, Transport},
    node::{
        Action, AttemptId, DialFailure, DialId, Endpoints, LimitName, Node, Provenance, Scope,
        connections::entry::Entry, peers::transition::Presence, report::stats,
    },
};

impl Node {
    /// Handles the addresses that a name was resolved to, with their ports.
    pub fn handle_resolved(&mut self, now: Instant, id: AttemptId, addrs: &[Multiaddr]) {
        self.advance(now);
        let Some(target) = self.dialer.target(id) else { return };
        let resolved = self.dial_of(&target).filter(|dial| is_at(dial, id, DialStep::Resolving)).is_some();
        if !resolved {
            return;
        }
        self.dialer.end_attempt(id);
        let now = self.now;
        if let Some(attempt) = self.dial_of(&target).and_then(|dial| dial.resolved(id, now, addrs))
            && addrs.is_empty()
        {
            self.note_failure(target, attempt.candidate, DialFailure::ResolveFailed);
        }
        self.advance_dial(target);
        self.start_queued_dials();
    }

    /// Handles a transport that has connected, and returns the [`Link`] to create its connection with.
    ///
    /// Returns `None` if the connection is no longer wanted. The caller must then drop the transport.
    pub fn handle_dialed(&mut self, now: Instant, id: AttemptId, endpoints: Endpoints) -> Option<Link> {
        self.handle_dialed_as(now, id, endpoints, |node| ConnectionId(node.new_id()))
    }

    /// Works like [`handle_dialed`](Self::handle_dialed), with an id that `choose_id` returns if it is wanted.
    pub(crate) fn handle_dialed_as(
        &mut self,
        now: Instant,
        id: AttemptId,
        mut endpoints: Endpoints,
        choose_id: impl FnOnce(&mut Self) -> ConnectionId,
    ) -> Option<Link> {
        self.advance(now);
        if let Some(punch) = self.end_punch_attempt(id) {
            return self.punched(punch, endpoints, choose_id).ok();
        }

        let target = self.dialer.target(id)?;
        self.dial_of(&target).filter(|dial| is_at(dial, id, DialStep::Connecting))?;
        let (owner, expected) = match target {
            Target::Peer(peer) => (Some(peer), Some(peer)),
            Target::Addr(dial) => (None, self.dialer.addr_dial(dial)?.addr.peer_id()),
        };
        // The network may have been banned in the meantime.
        let denied = match () {
            () if self.is_banned_addr(&endpoints.remote) => Some(DenyReason::Banned),
            () if !self.has_slot_for(expected.as_ref()) => Some(DenyReason::Limit),
            () => None,
        };
        if let Some(reason) = denied {
            self.reports.counters.refused.count(reason);
            if reason == DenyReason::Limit {
                self.limit_reached(LimitName::Connections);
            }
            self.attempt_failed(target, id, DialFailure::Denied(reason));
            return None;
        }

        let is_reserved = self.connections.len() >= self.config.max_connections;
        let connection = choose_id(self);
        let attempt = self.dial_of(&target)?.attempt_mut(id)?;

        // From here on, the connection has its own deadline and reports its end.
        attempt.step = DialStep::Upgrading(connection);
        // QUIC has had no response yet.
        if !attempt.is_hurried || attempt.candidate.addr.transport() != Some(Transport::Quic) {
            attempt.deadline = Instant::NEVER;
        }

        let origin = attempt.candidate.origin.clone();
        let websocket = self.dialed_websocket(origin, &mut endpoints);
        let seed = self.seeds.child("dialed");
        let pinned_port = expected.and_then(|peer| self.pinned_port(&peer));
        self.add_connection(connection, Entry { is_reserved, pinned_port, ..Entry::dialed(owner, id, endpoints) });
        if let Some(peer) = owner {
            self.peer_entry(peer).connections.push(connection);
            self.settle_peer(peer);
        }

        let link = Link::dialer(expected.map_or(ExpectedPeer::Any, ExpectedPeer::Exactly), seed).of_node(connection);
        Some(Link { websocket, is_pinned: pinned_port.is_some(), ..link })
    }

    /// Handles a failed attempt: its name could not be resolved, or no connection was established.
    pub fn handle_dial_failed(&mut self, now: Instant, id: AttemptId, why: DialFailure) {
        self.advance(now);
        self.end_punch_attempt(id);
        let Some(target) = self.dialer.target(id) else { return };
        let attempt = self.dial_of(&target).and_then(|dial| dial.attempt_mut(id));
        // Once there is a transport, the connection reports the failure.
        if attempt.is_some_and(|attempt| !matches!(attempt.step, DialStep::Upgrading(_))) {
            self.attempt_failed(target, id, why);
        }
    }

    /// Starts a dial with the addresses from the book.
    pub(in crate::node) fn begin_dial(&mut self, id: PeerId) {
        stats::increase(&mut self.reports.counters.dials_begun);
        let dial = DialId(self.new_id());
        let addrs = circuits_last(&mut self.book.dial_addrs(&id), self.config.max_dials_per_peer);
        let mut dial = Dial::new(dial, self.now, addrs);
        dial.span = crate::span!("dial", "client", peer = id);
        dial.is_reconnect = self.book.has_working_addr(&id);
        if self.capabilities.fallback_delay.is_some()
            && let Some(given) = self.book.dial_addrs(&id).find(|addr| self.book.is_manual(&id, addr))
            && let Some(fallback) = self.fallback_for(given)
        {
            dial.add_fallback(fallback);
        }

        let is_present = self.presence(&id) == Presence::Present;
        if let Some(peer) = self.peers.get_mut(&id) {
            dial.turn = peer.failover.as_ref().filter(|_| is_present).map(|failover| failover.turn());
            peer.dial = Some(Box::new(dial));
        }
        if !is_present {
            self.plan_search(id);
        }
        self.advance_dial(Target::Peer(id));
    }

    /// Adds an address of the book to the running dial of a peer, which may be waiting at one that the peer has left.
    ///
    /// It is tried at once if it `is_trusted`, or if the dial is searching. Otherwise strangers could displace the
    /// addresses that work.
    pub(in crate::node) fn extend_dial(&mut self, id: PeerId, addr: &Multiaddr, is_trusted: bool) {
        let (now, slots) = (self.now, self.config.max_dials_per_peer);
        if let Some(addr) = addr.without_peer()
            && self.peers.get(&id).is_some_and(|peer| peer.dial.is_some())
            && self.book.dial_addrs(&id).any(|known| *known == addr)
            && let Some(dial) = self.dial_of(&Target::Peer(id))
            && dial.add(&addr)
        {
            if is_trusted || matches!(dial.search, Search::Running { .. }) {
                dial.hasten_last(now, slots);
            }
            self.advance_dial(Target::Peer(id));
        }
    }

    /// Aborts every attempt of a dial.
    pub(in crate::node) fn abort_dial(&mut self, id: PeerId) {
        for connection in self.end_dial(id) {
            self.close_connection(connection, codes::connection::NO_ERROR);
        }
    }

    /// Aborts the attempts of a dial that have no transport yet. Returns the connections of the others, which
    /// continue.
    pub(in crate::node) fn end_dial(&mut self, id: PeerId) -> Vec<ConnectionId> {
        let Some(dial) = self.peers.get_mut(&id).and_then(|peer| peer.dial.take()) else { return Vec::new() };
        if let Some(sources) = &mut self.sources {
            sources.handle_dial_ended(&id);
        }
        self.leave_queue(Target::Peer(id));
        let upgrading = self.end_attempts(&dial);
        self.start_queued_dials();
        upgrading
    }

    /// Frees the slots of a dial that has ended. Returns the connections that are still in their handshake.
    pub(in crate::node) fn end_attempts(&mut self, dial: &Dial) -> Vec<ConnectionId> {
        let mut upgrading = Vec::new();
        for attempt in dial.attempts() {
            self.dialer.end_attempt(attempt.id);
            match attempt.step {
                DialStep::Upgrading(connection) => {
                    upgrading.push(connection);
                    if let Some(entry) = self.connections.get_mut(&connection) {
                        entry.attempt = None;
                    }
                }
                DialStep::Resolving | DialStep::Connecting => {
                    self.actions.push_back(Action::AbortDial { id: attempt.id })
                }
            }
        }
        upgrading
    }

    /// Starts the addresses that are due while slots are free, or ends the dial if all have failed.
    pub(in crate::node) fn advance_dial(&mut self, id: Target) {
        while self.begin_next(id, false) || matches!(id, Target::Peer(peer) if self.advance_search(peer)) {}
        let failed = self.dial_of(&id).is_some_and(|dial| dial.has_failed() && dial.search.deadline().is_none());
        match id {
            Target::Peer(id) => {
                if failed {
                    self.dial_failed(id);
                }
                self.settle_peer(id);
            }
            Target::Addr(id) if failed => self.end_addr_dial(id),
            Target::Addr(_) => {}
        }
    }

    pub(in crate::node) fn expire_dial(&mut self, id: Target) {
        let now = self.now;
        while let Some(attempt) = self.dial_of(&id).and_then(|dial| dial.overdue(now)) {
            let Some(overdue) = self.dial_of(&id).and_then(|dial| dial.attempt_mut(attempt)) else { break };
            overdue.deadline = Instant::NEVER;
            if let DialStep::Upgrading(connection) = overdue.step {
                let entry = self.connections.get_mut(&connection);
                let Some(entry) = entry.filter(|entry| !entry.is_deferred && !entry.is_admitted) else { continue };
                entry.attempt = None;
                self.close_connection(connection, codes::connection::NO_ERROR);
            } else {
                self.actions.push_back(Action::AbortDial { id: attempt });
            }
            self.attempt_failed(id, attempt, DialFailure::TimedOut);
        }
        self.advance_dial(id);
    }

    /// Handles the failure of an attempt.
    pub(in crate::node) fn attempt_failed(&mut self, id: Target, attempt: AttemptId, why: DialFailure) {
        let now = self.now;
        self.dialer.end_attempt(attempt);
        if let Some(dial) = self.dial_of(&id)
            && let Some(ended) = dial.end(attempt, now)
            && !dial.repeat_circuit(&ended.candidate)
        {
            self.note_failure(id, ended.candidate, why);
        }
        self.advance_dial(id);
        self.start_queued_dials();
    }

    fn note_failure(&mut self, id: Target, candidate: Candidate, why: DialFailure) {
        let now = self.now;
        if let Target::Peer(peer) = id
            && !candidate.is_guess
        {
            self.book.dial_failed(&peer, &candidate.origin);
        }
        // A shutdown waits for the queued dials of backlogs.
        if self.priority(id) == Priority::Failing && !self.stage.refuses_inbound() {
            self.dialer.delay_failing(now);
        }
        if let Some(dial) = self.dial_of(&id) {
            dial.note_failure(now, candidate, why);
        }
    }

    /// Ends the attempt of a connection that has opened. The state transition that follows ends a peer's dial.
    pub(in crate::node) fn attempt_succeeded(&mut self, id: PeerId, attempt: AttemptId) {
        let now = self.now;
        let target = self.dialer.end_attempt(attempt);
        if let Some(dial) = target.and_then(|target| self.dial_of(&target)) {
            dial.span.end(Ok("ok"));
            let took = now.saturating_duration_since(dial.started);
            self.reports.dial_succeeded(took);
        }

        if let Some(Target::Addr(dial)) = target {
            self.addr_reached(dial, attempt, id);
        } else if let Some(ended) = self.dial_of(&Target::Peer(id)).and_then(|dial| dial.end(attempt, now)) {
            stats::increase(&mut self.reports.counters.dials_succeeded);
            if ended.candidate.is_guess {
                // A full book is harmless here.
                let _ = self.add_addr(now, id, &ended.candidate.origin, Provenance::Identify);
                self.book.set_redialable(&id, true);
            }
            self.book.dial_succeeded(&id, &ended.candidate.origin, now);
        }
    }

    /// Starts the next address of a dial if it is due. `is_first`: the dial is the first in the queue.
    fn begin_next(&mut self, id: Target, is_first: bool) -> bool {
        let now = self.now;
        let config = self.config.clone();
        let priority = self.priority(id);
        let may_begin =
            self.dialer.has_room(now, self.pace(), priority) && (is_first || self.dialer.is_first(priority));
        let Some(dial) = self.dial_of(&id) else { return false };
        if dial.attempts().len() >= config.max_dials_per_peer {
            return false;
        }
        let Some(candidate) = dial.take_next(now) else { return false };
        if let Some(why) = self.forbids(id, &candidate.addr) {
            // A ban says nothing about reachability, so the book records no failure.
            if let Some(dial) = self.dial_of(&id) {
                dial.note_failure(now, candidate, why);
            }
            return true;
        }

        let Some(dial) = self.dial_of(&id) else { return false };
        if !may_begin {
            dial.put_back(candidate);
            self.queue(id);
            if self.dialer.attempts().len() >= config.max_dials {
                self.limit_reached(LimitName::Dials);
            }
            return false;
        }

        // It may have been queued for the slot that it takes now.
        self.leave_queue(id);
        let attempt = AttemptId(self.new_id());
        let addr = self.socket_for(&candidate.addr);
        let resolves_names = !self.delegates_websocket() && !self.capabilities.delegates_names;
        let (step, action) = if is_name(&addr) && resolves_names {
            (DialStep::Resolving, Action::Resolve { id: attempt, addr })
        } else {
            (DialStep::Connecting, Action::StartDial { id: attempt, addr })
        };

        // A circuit takes two connections, and is worth less than a direct one.
        let doubled_if = |is_circuit: bool, time: Duration| time.saturating_mul(if is_circuit { 2 } else { 1 });
        let fallback_delay = self.capabilities.fallback_delay;
        if let Some(dial) = self.dial_of(&id) {
            let is_circuit = candidate.addr.is_circuit();
            let short = dial.short_timeout(&candidate, config.max_dials_per_peer).filter(|_| !is_circuit);
            let full = doubled_if(is_circuit, config.dial_timeout);
            let deadline = now.saturating_add(short.unwrap_or(full).min(full));
            let stagger = match fallback_delay {
                Some(delay) if dial.is_fallback_next() && !candidate.is_fallback => delay,
                _ => doubled_if(dial.is_circuit_next(), config.dial_stagger),
            };
            let next = now.saturating_add(stagger);
            dial.begin(Attempt { id: attempt, candidate, step, deadline, is_hurried: short.is_some() }, next);
        }

        self.dialer.begin_attempt(now, attempt, id);
        self.actions.push_back(action);
        true
    }

    /// Why an address of a dial must not be tried.
    fn forbids(&mut self, target: Target, addr: &Multiaddr) -> Option<DialFailure> {
        if self.is_banned_addr(addr) {
            return Some(DialFailure::Denied(DenyReason::Banned));
        }
        let Target::Addr(id) = target else { return None };
        let scope = self.dialer.addr_dial(id)?.scope;
        let addr = &addr.relay_addr().unwrap_or_else(|| addr.clone());
        match () {
            () if scope == Scope::Machine => None,
            // The addresses that the name resolves to are checked later.
            () if is_name(addr) && !self.capabilities.delegates_names => None,
            () if !scope.allows(addr) => Some(DialFailure::OutOfScope),
            () => (!self.capabilities.transports.allows(addr)).then_some(DialFailure::Unsupported),
        }
    }

    fn priority(&self, target: Target) -> Priority {
        match target {
            Target::Peer(id) => self.peers.get(&id).map_or(Priority::Normal, |peer| peer.priority),
            Target::Addr(_) => Priority::Normal,
        }
    }

    /// Sets the priority of a peer's dials, including the one that is running.
    pub(in crate::node) fn set_priority(&mut self, id: PeerId, priority: Priority) {
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.priority != priority) else { return };
        peer.priority = priority;
        if peer.queued.is_some() {
            self.leave_queue(Target::Peer(id));
            self.advance_dial(Target::Peer(id));
        }
    }

    fn queue(&mut self, id: Target) {
        let place = self.new_id();
        if let Some(queued @ None) = self.place_in_queue(id) {
            *queued = Some(place);
            self.dialer.enqueue(place, id, self.priority(id));
        }
    }

    pub(in crate::node) fn leave_queue(&mut self, id: Target) {
        if let Some(place) = self.place_in_queue(id).and_then(Option::take) {
            self.dialer.leave_queue(place);
        }
    }

    /// Starts queued dials while there are free slots, the longest waiting first.
    pub(in crate::node) fn start_queued_dials(&mut self) {
        while !self.stage.is_closing()
            && let Some(id) = self.dialer.pop_queued(self.now, self.pace())
        {
            self.leave_queue(id);
            self.begin_next(id, true);
            self.advance_dial(id);
        }
    }

    pub(in crate::node) fn pace(&self) -> Pace {
        Pace::new(&self.config, self.book.persistent())
    }

    pub(in crate::node) fn dial_of(&mut self, target: &Target) -> Option<&mut Dial> {
        match target {
            Target::Peer(id) => self.peers.get_mut(id)?.dial.as_deref_mut(),
            Target::Addr(id) => Some(&mut self.dialer.addr_dial(*id)?.dial),
        }
    }

    fn place_in_queue(&mut self, target: Target) -> Option<&mut Option<u64>> {
        match target {
            Target::Peer(id) => Some(&mut self.peers.get_mut(&id)?.queued),
            Target::Addr(id) => Some(&mut self.dialer.addr_dial(id)?.queued),
        }
    }
}

fn is_at(dial: &&mut Dial, id: AttemptId, step: DialStep) -> bool {
    dial.attempts().iter().any(|attempt| attempt.id == id && attempt.step == step)
}

/// Whether the address must be resolved. The name of a relay is resolved when the relay is dialed.
fn is_name(addr: &Multiaddr) -> bool {
    matches!(addr.protocols().next(), Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)))
        && !addr.is_circuit()
}
