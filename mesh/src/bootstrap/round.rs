//! One pass over the sources of peers.

use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use septa_core::{Instant, Multiaddr, PeerId, machine::Wish, node::Scope};

use super::{
    Bootstrap, Problem,
    dnsaddr::{LOOKUP_TIMEOUT, Lookups, name_of},
};
use crate::sample::shuffled;

/// Maximum number of addresses dialed at once, and of peers from the book in one round. Leaves dial slots for others.
pub const MAX_DIALS: usize = 8;
/// Number of peers in the book that rounds choose from. Bounds the work for an enormous book.
const BOOK_CANDIDATES: usize = 256;
/// Time until the next source is used although dials are still running. Stops dead addresses from delaying live ones.
const STAGGER: Duration = Duration::from_secs(1);
/// Time from a failed round to its report. A peer that was reached can take this long to arrive, as can one from mDNS.
const GRACE: Duration = Duration::from_secs(3);

/// The source that a round has last begun to use.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
enum Stage {
    #[default]
    Book,
    Static,
    Dnsaddr,
}

#[derive(Default, Debug)]
pub(super) struct Round {
    stage: Stage,
    /// When the stage ends at the latest.
    pub(super) deadline: Option<Instant>,
    /// The peers from the book that are being dialed; `None` until the node has listed them.
    pub(super) peers: Option<BTreeSet<PeerId>>,
    pub(super) queue: VecDeque<(Multiaddr, Scope)>,
    pub(super) dialing: BTreeSet<Multiaddr>,
    pub(super) lookups: Lookups,
    /// Number of peers that were reached at addresses.
    pub(super) reached: usize,
    pub(super) problem: Problem,
}

impl Round {
    fn is_idle(&self) -> bool {
        self.peers.as_ref().is_some_and(BTreeSet::is_empty) && self.dialing.is_empty() && self.lookups.is_done()
    }
}

impl Bootstrap {
    pub(super) fn begin_round(&mut self, now: Instant) {
        self.round = Some(Round { deadline: Some(now.saturating_add(STAGGER)), ..Round::default() });
        self.commands.push_back(Wish::KnownPeers(BOOK_CANDIDATES));
    }

    /// Does everything that the round can do now.
    pub(super) fn advance(&mut self, now: Instant) {
        let Some(mut round) = self.round.take() else { return };
        // The user's addresses may lead to another part of the network than the book or mDNS, so they get one try.
        while self.needs_peers() || (self.rounds == 0 && round.reached < self.config.min_peers) {
            self.start_dials(&mut round);
            if round.deadline.take_if(|deadline| *deadline <= now).is_none() && !round.is_idle() {
                self.round = Some(round);
                return;
            }

            match round.stage {
                Stage::Book => {
                    let plain = self.addrs.iter().filter(|addr| name_of(addr).is_none());
                    round.queue.extend(plain.map(|addr| (addr.clone(), Scope::Machine)));
                    round.stage = Stage::Static;
                    round.deadline = Some(now.saturating_add(STAGGER));
                }
                Stage::Static => {
                    for (name, addr) in self.addrs.iter().filter_map(|addr| Some((name_of(addr)?, addr))) {
                        round.lookups.add(name, addr.peer_id(), 1);
                    }
                    round.stage = Stage::Dnsaddr;
                    round.deadline = Some(now.saturating_add(LOOKUP_TIMEOUT));
                }
                Stage::Dnsaddr if round.is_idle() => break,
                Stage::Dnsaddr => {
                    for cause in round.lookups.expire() {
                        round.problem.add(cause);
                    }
                }
            }
        }
        self.end_round(now, round.problem);
    }

    /// Chooses the peers of the book to dial: half of them the best, the others at random, so that all get a turn.
    pub(super) fn choose(&mut self, known: &[PeerId]) -> BTreeSet<PeerId> {
        let mut absent = known.iter().copied().filter(|peer| !self.neighbours.contains(peer));
        let best: Vec<PeerId> = absent.by_ref().take(MAX_DIALS / 2).collect();
        best.into_iter().chain(shuffled(absent.collect(), &mut self.rng)).take(MAX_DIALS).collect()
    }

    fn start_dials(&mut self, round: &mut Round) {
        while round.dialing.len() < MAX_DIALS
            && let Some((addr, scope)) = round.queue.pop_front()
        {
            let peer = addr.peer_id().or_else(|| self.found.get(&addr).copied());
            if peer.is_some_and(|peer| self.neighbours.contains(&peer)) {
                round.reached = round.reached.saturating_add(1);
            } else if round.dialing.insert(addr.clone()) {
                self.commands.push_back(Wish::Dial { addr, scope });
            }
        }
    }

    fn end_round(&mut self, now: Instant, problem: Problem) {
        self.next_round = self.after_backoff(now, self.retries);
        self.rounds = self.rounds.saturating_add(1);
        self.retries = self.retries.saturating_add(1);
        self.problem = problem;
        self.add_last_failure();
        if self.neighbours.is_empty() && !self.is_alone {
            self.report_at.get_or_insert(now.saturating_add(GRACE));
        }
    }
}
