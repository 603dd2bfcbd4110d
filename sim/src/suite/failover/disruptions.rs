//! Derives from a plan when the client's traffic with a peer can pause.

use std::{collections::BTreeSet, time::Duration};

use septa_core::Instant;

use super::role::Role;
use crate::plan::{Fault, PathFault, Plan, Timed};

/// A dialer and the public host that it dials.
type Leg = (Role, Role);

/// The start and the end of each disruption. The death of a path has no length if another path works.
pub(super) struct Disruptions(Vec<(Instant, Instant)>);

impl Disruptions {
    pub(super) fn new(plan: &Plan, start: Instant, callee: Role) -> Self {
        let legs: &[Leg] = match callee {
            Role::Hidden => &[(Role::Client, Role::Relay), (Role::Hidden, Role::Relay)],
            _ => &[(Role::Client, callee)],
        };
        let is_on_route = |host| legs.iter().any(|(dialer, listener)| [dialer.host(), listener.host()].contains(&host));
        let is_harmless = |fault| matches!(fault, Fault::Path { how: PathFault::ExtraIp | PathFault::SlowLink(_), .. });

        let mut changes = BTreeSet::from([Duration::ZERO]);
        for timed in &plan.faults {
            if !is_harmless(timed.fault) && timed.fault.hosts().any(is_on_route) {
                changes.extend([timed.at, end_of(plan, timed)]);
            }
        }

        let works = |at: Duration| legs.iter().all(|leg| can_dial(plan, *leg, at));
        let disruption = |at: &Duration| {
            let repaired = changes.range(at..).copied().find(|later| works(*later)).unwrap_or(*at);
            // While no address works, the backoff grows with the length of the outage.
            let backoff = (repaired - *at).saturating_mul(2);
            (start.saturating_add(*at), start.saturating_add(repaired).saturating_add(backoff))
        };
        Self(changes.iter().map(disruption).collect())
    }

    /// Returns the latest end of the disruptions that have begun. It can be in the future.
    pub(super) fn last(&self, now: Instant) -> Instant {
        self.0.iter().filter(|(start, _)| *start <= now).map(|(_, end)| *end).max().unwrap_or(now)
    }
}

fn end_of(plan: &Plan, timed: &Timed) -> Duration {
    timed.at.saturating_add(timed.length).min(plan.heal)
}

fn can_dial(plan: &Plan, (dialer, listener): Leg, at: Duration) -> bool {
    let has = |role: Role, how| {
        let fault = Fault::Path { host: role.host(), how };
        plan.faults.iter().any(|timed| timed.fault == fault && (timed.at..end_of(plan, timed)).contains(&at))
    };
    let is_open = |block| !has(dialer, block) && !has(listener, block);
    let has_udp = is_open(PathFault::BlockUdp) && is_open(PathFault::BlockUdpFrom);
    !has(listener, PathFault::NewIp) && (is_open(PathFault::BlockTcp) || has_udp)
}
