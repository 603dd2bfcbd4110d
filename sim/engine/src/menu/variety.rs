//! Makes seeds differ more, and adds the faults that rare bugs need.
//!
//! Each part has its own generator, so that it leaves the rest of a seed's plan as it is.

use std::{collections::BTreeSet, num::NonZeroU32, time::Duration};

use super::{MAX_AIM, MAX_STRUCK, Menu, ROUND, rng::PlanRng};
use crate::plan::{Fault, FaultKind, Hosts, Plan, Timed};

/// One kind can hide the bugs of another: clocks that were ever wrong no longer tie, and a crash clears a bad state.
const FAMILIES: [&[FaultKind]; 3] = [
    &[FaultKind::Partition, FaultKind::Stall],
    &[FaultKind::Crash, FaultKind::Reboot, FaultKind::TornStore, FaultKind::Kill, FaultKind::Terminate],
    &[FaultKind::ClockDrift, FaultKind::CalendarJump, FaultKind::ClockPause],
];
/// The periods of hosts in lockstep, in milliseconds.
const LOCKSTEP_PERIODS: [u64; 4] = [500, 1_000, 2_000, 4_000];
/// Maximum number of faults in a plan that wait for a point, for each host.
const MAX_AIMED_PER_HOST: u64 = 10;
/// A fail point that fires for the whole plan must let the application do some work.
const MAX_LASTING_PERCENT: u64 = 50;
/// The time in which a minority is lost, if the menu has no length.
const SHORTEST_PLAN: Duration = Duration::from_secs(1);

impl Menu {
    /// Works like [`draw_among`](Self::draw_among), from a variant of the menu that the seed chooses.
    pub(crate) fn draw_varied(&self, seed: u64, nodes: u32) -> Plan {
        let mut rng = PlanRng::for_part(seed, "variant");
        let mut variant = self.clone();
        if rng.one_in(3)
            && let Some(family) = rng.choose(&FAMILIES)
            && self.faults.iter().any(|kind| !family.contains(kind))
        {
            variant.faults.retain(|kind| !family.contains(kind));
        }

        // Short faults leave the connections up, so that the application is at work when the next one strikes.
        let pace = 1 + rng.below(4) as u32;
        // A shorter round has up to half as many strikes, or the plan would take long to shrink.
        variant.most -= variant.most / 4 * (pace / 2);

        let mut plan = variant.draw_paced(seed, Some(nodes), pace);
        if rng.one_in(2) {
            self.add_lockstep(&mut plan, &mut rng);
        }
        plan
    }

    fn add_lockstep(&self, plan: &mut Plan, rng: &mut PlanRng) {
        if plan.is_calm() || self.hosts.is_empty() || !self.faults.contains(&FaultKind::Pause) {
            return;
        }
        let Some(every) = rng.choose(&LOCKSTEP_PERIODS).copied().map(Duration::from_millis) else { return };
        let length = (self.length / 4).min(ROUND).max(Duration::from_nanos(1));
        // At the start, no fault has yet made the clocks differ.
        let at = if rng.one_in(4) { rng.duration_below(self.length - length) } else { Duration::ZERO };
        for hosts in Hosts::covering(&self.hosts.iter().copied().collect()) {
            plan.insert(Timed { at, length, fault: Fault::Lockstep { hosts, every } });
        }
    }

    /// Lets some fail points fire for the whole plan, since a short fault misses a point that is seldom called.
    pub(crate) fn add_lasting_fail_points(&self, plan: &mut Plan) {
        if plan.is_calm() || !self.faults.contains(&FaultKind::FailPoint) {
            return;
        }
        let mut rng = PlanRng::for_part(plan.seed, "fail points");
        for _ in 0..rng.below(4) {
            let fault = Fault::FailPoint { points: rng.points(), percent: rng.amount(MAX_LASTING_PERCENT) as u8 };
            plan.insert(Timed { at: Duration::ZERO, length: self.length, fault });
        }
    }

    /// Adds faults that wait until a `sometimes!` holds on their host.
    pub(crate) fn aim_at_points(&self, plan: &mut Plan, nodes: u32) {
        let mut rng = PlanRng::for_part(plan.seed, "points");
        if plan.is_calm() || rng.one_in(4) {
            return;
        }

        let longest = self.length.min(ROUND) / 4;
        for _ in 0..=rng.below(MAX_AIMED_PER_HOST * self.hosts.len().min(MAX_STRUCK) as u64) {
            let Some(&host) = rng.choose(&self.hosts) else { return };
            let Some(&kind) = rng.choose(&self.aimable_kinds(host, nodes)) else { continue };
            // Some points are reached only once.
            let at = if rng.one_in(8) { Duration::ZERO } else { rng.duration_below(self.length - longest) };
            let is_restart = kind.ends_process() && rng.one_in(2);
            let length = if is_restart { rng.short_length(longest) } else { rng.length(longest) };
            let after = if rng.one_in(2) { 0 } else { rng.size(MAX_AIM / 2) as u16 };
            plan.insert(Timed { at, length, fault: Fault::Aimed { host, kind, after, points: Some(rng.points()) } });
        }
    }

    fn aimable_kinds(&self, host: NonZeroU32, nodes: u32) -> Vec<FaultKind> {
        let pairs = self.pairs.iter().filter(|(one, other)| *one == host || *other == host);
        let linked = BTreeSet::from_iter(pairs.flat_map(|(one, other)| [one.get(), other.get()]));

        let mut kinds = Vec::new();
        if self.faults.contains(&FaultKind::Partition) && linked.into_iter().eq(1..=nodes) {
            kinds.push(FaultKind::Partition);
        }
        if self.faults.contains(&FaultKind::Pause) {
            kinds.push(FaultKind::Pause);
        }
        if self.can_crash(host) {
            kinds.push(FaultKind::Crash);
        }
        kinds.extend([FaultKind::Kill, FaultKind::Terminate].into_iter().filter(|kind| self.faults.contains(kind)));
        kinds
    }

    /// Adds faults that outlast the plan, for the largest minority of `voters`.
    pub(crate) fn lose_minority(&self, plan: &mut Plan, voters: &[u32]) {
        let mut rng = PlanRng::for_part(plan.seed, "minority");
        let voters = BTreeSet::from_iter(voters.iter().copied().filter_map(NonZeroU32::new));
        let mut majority = Vec::from_iter(&voters);

        while majority.len() > voters.len() / 2 + 1 {
            if plan.heal.is_zero() {
                plan.heal = SHORTEST_PLAN;
            }
            let host = *majority.swap_remove(rng.below(majority.len() as u64) as usize);
            let kind = if self.can_crash(host) && rng.one_in(2) { FaultKind::Crash } else { FaultKind::Partition };
            let at = plan.heal / 4 * 3 + rng.duration_below(plan.heal / 4);
            plan.insert(Timed { at, length: Duration::ZERO, fault: Fault::Unhealed { host, kind } });
        }
    }

    fn can_crash(&self, host: NonZeroU32) -> bool {
        self.hosts.contains(&host)
            && self.faults.iter().any(|kind| matches!(kind, FaultKind::Crash | FaultKind::Reboot))
    }
}
