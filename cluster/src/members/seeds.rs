//! The addresses at which an instance looks for its cluster, for ever.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{
    Instant, Multiaddr,
    connection::{
        CloseReason, DenyReason,
        codes::connection::{RATE_LIMITED, RESOURCE_LIMIT},
    },
    machine::Wish,
    multiaddr::Protocol,
    node::{DialFailure, Dialed, FailedAttempt, Scope},
};

use super::roster::Roster;
use crate::problem::Problem;

/// An IP that leads to a linked member is asked this many times less often. Instances on one host share a rate limit.
const KNOWN_IP_SLOWDOWN: u32 = 10;
/// Dials in a row that must lead only to this instance before that counts, because a load balancer may have other
/// members too. A random choice between two hides the other once in 1,024 times. Fits a node's burst of 16 handshakes.
const SELF_DIALS: u32 = 10;

#[derive(Debug)]
struct Seed {
    addr: Multiaddr,
    asked: Option<Instant>,
    /// The latest outcome, without this instance's own address.
    outcome: Option<Dialed>,
    /// Whether it has ever led to this instance.
    is_own: bool,
    /// Whether this instance announces it. Behind a port mapping, it often cannot dial that address.
    is_announced: bool,
    /// Number of dials that have led only to this instance since one has reached another.
    self_dials: u32,
    /// Whether the outcome is older than [`Seeds::ask_again`].
    is_stale: bool,
    /// Whether it is a name that has led to a single node, and not to this instance. A load balancer looks like that.
    may_hide_others: bool,
}

impl Seed {
    fn new(addr: &Multiaddr) -> Self {
        // A member can restart with a new identity, and it proves the key anyway. Other addresses need their peer id.
        let is_direct =
            addr.protocols().any(|part| matches!(part, Protocol::Tcp(_) | Protocol::QuicV1)) && !addr.is_circuit();
        let addr = addr.without_peer().filter(|_| is_direct).unwrap_or_else(|| addr.clone());
        Self {
            addr,
            asked: None,
            outcome: None,
            is_own: false,
            is_announced: false,
            self_dials: 0,
            is_stale: false,
            may_hide_others: false,
        }
    }

    /// Takes the outcome of a dial. Returns false if it proves too little, so that the dial must be repeated.
    fn accept(&mut self, mut outcome: Dialed) -> bool {
        let is_self_dial = |attempt: &FailedAttempt| attempt.why == DialFailure::Denied(DenyReason::SelfDial);
        let is_own = outcome.failed.iter().any(is_self_dial);
        self.is_own |= is_own;
        outcome.failed.retain(|attempt| !is_self_dial(attempt));

        if !outcome.reached.is_empty() {
            self.self_dials = 0;
        } else if is_own && outcome.failed.is_empty() {
            self.self_dials = self.self_dials.saturating_add(1);
            if self.self_dials < SELF_DIALS {
                return false;
            }
        }

        self.may_hide_others = self.addr.socket().is_none() && !is_own && outcome.reached.len() == 1;
        if self.is_announced {
            outcome.failed.retain(is_answer);
        }
        self.outcome = Some(outcome);
        self.is_stale = false;
        true
    }

    fn dial(&self) -> Wish {
        Wish::Dial { addr: self.addr.clone(), scope: Scope::Machine }
    }

    /// Whether nothing runs there, or only members without a link. An instance that starts there must be found soon.
    fn is_vacant(&self, roster: &Roster) -> bool {
        let is_gone = |id| roster.get(id).is_some_and(|entry| !roster.is_present(entry));
        !self.is_own && self.outcome.as_ref().is_some_and(|outcome| outcome.reached.iter().all(is_gone))
    }

    fn is_exhausted(&self, roster: &Roster) -> bool {
        let is_linked = |id| roster.get(id).is_some_and(|entry| roster.is_present(entry));
        self.outcome.as_ref().is_some_and(|outcome| outcome.failed.is_empty() && outcome.reached.iter().all(is_linked))
    }
}

/// Whether the attempt has failed after the handshake with another node.
fn is_answer(attempt: &FailedAttempt) -> bool {
    attempt.why == DialFailure::SharedIdentity || is_turned_away(attempt)
}

/// Whether the peer has denied this node, or had no room for it.
pub(super) fn is_turned_away(attempt: &FailedAttempt) -> bool {
    use CloseReason::{DeniedByRemote, Remote};
    matches!(attempt.why, DialFailure::Closed(DeniedByRemote | Remote { code: RESOURCE_LIMIT | RATE_LIMITED }))
}

