//! The addresses at which an instance looks for its cluster, for ever.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{
    Instant, Multiaddr,
    connection::DenyReason,
    machine::Wish,
    node::{DialFailure, Dialed, FailedAttempt, Scope},
};

use super::roster::Roster;
use crate::problem::Problem;

/// An IP that leads to a linked member is asked this many times less often. Instances on one host share a rate limit.
const KNOWN_IP_SLOWDOWN: u32 = 10;

#[derive(Debug)]
struct Seed {
    addr: Multiaddr,
    asked: Option<Instant>,
    /// The latest outcome, without this instance's own address.
    outcome: Option<Dialed>,
}

impl Seed {
    fn is_exhausted(&self, roster: &Roster) -> bool {
        let is_linked = |id| roster.get(id).is_some_and(|entry| entry.link.is_some());
        self.outcome.as_ref().is_some_and(|outcome| outcome.failed.is_empty() && outcome.reached.iter().all(is_linked))
    }
}

#[derive(Debug)]
pub(super) struct Seeds(Vec<Seed>);

impl Seeds {
    pub(super) fn new(addrs: &[Multiaddr]) -> Self {
        Self(addrs.iter().map(|addr| Seed { addr: addr.clone(), asked: None, outcome: None }).collect())
    }

    /// Dials the seeds that were last asked `interval` ago.
    pub(super) fn ask(&mut self, now: Instant, interval: Duration, roster: &Roster, commands: &mut impl Extend<Wish>) {
        for seed in &mut self.0 {
            let is_known = seed.addr.socket_addr().is_some() && seed.is_exhausted(roster);
            let interval = interval.saturating_mul(if is_known { KNOWN_IP_SLOWDOWN } else { 1 });
            if seed.asked.is_none_or(|asked| asked.saturating_add(interval) <= now && !mutant!("seeds-asked-once")) {
                seed.asked = Some(now);
                commands.extend([Wish::Dial { addr: seed.addr.clone(), scope: Scope::Machine }]);
            }
        }
    }

    pub(super) fn handle_dialed(&mut self, outcome: &Dialed) {
        for seed in self.0.iter_mut().filter(|seed| seed.addr == outcome.addr) {
            let failed = &mut seed.outcome.insert(outcome.clone()).failed;
            failed.retain(|attempt| attempt.why != DialFailure::Denied(DenyReason::SelfDial));
        }
    }

    /// Whether every address has led to this instance or a linked member, so that waiting would find no others.
    pub(super) fn are_exhausted(&self, roster: &Roster) -> bool {
        self.0.iter().all(|seed| seed.is_exhausted(roster))
    }

    pub(super) fn twin(&self) -> Option<Problem> {
        let twin = self.failures().find(|attempt| attempt.why == DialFailure::SharedIdentity)?;
        Some(Problem::SeedSharesIdentity { addr: twin.addr.clone() })
    }

    pub(super) fn stranger(&self, roster: &Roster) -> Option<Problem> {
        let outcome = self.outcomes().find(|outcome| outcome.reached.iter().any(|id| roster.get(id).is_none()))?;
        Some(Problem::NotAdmitted { addr: outcome.addr.clone() })
    }

    pub(super) fn failure(&self) -> Option<Problem> {
        let FailedAttempt { addr, why } = self.failures().next()?.clone();
        Some(Problem::SeedsUnreachable { addr, cause: why })
    }

    fn outcomes(&self) -> impl Iterator<Item = &Dialed> {
        self.0.iter().filter_map(|seed| seed.outcome.as_ref())
    }

    fn failures(&self) -> impl Iterator<Item = &FailedAttempt> {
        self.outcomes().flat_map(|outcome| &outcome.failed)
    }
}
