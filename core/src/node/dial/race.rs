//! One dial of a peer: its addresses are tried in order, a short delay apart (RFC 8305, Happy Eyeballs).
//!
//! This file decides when a dial has failed. [`retry`](crate::node::dial::retry) decides whether another one follows.
//!
//! Of several connections that reach the peer at once, only the first completes its handshake.

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use crate::{
    ConnectionId, Instant, Multiaddr, PeerId,
    connection::CloseReason,
    node::{AttemptId, DialFailure, DialId, FailedAttempt, alternate_families, leading_ip},
    time::earlier,
    trace::Span,
};

/// How long an attempt can keep further addresses waiting, when traffic waits for the dial.
pub(crate) const DIAL_TURN: Duration = Duration::from_secs(1);
/// Attempts of a reconnect that keep their full time, for a slow line. They are usually the best of TCP and of QUIC.
const LASTING_ATTEMPTS: usize = 2;
/// The time for a fallback once all other addresses have failed. QUIC cannot tell a closed port from a slow one.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(1);
const LOOPBACK_FALLBACK_TIMEOUT: Duration = Duration::from_millis(250);

/// How a dial competes for slots.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Priority {
    Normal,
    /// It waits for normal dials, and leaves half of the slots free. Stops departed peers from delaying live ones.
    Background,
    /// A background dial of a peer whose addresses keep failing. It goes last, and each failure delays all of its kind.
    Failing,
}

/// Queued addresses `A` and running attempts `T`.
///
/// Addresses are queued in order of preference. The first starts immediately. Each further one starts after the stagger
/// delay, or as soon as an attempt fails. The race has failed when no address is queued and no attempt is in progress.
#[derive(Debug)]
struct Race<A, T> {
    waiting: VecDeque<A>,
    /// The oldest first.
    attempts: Vec<T>,
    /// When the next address can start.
    next: Instant,
}

impl<A, T> Race<A, T> {
    /// Creates a race whose first address can start at `now`.
    fn new(now: Instant, waiting: VecDeque<A>) -> Self {
        Self { waiting, attempts: Vec::new(), next: now }
    }

    /// Whether no address is queued and none is being tried.
    fn has_failed(&self) -> bool {
        self.waiting.is_empty() && self.attempts.is_empty()
    }

    /// When the next address can start; `None` if none is queued.
    fn next_start(&self) -> Option<Instant> {
        (!self.waiting.is_empty()).then_some(self.next)
    }

    /// Takes the next address, if there is one and it can start now.
    fn take_next(&mut self, now: Instant) -> Option<A> {
        if self.next > now { None } else { self.waiting.pop_front() }
    }

    /// Adds an attempt. The next address can start at `next`.
    fn begin(&mut self, attempt: T, next: Instant) {
        self.attempts.push(attempt);
        self.next = next;
    }

    /// Ends an attempt. The next address can then start at once.
    fn end(&mut self, index: usize, now: Instant) -> Option<T> {
        self.next = self.next.min(now);
        if index < self.attempts.len() { Some(self.attempts.remove(index)) } else { None }
    }
}

/// The owner of a [`Dial`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Target {
    Peer(PeerId),
    /// A dial of [`Node::dial_addr`](crate::node::Node::dial_addr).
    Addr(DialId),
}

/// A node's [`Race`] for one target. The addresses that a name resolves to replace it at the front of the queue.
#[derive(Debug)]
pub(crate) struct Dial {
    pub(crate) id: DialId,
    pub(crate) started: Instant,
    /// Lasts until the first connection opens.
    pub(crate) span: Span,
    /// Set for the dial of a [failover](crate::node::paths::failover): how long an attempt can keep further addresses waiting.
    pub(crate) turn: Option<Duration>,
    /// Whether the first address has worked when it was last dialed.
    pub(crate) is_reconnect: bool,
    /// Whether it has begun with an address.
    pub(crate) has_addrs: bool,
    pub(crate) search: Search,
    /// When the node's relays are asked again, if a known address is still silent then.
    pub(crate) ask_relays_at: Option<Instant>,
    has_repeated_circuit: bool,
    race: Race<Candidate, Attempt>,
    /// Number of addresses queued so far, including resolved ones.
    taken: usize,
    /// The failed addresses, at most [`MAX_ADDRS`](Self::MAX_ADDRS).
    failed: Vec<FailedAttempt>,
}