#[derive(Debug)]
pub(super) struct Seeds(Vec<Seed>);

impl Seeds {
    pub(super) fn new(addrs: &[Multiaddr]) -> Self {
        Self(addrs.iter().map(Seed::new).collect())
    }

    /// Dials the vacant seeds, and those that were last asked `interval` ago.
    pub(super) fn ask(&mut self, now: Instant, interval: Duration, roster: &Roster, commands: &mut impl Extend<Wish>) {
        for seed in &mut self.0 {
            let is_known = seed.addr.socket().is_some() && seed.is_exhausted(roster);
            let interval = interval.saturating_mul(if is_known { KNOWN_IP_SLOWDOWN } else { 1 });
            let is_due = |asked: Instant| asked.saturating_add(interval) <= now || seed.is_vacant(roster);
            if seed.asked.is_none_or(is_due) {
                seed.asked = Some(now);
                commands.extend([seed.dial()]);
            }
        }
    }

    pub(super) fn add_own_addr(&mut self, addr: &Multiaddr) {
        let own = Seed::new(addr).addr;
        for seed in self.0.iter_mut().filter(|seed| seed.addr == own) {
            seed.is_own = true;
            seed.is_announced = true;
        }
    }

    /// Makes all seeds due.
    pub(super) fn ask_again(&mut self) {
        for seed in &mut self.0 {
            seed.asked = None;
            seed.is_stale = true;
        }
    }

    /// Whether every seed has an outcome since [`ask_again`](Self::ask_again), and all that it reached have greeted.
    pub(super) fn have_answered(&self, roster: &Roster) -> bool {
        let has_greeted = |id| roster.get(id).is_some_and(|entry| entry.link.is_some() || entry.record.has_left);
        self.0.iter().all(|seed| !seed.is_stale) && self.outcomes().flat_map(|it| &it.reached).all(has_greeted)
    }

    /// Whether this instance can be the first of its cluster: it has no seeds, or is one and no other denies it.
    pub(super) fn allow_first_start(&self) -> bool {
        self.0.is_empty() || (self.0.iter().any(|seed| seed.is_own) && !self.failures().any(is_answer))
    }

    pub(super) fn handle_dialed(&mut self, outcome: &Dialed, commands: &mut impl Extend<Wish>) {
        for seed in self.0.iter_mut().filter(|seed| seed.addr == outcome.addr) {
            if !seed.accept(outcome.clone()) {
                commands.extend([seed.dial()]);
            }
        }
    }

    /// Whether every address has led to this instance or a linked member, so that waiting would find no others.
    pub(super) fn are_exhausted(&self, roster: &Roster) -> bool {
        self.0.iter().all(|seed| seed.is_exhausted(roster)) && !self.may_hide_others()
    }

    /// Whether newcomers may have been passed to each other, and not to the cluster.
    pub(super) fn may_hide_others(&self) -> bool {
        self.0.iter().any(|seed| seed.may_hide_others) && !self.0.iter().any(|seed| seed.self_dials >= SELF_DIALS)
    }

    pub(super) fn twin(&self) -> Option<Problem> {
        let twin = self.failures().find(|attempt| attempt.why == DialFailure::SharedIdentity)?;
        Some(Problem::SeedSharesIdentity { addr: twin.addr.clone() })
    }

    pub(super) fn stranger(&self, roster: &Roster) -> Option<Problem> {
        let outcome = self.outcomes().find(|outcome| outcome.reached.iter().any(|id| roster.get(id).is_none()))?;
        Some(Problem::NotAdmitted { addr: outcome.addr.clone() })
    }

    pub(super) fn failure(&self, runs_alone: bool) -> Option<Problem> {
        let FailedAttempt { addr, why: cause } = self.failures().min_by_key(|it| !is_answer(it))?.clone();
        Some(if runs_alone {
            Problem::SeedsUnreachable { addr, cause }
        } else {
            Problem::NoSeedAnswers { addr, cause }
        })
    }

    fn outcomes(&self) -> impl Iterator<Item = &Dialed> {
        self.0.iter().filter_map(|seed| seed.outcome.as_ref())
    }

    fn failures(&self) -> impl Iterator<Item = &FailedAttempt> {
        self.outcomes().flat_map(|outcome| &outcome.failed)
    }
}
