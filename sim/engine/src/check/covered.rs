//! What the seeds of a check have tested, and what they have not.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    time::Duration,
};

use super::points;
use crate::{
    Menu, Outcome, Summary,
    history::UNREAD,
    host::OVERDUE,
    plan::{Fault, FaultKind},
    site::SiteKind,
};

/// No shorter partition ends a connection with the default settings.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// The partitions that the runs have played.
pub(super) struct Covered {
    menu: Menu,
    /// The hosts with which each host forms a pair of the menu.
    neighbours: BTreeMap<u32, BTreeSet<u32>>,
    longest_partition: Duration,
    isolations: u64,
    longest_isolation: Duration,
    /// The lowest seed in which a process was [`OVERDUE`].
    overdue_seed: Option<u64>,
}

impl Covered {
    pub(super) fn new(menu: Menu) -> Self {
        let mut neighbours = BTreeMap::<u32, BTreeSet<u32>>::new();
        for (from, to) in menu.pairs.iter().flat_map(|(one, other)| [(one, other), (other, one)]) {
            neighbours.entry(from.get()).or_default().insert(to.get());
        }
        Self {
            menu,
            neighbours,
            longest_partition: Duration::ZERO,
            isolations: 0,
            longest_isolation: Duration::ZERO,
            overdue_seed: None,
        }
    }

    pub(super) fn add(&mut self, Outcome { plan, fired, seen, .. }: &Outcome) {
        if seen.contains_key(OVERDUE) {
            self.overdue_seed = Some(self.overdue_seed.map_or(plan.seed, |seed| seed.min(plan.seed)));
        }

        // Without any effect, the plan may not have been played at all.
        let is_played = fired.contains_key(&FaultKind::Partition);
        // The plan does not say when an aimed fault began, or whether it did.
        let counts = |fault: Fault| is_played && fault.kind() == FaultKind::Partition && fault == fault.unaimed();
        for timed in plan.faults.iter().filter(|timed| counts(timed.fault)) {
            let length = timed.length.min(plan.heal.saturating_sub(timed.at));
            self.longest_partition = self.longest_partition.max(length);
            if self.isolates(&timed.fault) {
                self.isolations += 1;
                self.longest_isolation = self.longest_isolation.max(length);
            }
        }
    }

    fn isolates(&self, fault: &Fault) -> bool {
        let is_cut = |host, other| fault.cuts(host, other) && fault.cuts(other, host);
        self.neighbours.iter().any(|(host, others)| others.iter().all(|other| is_cut(*host, *other)))
    }

    /// Describes the runs in a few lines, with a warning for each thing that the menu asks for in vain.
    pub(super) fn describe(&self, summary: &Summary, nodes: u32) -> String {
        let fired = |kind| summary.faults.get(&kind).map_or(0, |(_, fired)| *fired);
        let mut text = format!(
            "  longest partition: {:.1}s; isolations: {} (longest {:.1}s); connections lost: {} of {}; crashes: {}\n",
            self.longest_partition.as_secs_f64(),
            self.isolations,
            self.longest_isolation.as_secs_f64(),
            summary.stats.lost_connections,
            summary.stats.connections,
            fired(FaultKind::Crash) + fired(FaultKind::TornStore) + fired(FaultKind::Kill),
        );
        let mut warn = |warning: &str| _ = writeln!(text, "  warning: {warning}");
        let hosts = summary.stats.hosts / summary.runs.max(1);
        if hosts > nodes.into() && !self.menu.faults.is_empty() {
            warn(&format!("the scenario creates {hosts} hosts, but `nodes` is {nodes}, so faults spare the others"));
        }
        let counted = |kind: FaultKind| if kind == FaultKind::Reboot { FaultKind::Crash } else { kind };
        let requested = BTreeSet::from_iter(self.menu.faults.iter().copied());
        let without_effect = requested.iter().filter(|kind| fired(counted(**kind)) == 0);
        let (idle, undrawn): (Vec<_>, Vec<_>) =
            without_effect.partition(|kind| summary.faults.contains_key(&counted(**kind)));
        let names = |kinds: &[&FaultKind]| Vec::from_iter(kinds.iter().map(ToString::to_string)).join(", ");
        if !idle.is_empty() && idle.len() + undrawn.len() == requested.len() {
            warn(&format!("no fault mattered ({}); do the hosts work during `chaos()`?", names(&idle)));
        } else if !idle.is_empty() {
            warn(&format!("these faults never mattered: {}", names(&idle)));
        }
        if !undrawn.is_empty() {
            let advice = match &self.menu {
                Menu { length, .. } if length.is_zero() => "the menu's `length` is 0",
                Menu { pairs, hosts, .. } if pairs.is_empty() && hosts.is_empty() => {
                    "the menu has no `pairs` or `hosts`"
                }
                Menu { pairs, .. } if pairs.is_empty() => {
                    "play more seeds, or give the menu `pairs` for network faults"
                }
                Menu { hosts, .. } if hosts.is_empty() => {
                    "play more seeds, or give the menu `hosts` for faults of a host"
                }
                _ => "play more seeds",
            };
            warn(&format!("no seed had these faults: {}; {advice}", names(&undrawn)));
        }
        let has_lost = summary.stats.lost_connections > 0 && self.longest_partition > KEEP_ALIVE_TIMEOUT;
        // A client that isolates a host chooses the length itself.
        if !requested.is_empty() && fired(FaultKind::Partition) > 0 && summary.stats.connections > 0 && !has_lost {
            warn("no partition outlasted a connection, which takes 20 to 35 s by default; let faults last longer");
        }
        if let Some(runs) = summary.coverage.get(UNREAD) {
            warn(&format!("in {runs} of {} runs, {UNREAD}, so a loss or a dead service can pass", summary.runs));
        }
        if let Some(seed) = self.overdue_seed {
            warn(&format!("in seed {seed}, {OVERDUE}; unless a fault held it up, its shutdown hangs"));
        }
        if let Some(missed) = points::missed(SiteKind::Sometimes, summary) {
            warn(&missed);
        }
        if requested.contains(&FaultKind::FailPoint)
            && let Some(missed) = points::missed(SiteKind::FailPoint, summary)
        {
            warn(&missed);
        }
        text
    }
}
