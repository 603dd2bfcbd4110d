//! One dial of a peer: its addresses are tried in order, a short delay apart (RFC 8305, Happy Eyeballs).
//!
//! This file decides when a dial has failed. [`retry`](super::retry) decides whether another one follows.

use alloc::{collections::VecDeque, vec::Vec};

use super::{AttemptId, DialFailure, DialId, FailedAttempt, alternate_families, leading_ip};
use crate::{ConnectionId, Instant, Multiaddr, connection::CloseReason};

/// The addresses of one dial and the progress of each.
///
/// Addresses are queued in order of preference. The first starts immediately. Each further one starts after the stagger
/// delay, or as soon as an attempt fails. The addresses that a name resolves to replace it at the front of the queue.
/// The dial has failed when no address is queued and no attempt is in progress.
#[derive(Debug)]
pub(crate) struct Dial {
    pub(crate) id: DialId,
    waiting: VecDeque<Candidate>,
    attempts: Vec<Attempt>,
    /// When the next address can start.
    next: Instant,
    /// Number of addresses queued so far, including resolved ones.
    taken: usize,
    /// The failed addresses, at most [`MAX_ADDRS`](Self::MAX_ADDRS).
    failed: Vec<FailedAttempt>,
}

/// An address to try.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Candidate {
    pub(crate) addr: Multiaddr,
    /// The name that the address was resolved from, as stored in the book.
    pub(crate) origin: Multiaddr,
}

/// An address that is being tried.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) id: AttemptId,
    pub(crate) candidate: Candidate,
    pub(crate) step: Step,
    /// When the attempt times out.
    pub(crate) deadline: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Resolving,
    Connecting,
    /// The transport is connected, and the connection runs its handshake under its own deadline.
    Upgrading(ConnectionId),
}

impl Dial {
    /// Maximum number of addresses of one dial, including those that names resolve to. Stops a name server, or a peer
    /// that announces names, from making this node dial forever.
    pub(crate) const MAX_ADDRS: usize = 32;

    pub(crate) fn new(id: DialId, now: Instant, addrs: impl IntoIterator<Item = Multiaddr>) -> Self {
        let candidates = addrs.into_iter().map(|addr| Candidate { origin: addr.clone(), addr });
        let waiting: VecDeque<Candidate> = candidates.take(Self::MAX_ADDRS).collect();
        let taken = waiting.len();
        Self { id, waiting, attempts: Vec::new(), next: now, taken, failed: Vec::new() }
    }

    /// Records why an address has failed. Called once for each address, so there are no more failures than addresses.
    pub(crate) fn note_failure(&mut self, addr: Multiaddr, why: DialFailure) {
        if self.failed.len() < Self::MAX_ADDRS {
            self.failed.push(FailedAttempt { addr, why });
        }
    }

    /// Returns the recorded failures.
    pub(crate) fn into_failed(self) -> Vec<FailedAttempt> {
        self.failed
    }

    /// Whether the peer has denied at least one attempt, so that another one soon would be pointless.
    pub(crate) fn was_denied(&self) -> bool {
        self.failed.iter().any(|failed| failed.why == DialFailure::Closed(CloseReason::DeniedByRemote))
    }

    /// Whether no address is queued and none is being tried.
    pub(crate) fn has_failed(&self) -> bool {
        self.waiting.is_empty() && self.attempts.is_empty()
    }

    pub(crate) fn attempts(&self) -> &[Attempt] {
        &self.attempts
    }

    pub(crate) fn attempt_mut(&mut self, id: AttemptId) -> Option<&mut Attempt> {
        self.attempts.iter_mut().find(|attempt| attempt.id == id)
    }

    /// Takes the next address, if there is one and it can start now.
    pub(crate) fn take_next(&mut self, now: Instant) -> Option<Candidate> {
        if self.next > now { None } else { self.waiting.pop_front() }
    }

    /// Starts an attempt for an address that was [taken](Self::take_next). The next one can start at `next`.
    pub(crate) fn begin(&mut self, attempt: Attempt, next: Instant) {
        self.attempts.push(attempt);
        self.next = next;
    }

    /// Puts back an address that could not be tried now, as the first in the queue.
    pub(crate) fn put_back(&mut self, candidate: Candidate) {
        self.waiting.push_front(candidate);
    }

    /// Ends an attempt. The next address can then start at once.
    pub(crate) fn end(&mut self, id: AttemptId, now: Instant) -> Option<Attempt> {
        let index = self.attempts.iter().position(|attempt| attempt.id == id)?;
        self.next = self.next.min(now);
        Some(self.attempts.swap_remove(index))
    }

    /// Ends an attempt whose name was resolved, and queues its addresses first, alternating IPv6 and IPv4.
    pub(crate) fn resolved(&mut self, id: AttemptId, now: Instant, addrs: &[Multiaddr]) -> Option<Attempt> {
        let attempt = self.end(id, now)?;
        let room = Self::MAX_ADDRS.saturating_sub(self.taken);
        let addrs = alternate_families(addrs.iter().collect(), |addr| leading_ip(addr).is_some_and(|ip| ip.is_ipv6()));
        for addr in addrs.into_iter().take(room).rev() {
            self.taken = self.taken.saturating_add(1);
            self.waiting.push_front(Candidate { addr: addr.clone(), origin: attempt.candidate.origin.clone() });
        }
        Some(attempt)
    }

    /// The time of the next timeout of an attempt, or of the next address if there is `room` for it.
    pub(crate) fn poll_timeout(&self, room: bool) -> Option<Instant> {
        let timeout = self.attempts.iter().map(|attempt| attempt.deadline).filter(|at| *at != Instant::NEVER).min();
        let next = (room && !self.waiting.is_empty()).then_some(self.next);
        timeout.into_iter().chain(next).min()
    }

    /// Returns an attempt that has timed out. The caller must [end](Self::end) it.
    pub(crate) fn overdue(&self, now: Instant) -> Option<AttemptId> {
        let is_over = |attempt: &&Attempt| attempt.deadline <= now && attempt.deadline != Instant::NEVER;
        self.attempts.iter().find(is_over).map(|attempt| attempt.id)
    }
}
