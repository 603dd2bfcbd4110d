//! Finds a node's first peers, and new ones whenever it has too few.
//!
//! A round tries the address book, then the given addresses, then the given `/dnsaddr` names. It ends early once
//! enough peers are connected. Rounds repeat with a backoff for as long as peers are missing.
//!
//! * A round waits at most a second before it moves on to the next source.
//! * The first round always tries the given addresses, because they may lead to another part of the network.
//! * While peers are missing, a peer that was just lost is dialed six times, about a second apart.
//! * A peer that only peer exchange or mDNS has named is skipped, unless the node has reached it before.

mod dnsaddr;
mod problem;
mod round;
#[cfg(test)]
mod tests;

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    string::String,
    vec::Vec,
};
use core::{mem, time::Duration};

use bytes::Bytes;
pub use dnsaddr::{LOOKUP_TIMEOUT, MAX_DEPTH, MAX_LISTED, MAX_NAMES};
pub use problem::{Cause, MAX_CAUSES, Problem};
pub use round::MAX_DIALS;
use round::Round;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId, Seed, SeedStream,
    machine::{Arrival, Exchange, Failure, Inquiry, Protocol, Question, Reply, Violation, Wish},
    node::{self, Backoff, Dialed, FailedAttempt, Scope},
};

use crate::sample::shuffled;

/// How often a lost peer is dialed with the shortest delay. Finds it at once if it has only restarted.
const REDIALS: u8 = 6;
/// Minimum delay. A dial can fail without any time passing.
const MIN_DELAY: Duration = Duration::from_millis(100);

/// Settings of a [`Bootstrap`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Rounds repeat while fewer peers than this are connected; with 0 there are none. Raising it puts more load on
    /// the given addresses. Default: 4.
    pub min_peers: usize,
    /// The delays between rounds. Default: [`Backoff::default`].
    pub backoff: Backoff,
    /// The narrowest scope of IPs that `/dnsaddr` records can lead to. Narrowing it suits a list on your own network,
    /// and lets the name server point this node at private hosts. Default: [`Scope::Global`].
    pub dnsaddr_scope: Scope,
}

impl Default for Config {
    fn default() -> Self {
        Self { min_peers: 4, backoff: Backoff::default(), dnsaddr_scope: Scope::Global }
    }
}

/// The output of a [`Bootstrap`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Look up the TXT records of a name, and pass the result to [`Bootstrap::handle_txt`].
    Lookup {
        /// The lookup.
        id: LookupId,
        /// The DNS name, which begins with `_dnsaddr.`.
        name: String,
    },
    /// The node reaches no peer. Not repeated until after [`Joined`](Self::Joined).
    Alone(Problem),
    /// A node that was [alone](Self::Alone) has a peer.
    Joined,
}

/// Identifies a TXT lookup. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LookupId {
    round: u64,
    index: usize,
}

/// The state machine that keeps a node connected to a few peers.
///
/// It uses no streams, and is an [`Exchange`] only so that a carrier can run it.
#[derive(Debug)]
pub struct Bootstrap {
    config: Config,
    addrs: Vec<Multiaddr>,
    rng: SeedStream,
    neighbours: BTreeSet<PeerId>,
    /// The peer that last answered at each IP in `addrs`.
    found: BTreeMap<Multiaddr, PeerId>,
    /// Lost peers with their next dial and the number of dials left, at most [`MAX_DIALS`].
    lost: BTreeMap<PeerId, (Instant, u8)>,
    round: Option<Round>,
    /// Number of rounds that have ended.
    rounds: u64,
    /// Number of rounds since the backoff was reset.
    retries: u32,
    next_round: Instant,
    /// The earliest time at which a loss resets the backoff. Stops a peer that comes and goes from causing many rounds.
    next_reset: Instant,
    problem: Problem,
    /// The latest dial that has failed while no peer was connected, such as that of a kept peer or of one from mDNS.
    last_failure: Option<FailedAttempt>,
    report_at: Option<Instant>,
    is_alone: bool,
    has_reported_alone: bool,
    commands: VecDeque<Wish>,
}

impl Bootstrap {
    /// Creates the machine. `addrs` are IPs, host names or `/dnsaddr` names, with or without a peer id.
    pub fn new(config: Config, addrs: Vec<Multiaddr>, mut seed: Seed) -> Self {
        Self {
            config,
            addrs,
            rng: seed.public_stream(),
            neighbours: BTreeSet::new(),
            found: BTreeMap::new(),
            lost: BTreeMap::new(),
            round: None,
            rounds: 0,
            retries: 0,
            next_round: Instant::EPOCH,
            next_reset: Instant::EPOCH,
            problem: Problem::default(),
            last_failure: None,
            report_at: None,
            is_alone: false,
            has_reported_alone: false,
            commands: VecDeque::new(),
        }
    }

    /// Returns why the node has no peer, from the end of a failed round until one connects.
    pub fn problem(&self) -> Option<&Problem> {
        let may_arrive = self.problem.causes().iter().any(|cause| matches!(cause, Cause::Dropped(_)));
        (self.is_alone || (self.report_at.is_some() && !may_arrive)).then_some(&self.problem)
    }

