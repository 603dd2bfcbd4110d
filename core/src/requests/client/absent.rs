//! The requests to a peer that is away: which of them wait, and how the others fail.

use alloc::{boxed::Box, format, vec::Vec};
use core::{fmt, mem, time::Duration};

use super::Client;
use crate::{
    Instant, PeerId,
    machine::{Decision, Defaults, Io, Setback},
    requests::{
        calls::{Call, Calls},
        error::RequestError,
        event::OutboundId,
        peer::Peer,
    },
};

/// How long a request without a deadline waits for a peer that is not kept. No language has a longer default timeout.
const MAX_WAIT: Duration = Duration::from_secs(30);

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
    pub(super) fn wait_or_give_up(&mut self, io: &mut Io<'_>, id: PeerId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.end_overload_if_drained();
        if peer.waiting.is_empty() {
            return self.forget_if_idle(id);
        }
        if peer.current.is_none() {
            for (call, error) in peer.take_ended(io, id, &mut self.calls) {
                self.calls.finish(io.now, call, Err(error));
            }
        }
        self.attempts.update(id, peer.route.next_attempt(io.now).filter(|_| !peer.waiting.is_empty()));
        self.forget_if_idle(id);
    }
}

impl Peer {
    /// Removes the requests that wait no longer, and returns them with their errors.
    fn take_ended(&mut self, io: &mut Io<'_>, id: PeerId, calls: &mut Calls) -> Vec<(OutboundId, RequestError)> {
        if let Some(cause) = self.route.redial.final_cause() {
            let error = RequestError::CannotConnect { peer: id, cause: Box::new(cause.clone()), is_in_doubt: false };
            self.route.redial.take_failure();
            return mem::take(&mut self.waiting).iter().map(|call| (*call, error.clone())).collect();
        }

        let Some(&last) = self.waiting.iter().next_back() else { return Vec::new() };
        let setback = self.route.setback(io, id, last.0);
        let Some(setback) = setback.filter(|_| self.route.waiting.begin_decisions(io.now)) else { return Vec::new() };

        let mut ended = Vec::new();
        for number in self.waiting.iter() {
            let Some(call) = calls.open.get_mut(number) else { continue };
            let defaults = defaults_of(call);
            let decision = self.route.waiting.decide(io.now, setback, number.0, &mut call.waiter, defaults);
            if decision == Decision::GiveUp {
                io.transport.stop_waiting_for(&id);
            }
            if decision != Decision::Wait {
                ended.push((*number, self.error_of_setback(call, setback)));
            }
        }
        self.route.end_decisions(io, id);

        for (number, _) in &ended {
            self.waiting.remove(number);
        }
        ended
    }

    /// Explains why a request ends before its deadline.
    fn error_of_setback(&self, call: &Call, setback: Setback) -> RequestError {
        let peer = call.peer;
        let unreachable = |cause: &dyn fmt::Display| RequestError::Unreachable {
            peer,
            cause: format!("cannot connect to {peer}: {cause}"),
        };
        if let Some(limit) = self.route.redial.limit() {
            return RequestError::LimitReached { peer, limit };
        }
        match (setback, self.route.redial.failure()) {
            (Setback::Leaving, _) => RequestError::PeerShuttingDown { peer },
            (Setback::NotDialed | Setback::Dismissed, _)
                if !call.is_dial_explicit && call.waiter.wait_for_ready.is_none() =>
            {
                RequestError::NotConnected { peer }
            }
            (Setback::Dismissed, _) | (_, None) => unreachable(&"this program has disconnected it"),
            (_, Some(failure)) => unreachable(failure),
        }
    }
}

fn defaults_of(call: &Call) -> Defaults {
    let max_wait = if call.deadline == Instant::NEVER { MAX_WAIT } else { Duration::MAX };
    Defaults { max_wait_if_kept: Duration::MAX, max_wait }
}