/// The state of a dial's [search](super::search).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Search {
    Off,
    /// The known addresses have a head start.
    Deferred {
        until: Instant,
    },
    /// No turn was free, and the dial asks for one again.
    Unbooked {
        until: Instant,
    },
    Due {
        at: Instant,
    },
    /// This many finders have yet to end their lookups.
    Running {
        finders: u8,
        until: Instant,
        repeat_at: Option<Instant>,
    },
    Ended,
}

impl Search {
    /// When its next step is due. `None` unless the dial waits for it.
    pub(crate) fn deadline(self) -> Option<Instant> {
        match self {
            Self::Off | Self::Ended => None,
            Self::Deferred { until: at } | Self::Unbooked { until: at } | Self::Due { at } => Some(at),
            Self::Running { until, repeat_at, .. } => earlier(Some(until), repeat_at),
        }
    }
}

/// An address to try.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Candidate {
    pub(crate) addr: Multiaddr,
    /// The name that the address was resolved from, as stored in the book.
    pub(crate) origin: Multiaddr,
    /// Whether it is only a [guess](crate::node::Node::set_transport_fallback).
    pub(crate) is_fallback: bool,
    /// Whether a search has added it.
    pub(crate) is_guess: bool,
}

impl Candidate {
    fn new(addr: Multiaddr) -> Self {
        Self { origin: addr.clone(), addr, is_fallback: false, is_guess: false }
    }

    fn fallback_timeout(&self) -> Duration {
        let is_loopback = leading_ip(&self.addr).is_some_and(|ip| ip.is_loopback());
        if is_loopback { LOOPBACK_FALLBACK_TIMEOUT } else { FALLBACK_TIMEOUT }
    }
}