    /// Handles the result of an [`Event::Lookup`]: the records, or why there are none. A late one is ignored.
    pub fn handle_txt(&mut self, now: Instant, id: LookupId, answer: Result<Vec<String>, String>) {
        let Some(round) = self.round.as_mut().filter(|_| id.round == self.rounds) else { return };
        match round.lookups.handle(id.index, answer) {
            // Shuffled, or all nodes would dial the first peers of a list.
            Ok(addrs) => {
                round.queue.extend(shuffled(addrs, &mut self.rng).map(|addr| (addr, self.config.dnsaddr_scope)))
            }
            Err(cause) => round.problem.add(cause),
        }
        self.advance(now);
    }

    fn needs_peers(&self) -> bool {
        self.neighbours.len() < self.config.min_peers
    }

    fn round_due(&self) -> Option<Instant> {
        let is_first = self.rounds == 0 && self.config.min_peers > 0;
        (self.round.is_none() && (is_first || self.needs_peers())).then_some(self.next_round)
    }

    fn after_backoff(&mut self, now: Instant, failures: u32) -> Instant {
        now.saturating_add(self.config.backoff.delay(failures, self.rng.next_u64()).max(MIN_DELAY))
    }

    /// Gives the problem a cause if the last round had nothing to dial.
    fn add_last_failure(&mut self) {
        if let Some(attempt) = self.last_failure.as_ref().filter(|_| self.problem.causes().is_empty()) {
            self.problem.add(Cause::Dial(attempt.clone()));
        }
    }

    /// Ends the dial of a peer from the book.
    fn end_dial(&mut self, peer: &PeerId) {
        if let Some(Round { peers: Some(peers), .. }) = &mut self.round {
            peers.remove(peer);
        }
    }
}

impl Protocol for Bootstrap {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        &[]
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.neighbours.insert(connection_info.id);
        self.lost.remove(&connection_info.id);
        self.is_alone = false;
        self.report_at = None;
        self.last_failure = None;
        self.end_dial(&connection_info.id);
        self.advance(now);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.neighbours.remove(peer);
        if !self.needs_peers() {
            return;
        }

        let soon = self.after_backoff(now, 0);
        if self.lost.len() < MAX_DIALS {
            self.lost.insert(*peer, (soon, REDIALS));
        }
        if self.next_reset <= now {
            self.next_reset = now.saturating_add(self.config.backoff.reset_after);
            self.retries = 0;
            self.next_round = soon;
        }
    }

    fn handle_known_peers(&mut self, now: Instant, peers: &[PeerId]) {
        let chosen = if self.needs_peers() { self.choose(peers) } else { BTreeSet::new() };
        if let Some(Round { peers: peers @ None, .. }) = &mut self.round {
            self.commands.extend(peers.insert(chosen).iter().copied().map(Wish::Connect));
        }
        self.advance(now);
    }

    fn handle_dial_failed(&mut self, now: Instant, peer: &PeerId, attempts: &[FailedAttempt]) {
        self.end_dial(peer);
        if let Some(round) = &mut self.round {
            round.problem.add(attempts.first().cloned().map_or(Cause::Dropped(*peer), Cause::Dial));
        }
        self.advance(now);
    }

    fn note_node_event(&mut self, event: &node::Event) {
        let failed = match event {
            node::Event::DialFailed { attempts, .. } => attempts.first(),
            node::Event::AddrDialed { outcome, .. } if outcome.reached.is_empty() => outcome.failed.first(),
            node::Event::Woke => {
                self.retries = 0;
                self.next_round = Instant::EPOCH;
                None
            }
            _ => None,
        };
        if let Some(attempt) = failed.filter(|_| self.neighbours.is_empty()) {
            self.last_failure = Some(attempt.clone());
            self.add_last_failure();
        }
    }

    fn handle_dialed(&mut self, now: Instant, Dialed { addr, reached, failed }: &Dialed) {
        if let Some(peer) = reached.first().filter(|_| addr.socket().is_some() && self.addrs.contains(addr)) {
            self.found.insert(addr.clone(), *peer);
        }
        let Some(round) = &mut self.round else { return };
        round.dialing.remove(addr);
        round.reached = round.reached.saturating_add(reached.len());

        // Causes are shown only while no peer is connected, so by then those that were reached have dropped out.
        let causes = failed.iter().cloned().map(Cause::Dial).chain(reached.iter().copied().map(Cause::Dropped));
        for cause in causes {
            round.problem.add(cause);
        }
        self.advance(now);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.commands.pop_front()
    }

    fn poll_event(&mut self) -> Option<Event> {
        if mem::replace(&mut self.has_reported_alone, self.is_alone) != self.is_alone {
            return Some(if self.is_alone { Event::Alone(self.problem.clone()) } else { Event::Joined });
        }
        let (index, name) = self.round.as_mut()?.lookups.poll()?;
        Some(Event::Lookup { id: LookupId { round: self.rounds, index }, name })
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let stage = self.round.as_ref().and_then(|round| round.deadline);
        self.lost.values().map(|(at, _)| *at).chain(stage).chain(self.round_due()).chain(self.report_at).min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.is_alone |= self.report_at.take_if(|at| *at <= now).is_some();
        // Before the redials, because the node does not list peers that it is dialing.
        if self.round_due().is_some_and(|due| due <= now) {
            self.begin_round(now);
        }

        let soon = self.after_backoff(now, 0);
        self.lost.retain(|peer, (at, left)| {
            if *at <= now {
                *at = soon;
                *left = left.saturating_sub(1);
                self.commands.push_back(Wish::Connect(*peer));
            }
            *left > 0
        });
        self.advance(now);
    }
}

impl Exchange for Bootstrap {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, _: Bytes) -> Result<Reply, Violation> {
        Ok(Reply::Never)
    }
}
