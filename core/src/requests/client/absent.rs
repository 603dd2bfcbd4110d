//! The requests to a peer that is away: which of them wait, and how the others fail.

use alloc::{boxed::Box, format, vec::Vec};
use core::{fmt, mem, time::Duration};

use super::Client;
use crate::{
    Instant, PeerId,
    machine::{Decision, Defaults, Io, Setback, Status},
    requests::{
        calls::{Call, Calls},
        error::RequestError,
        event::OutboundId,
        peer::Peer,
        setup::Setup,
    },
};

/// The default timeout of typed requests. A request without a deadline waits as long for a peer that is not kept.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The same in the language bindings.
const DEFAULT_TIMEOUT_OF_BINDINGS: Duration = Duration::from_secs(30);

impl Client {
    pub(in crate::requests) fn set_wait_for_ready(&mut self, id: OutboundId, wait_for_ready: bool) {
        let Some(call) = self.calls.open.get_mut(&id) else { return };
        call.waiter.wait_for_ready = Some(wait_for_ready);
        // A request that waits needs no decision. One that does not is decided on after the next dial at the latest.
        if let Some(peer) = self.peers.get_mut(&call.peer).filter(|_| !wait_for_ready) {
            peer.route.waiting.note_news();
            self.due_peers.push(call.peer);
        }
    }

    /// Fails the waiting requests of a peer that no further attempt would help, and schedules one for the rest.
    pub(super) fn wait_or_give_up(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.end_overload_if_drained();
        if peer.waiting.is_empty() {
            return self.forget_if_idle(id);
        }
        if peer.current.is_none() {
            for (call, error) in peer.take_ended(io, setup, id, &mut self.calls) {
                self.calls.finish(io.now, call, Err(error));
            }
        }
        self.attempts.update(id, peer.route.next_attempt(io.now).filter(|_| !peer.waiting.is_empty()));
        self.forget_if_idle(id);
    }

    /// Starts the timeouts that have awaited the peer's first dial, if that has reached the peer.
    pub(super) fn resume_timeouts(&mut self, io: &mut Io<'_>, id: PeerId) {
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.has_suspended_timeouts) else { return };
        if !matches!(io.transport.status(&id), Status::Established { .. }) && !peer.route.redial.is_busy() {
            return;
        }

        peer.has_suspended_timeouts = false;
        for id in peer.waiting.iter() {
            if let Some(call) = self.calls.open.get_mut(id)
                && let Some(timeout) = call.suspended_timeout.take()
            {
                call.deadline = io.now.saturating_add(timeout);
                self.calls.deadlines.set(*id, call.deadline);
            }
        }
    }
}

impl Peer {
    /// Removes the requests that wait no longer, and returns them with their errors.
    fn take_ended(
        &mut self,
        io: &mut Io<'_>,
        setup: &Setup,
        id: PeerId,
        calls: &mut Calls,
    ) -> Vec<(OutboundId, RequestError)> {
        if let Some(cause) = self.route.redial.final_cause() {
            let error = RequestError::CannotConnect { peer: id, cause: Box::new(cause.clone()), is_in_doubt: false };
            self.route.redial.take_failure();
            return mem::take(&mut self.waiting).iter().map(|call| (*call, error.clone())).collect();
        }

        let Some(&last) = self.waiting.iter().next_back() else { return Vec::new() };
        let setback = self.route.setback(io, id, last.0);
        if setup.binding.is_some_and(|binding| !binding.times_first_dial)
            && self.route.is_absent()
            && !self.route.redial.is_busy()
        {
            self.suspend_timeouts(calls, last);
        }
        let Some(setback) = setback.filter(|_| self.route.waiting.begin_decisions(io.now)) else { return Vec::new() };

        let mut ended = Vec::new();
        for number in self.waiting.iter() {
            let Some(call) = calls.open.get_mut(number) else { continue };
            let defaults = defaults_of(setup, call);
            let decision = self.route.waiting.decide(io.now, setback, number.0, &mut call.waiter, defaults);
            if decision == Decision::GiveUp {
                io.transport.stop_waiting_for(&id);
            }
            if decision != Decision::Wait {
                ended.push((*number, self.error_of_setback(call, setback, defaults)));
            }
        }
        self.route.end_decisions(io, id);

        for (number, _) in &ended {
            self.waiting.remove(number);
        }
        ended
    }

    /// Stops the timeouts of the new requests that end with their own dial.
    fn suspend_timeouts(&mut self, calls: &mut Calls, last: OutboundId) {
        let seen = mem::replace(&mut self.last_seen_absent, last.0);
        for id in self.waiting.iter().rev().take_while(|id| id.0 > seen) {
            let Some(call) = calls.open.get_mut(id).filter(|call| call.deadline != Instant::NEVER) else { continue };
            if call.is_dial_explicit && call.waiter.wait_for_ready.is_none() && !self.route.waiting.is_expected(id.0) {
                call.suspended_timeout = Some(call.deadline.saturating_duration_since(call.began));
                call.deadline = Instant::NEVER;
                calls.deadlines.stop(*id);
                self.has_suspended_timeouts = true;
            }
        }
    }

    /// Explains why a request ends before its deadline.
    fn error_of_setback(&self, call: &Call, setback: Setback, defaults: Defaults) -> RequestError {
        let peer = call.peer;
        let unreachable = |cause: &dyn fmt::Display| RequestError::Unreachable {
            peer,
            cause: format!("cannot connect to {peer}: {cause}"),
        };
        if let Some(limit) = self.route.redial.limit().filter(|_| !defaults.needs_known_peer) {
            return RequestError::LimitReached { peer, limit };
        }
        match (setback, self.route.redial.failure()) {
            // The bindings take the other error for a timeout.
            (Setback::Leaving, _) if defaults.needs_known_peer => unreachable(&"it is shutting down"),
            (Setback::Leaving, _) => RequestError::PeerShuttingDown { peer },
            _ if !call.is_dial_explicit && call.waiter.wait_for_ready.is_none() => RequestError::NotConnected { peer },
            (Setback::Dismissed, _) | (_, None) => unreachable(&"this program has disconnected it"),
            (_, Some(failure)) => unreachable(failure),
        }
    }
}

fn defaults_of(setup: &Setup, call: &Call) -> Defaults {
    let default_timeout = if setup.binding.is_some() { DEFAULT_TIMEOUT_OF_BINDINGS } else { DEFAULT_TIMEOUT };
    Defaults {
        needs_known_peer: setup.binding.is_some() && call.is_dial_explicit,
        max_wait_if_kept: Duration::MAX,
        max_wait: if call.deadline == Instant::NEVER { default_timeout } else { Duration::MAX },
    }
}