/// An address that is being tried.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) id: AttemptId,
    pub(crate) candidate: Candidate,
    pub(crate) step: DialStep,
    /// When the attempt times out.
    pub(crate) deadline: Instant,
    /// Whether that is a [short timeout](Dial::short_timeout).
    pub(crate) is_hurried: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DialStep {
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
        let waiting: VecDeque<Candidate> = addrs.into_iter().map(Candidate::new).take(Self::MAX_ADDRS).collect();
        let taken = waiting.len();
        Self {
            id,
            started: now,
            span: Span::default(),
            turn: None,
            is_reconnect: false,
            has_addrs: taken > 0,
            search: Search::Off,
            ask_relays_at: None,
            has_repeated_circuit: false,
            race: Race::new(now, waiting),
            taken,
            failed: Vec::new(),
        }
    }

    /// Queues a fallback last, unless that address is queued already.
    pub(crate) fn add_fallback(&mut self, addr: Multiaddr) {
        if self.taken < Self::MAX_ADDRS && self.race.waiting.iter().all(|queued| queued.addr != addr) {
            self.taken = self.taken.saturating_add(1);
            self.race.waiting.push_back(Candidate { is_fallback: true, ..Candidate::new(addr) });
        }
    }

    /// Queues an address last, unless the dial has had it already. Returns whether it has.
    pub(crate) fn add(&mut self, addr: &Multiaddr) -> bool {
        let is_known = self.is_trying(addr) || self.failed.iter().any(|failed| failed.addr == *addr);
        let is_added = !is_known && self.taken < Self::MAX_ADDRS;
        if is_added {
            self.taken = self.taken.saturating_add(1);
            self.race.waiting.push_back(Candidate::new(addr.clone()));
        }
        is_added
    }

    /// Lets the last queued address start next, and at once.
    ///
    /// If all `slots` are taken, one attempt gets a [turn](DIAL_TURN) more. The first is spared if there is another,
    /// since it is usually the best address.
    pub(crate) fn hasten_last(&mut self, now: Instant, slots: usize) {
        if let Some(last) = self.race.waiting.pop_back() {
            self.put_back(last);
        }
        self.race.next = self.race.next.min(now);

        let spared = usize::from(slots > 1);
        if self.race.attempts.len() >= slots
            && let Some(attempt) = self.race.attempts.iter_mut().skip(spared).find(|attempt| !attempt.is_hurried)
        {
            attempt.deadline = attempt.deadline.min(now.saturating_add(DIAL_TURN));
            attempt.is_hurried = true;
        }
    }

    /// Queues the circuits of a search first, in their order.
    pub(crate) fn add_guesses(&mut self, now: Instant, circuits: Vec<Multiaddr>, slots: usize) {
        for circuit in circuits.iter().rev() {
            if self.add(circuit)
                && let Some(added) = self.race.waiting.back_mut()
            {
                added.is_guess = true;
                self.hasten_last(now, slots);
            }
        }
    }

    /// Queues circuits again that have failed, while a known address is still being tried. False if none is.
    pub(crate) fn repeat_guesses(&mut self, now: Instant, circuits: Vec<Multiaddr>, slots: usize) -> bool {
        if self.race.attempts.iter().all(|attempt| attempt.candidate.is_guess) {
            return false;
        }
        for circuit in circuits.into_iter().rev() {
            if !self.is_trying(&circuit) {
                self.race.waiting.push_back(Candidate { is_guess: true, ..Candidate::new(circuit) });
                self.hasten_last(now, slots);
            }
        }
        true
    }

    /// Whether an address is queued or being tried.
    fn is_trying(&self, addr: &Multiaddr) -> bool {
        let running = self.race.attempts.iter().map(|attempt| &attempt.candidate);
        self.race.waiting.iter().chain(running).any(|candidate| candidate.origin == *addr)
    }

    /// Queues addresses again, if all have failed.
    pub(crate) fn repeat(&mut self, addrs: Vec<Multiaddr>) {
        if self.has_failed() {
            self.taken = addrs.len();
            self.race
                .waiting
                .extend(addrs.into_iter().map(|addr| Candidate { is_guess: true, ..Candidate::new(addr) }));
        }
    }

    /// Whether the peer has been reached, and has refused this node. It would do the same on another path.
    pub(crate) fn was_turned_away(&self) -> bool {
        let is_refusal = |reason: &CloseReason| reason.is_denial() || reason.limit().is_some();
        self.failed.iter().any(|failed| matches!(&failed.why, DialFailure::Closed(reason) if is_refusal(reason)))
    }

    /// Whether every address has ended, except for fallbacks.
    pub(crate) fn has_only_fallbacks(&self) -> bool {
        self.race.waiting.iter().all(|queued| queued.is_fallback)
            && self.race.attempts.iter().all(|attempt| attempt.candidate.is_fallback)
    }

    /// Records why an address has failed. Called once for each address, so there are no more failures than addresses.
    pub(crate) fn note_failure(&mut self, now: Instant, candidate: Candidate, why: DialFailure) {
        // The failures of the known addresses tell the user more.
        let is_needless = self.has_addrs || self.failed.iter().any(|failed| failed.addr == candidate.addr);
        if candidate.is_fallback || (candidate.is_guess && is_needless) {
            return;
        }

        if self.has_only_fallbacks() {
            // A peer that has responded would do the same over the other transport.
            if matches!(why, DialFailure::Closed(_) | DialFailure::Denied(_) | DialFailure::ResolveFailed) {
                self.race.waiting.clear();
            }
            for attempt in &mut self.race.attempts {
                attempt.deadline = attempt.deadline.min(now.saturating_add(attempt.candidate.fallback_timeout()));
                attempt.is_hurried = true;
            }
        }
        if self.failed.len() < Self::MAX_ADDRS {
            self.failed.push(FailedAttempt { addr: candidate.addr, why });
        }
    }

    /// Returns the recorded failures.
    pub(crate) fn into_failed(mut self) -> Vec<FailedAttempt> {
        self.span.end(Err(self.failed.last().map_or("no_address", |last| last.why.code())));
        self.failed
    }

    /// Whether no address is queued and none is being tried.
    pub(crate) fn has_failed(&self) -> bool {
        self.race.has_failed()
    }

    pub(crate) fn attempts(&self) -> &[Attempt] {
        &self.race.attempts
    }

    pub(crate) fn attempt_mut(&mut self, id: AttemptId) -> Option<&mut Attempt> {
        self.race.attempts.iter_mut().find(|attempt| attempt.id == id)
    }

    /// Takes the next address, if there is one and it can start now.
    pub(crate) fn take_next(&mut self, now: Instant) -> Option<Candidate> {
        self.race.take_next(now)
    }

    /// The time for an attempt that begins now, if it delays a failure, or queued addresses need one of the `slots`.
    pub(crate) fn short_timeout(&self, candidate: &Candidate, slots: usize) -> Option<Duration> {
        if candidate.is_fallback && self.has_only_fallbacks() {
            return Some(candidate.fallback_timeout());
        }

        let lasting = self.race.attempts.iter().filter(|attempt| !attempt.is_hurried).count();
        let waiting = self.race.waiting.len();
        if waiting == 0 || waiting.saturating_add(lasting) < slots {
            return None;
        }
        // If this dial fails, the next one hurries none.
        self.turn.or((self.is_reconnect && lasting >= LASTING_ATTEMPTS).then_some(DIAL_TURN))
    }

    pub(crate) fn is_fallback_next(&self) -> bool {
        self.race.waiting.front().is_some_and(|next| next.is_fallback)
    }

    /// Whether the next address leads through a relay.
    pub(crate) fn is_circuit_next(&self) -> bool {
        self.race.waiting.front().is_some_and(|next| next.addr.is_circuit())
    }

    /// Starts an attempt for an address that was [taken](Self::take_next). The next one can start at `next`.
    pub(crate) fn begin(&mut self, attempt: Attempt, next: Instant) {
        self.race.begin(attempt, next);
    }

    /// Queues the first failed circuit of a failover again. Returns false for any other address.
    ///
    /// A circuit fails when either end replaces its connection to the relay, and then works. The next dial would wait
    /// for the timeouts of the dead addresses.
    pub(crate) fn repeat_circuit(&mut self, failed: &Candidate) -> bool {
        if self.turn.is_none() || self.has_repeated_circuit || !failed.addr.is_circuit() {
            return false;
        }
        self.has_repeated_circuit = true;
        self.put_back(failed.clone());
        true
    }

    /// Puts back an address that could not be tried now, as the first in the queue.
    pub(crate) fn put_back(&mut self, candidate: Candidate) {
        self.race.waiting.push_front(candidate);
    }

    /// Ends an attempt. The next address can then start at once.
    pub(crate) fn end(&mut self, id: AttemptId, now: Instant) -> Option<Attempt> {
        let index = self.race.attempts.iter().position(|attempt| attempt.id == id)?;
        self.race.end(index, now)
    }

    /// Ends an attempt whose name was resolved, and queues its addresses first, alternating IPv6 and IPv4.
    pub(crate) fn resolved(&mut self, id: AttemptId, now: Instant, addrs: &[Multiaddr]) -> Option<Attempt> {
        let attempt = self.end(id, now)?;
        let room = Self::MAX_ADDRS.saturating_sub(self.taken);
        let addrs = alternate_families(addrs.iter().collect(), |addr| leading_ip(addr).is_some_and(|ip| ip.is_ipv6()));
        for addr in addrs.into_iter().take(room).rev() {
            self.taken = self.taken.saturating_add(1);
            // A resolver knows only IPs and ports.
            let name = Some(&attempt.candidate.addr).filter(|name| name.transport() != addr.transport());
            let addr = name.and_then(|name| name.with_socket(addr.socket()?.1)).unwrap_or_else(|| addr.clone());
            self.race.waiting.push_front(Candidate { addr, ..attempt.candidate.clone() });
        }
        Some(attempt)
    }

    /// The time of the next timeout of an attempt, or of the next address if there is `room` for it.
    pub(crate) fn poll_timeout(&self, room: bool) -> Option<Instant> {
        let timeout =
            self.race.attempts.iter().map(|attempt| attempt.deadline).filter(|at| *at != Instant::NEVER).min();
        let next = self.race.next_start().filter(|_| room);
        timeout.into_iter().chain(next).chain(self.search.deadline()).chain(self.ask_relays_at).min()
    }

    /// Returns an attempt that has timed out. The caller must [end](Self::end) it.
    pub(crate) fn overdue(&self, now: Instant) -> Option<AttemptId> {
        let is_over = |attempt: &&Attempt| attempt.deadline <= now && attempt.deadline != Instant::NEVER;
        self.race.attempts.iter().find(is_over).map(|attempt| attempt.id)
    }
}
