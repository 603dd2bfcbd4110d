//! Runs many seeds of scenarios in parallel.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroUsize,
    ops::Range,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use crate::{
    Stats,
    plan::FaultKind,
    play::{Outcome, plan_of, play},
    scenario::Scenario,
};

/// Number of runs from which a fault without effect or a missed situation counts as a failure.
///
/// With fewer runs, either may be chance.
pub const RUNS_THAT_PROVE: u64 = 20;
/// Maximum number of seeds that are searched for plans with one kind of fault.
const MAX_SEARCHED_SEEDS: u64 = 10_000;

/// A range of seeds, and how to run them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Campaign {
    /// The seeds to run, over all shards. Required.
    pub seeds: Range<u64>,
    /// `(i, n)` runs every `n`-th seed, from the one at index `i`. Splits a campaign among machines. Default: `(0, 1)`.
    pub shard: (u64, u64),
    /// The number of hosts, instead of the scenario's own. Default: none.
    pub nodes: Option<u32>,
    /// The number of simultaneous runs, each on a single thread. Default: one per core.
    pub threads: NonZeroUsize,
    /// Continues after a seed has failed. Default: false.
    pub keep_going: bool,
}

/// The totals of a campaign.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Summary {
    /// The number of runs.
    pub runs: u64,
    /// The sum of their counters.
    pub stats: Stats,
    /// The sum of their durations, in virtual time.
    pub took: Duration,
    /// For each kind of fault: the number of plans that contained it, and how often it had an effect.
    pub faults: BTreeMap<FaultKind, (u64, u64)>,
    /// How often the runs met each [situation](Scenario::coverage).
    pub coverage: BTreeMap<&'static str, u64>,
    /// Seeds that failed, in order.
    pub failed: BTreeSet<u64>,
}

impl Summary {
    /// Adds the outcome of one run.
    pub fn add(&mut self, outcome: &Outcome) {
        self.runs += 1;
        self.stats += outcome.stats;
        self.took += outcome.took;
        for kind in outcome.declared() {
            self.faults.entry(kind).or_default().0 += 1;
        }
        for (kind, fired) in &outcome.fired {
            self.faults.entry(*kind).or_default().1 += fired;
        }
        for (situation, seen) in &outcome.seen {
            *self.coverage.entry(situation).or_default() += seen;
        }
        if outcome.result.is_err() {
            self.failed.insert(outcome.plan.seed);
        }
    }

    /// Returns the kinds of faults that were planned but never had an effect, and so tested nothing.
    ///
    /// Empty with fewer than [`RUNS_THAT_PROVE`] runs. A kind that few plans had can be listed by chance, which
    /// [`Campaign::confirm_never_fired`] rules out.
    pub fn never_fired(&self) -> Vec<FaultKind> {
        if self.runs < RUNS_THAT_PROVE {
            return Vec::new();
        }
        // Uneven links come with every menu of random links, and so are no claim of the scenario.
        let idle = self.faults.iter().filter(|(_, (_, fired))| *fired == 0).map(|(kind, _)| *kind);
        idle.filter(|kind| *kind != FaultKind::UnevenLinks).collect()
    }

    /// Returns the [expected situations](Scenario::coverage) that never occurred.
    ///
    /// Empty with fewer than [`RUNS_THAT_PROVE`] runs.
    pub fn never_seen(&self) -> Vec<&'static str> {
        if self.runs < RUNS_THAT_PROVE {
            return Vec::new();
        }
        self.coverage.iter().filter(|(_, seen)| **seen == 0).map(|(situation, _)| *situation).collect()
    }
}

/// The result of [`Campaign::run_all`].
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The totals of all runs of all scenarios.
    pub summary: Summary,
    /// The failed run with the lowest seed. If several scenarios fail with that seed, the first of them.
    pub first_failure: Option<Outcome>,
    /// The position of that run in the order of starting.
    failed_turn: u64,
}

impl Findings {
    fn add(&mut self, turn: u64, outcome: Outcome) {
        self.summary.add(&outcome);
        if outcome.result.is_err() && (self.first_failure.is_none() || turn < self.failed_turn) {
            (self.first_failure, self.failed_turn) = (Some(outcome), turn);
        }
    }
}

impl Campaign {
    /// Creates a campaign with one thread per core.
    pub fn new(seeds: Range<u64>) -> Self {
        let threads = thread::available_parallelism().unwrap_or(NonZeroUsize::MIN);
        Self { seeds, shard: (0, 1), nodes: None, threads, keep_going: false }
    }

    /// Returns the number of seeds in this shard.
    pub fn len(&self) -> u64 {
        let (index, of) = self.shard;
        (self.seeds.end.saturating_sub(self.seeds.start).saturating_sub(index)).div_ceil(of.max(1))
    }

    /// Returns true if this shard has no seeds.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Runs all seeds of a scenario.
    ///
    /// After each run, `on_outcome` receives its outcome and the real time that it took, in no particular order. No
    /// further run starts once it returns false, or once a seed fails without [`keep_going`](Self::keep_going).
    pub fn run(&self, scenario: &dyn Scenario, on_outcome: impl FnMut(&Outcome, Duration) -> bool + Send) -> Summary {
        self.run_all(&[scenario], on_outcome).summary
    }

    /// Runs the first seed of each scenario, then the second of each, and so on, and keeps the first failure.
    ///
    /// It calls `on_outcome` and stops as [`run`](Self::run) does.
    #[allow(clippy::disallowed_methods, reason = "nothing in a run sees the real clock that measures it")]
    pub fn run_all(
        &self,
        scenarios: &[&dyn Scenario],
        on_outcome: impl FnMut(&Outcome, Duration) -> bool + Send,
    ) -> Findings {
        let (first, stride) = (self.seeds.start.saturating_add(self.shard.0), self.shard.1.max(1));
        let per_seed = scenarios.len() as u64;
        let runs = self.len().saturating_mul(per_seed);
        let (next, is_stopped) = (AtomicU64::new(0), AtomicBool::new(false));
        let shared = Mutex::new((Findings::default(), on_outcome));
        let work = || {
            while !is_stopped.load(Ordering::Relaxed) {
                let turn = next.fetch_add(1, Ordering::Relaxed);
                if turn >= runs {
                    return;
                }
                let (seed, scenario) = (first + turn / per_seed * stride, scenarios[(turn % per_seed) as usize]);
                let began = Instant::now();
                let outcome = play(scenario, &plan_of(scenario, seed, self.nodes));
                let real = began.elapsed();
                let (findings, on_outcome) = &mut *shared.lock().unwrap_or_else(PoisonError::into_inner);
                if !on_outcome(&outcome, real) || (outcome.result.is_err() && !self.keep_going) {
                    is_stopped.store(true, Ordering::Relaxed);
                }
                findings.add(turn, outcome);
            }
        };
        let threads = u64::try_from(self.threads.get()).unwrap_or(u64::MAX).min(runs);
        thread::scope(|scope| {
            for _ in 1..threads {
                // If the system refuses a thread, the campaign only takes longer.
                if thread::Builder::new().spawn_scoped(scope, work).is_err() {
                    break;
                }
            }
            work();
        });
        shared.into_inner().unwrap_or_else(PoisonError::into_inner).0
    }

    /// Returns the kinds in [`Summary::never_fired`] that have no effect in [`RUNS_THAT_PROVE`] plans.
    ///
    /// A plan has only some kinds of faults, so a short campaign may have tried a kind just once. This plays later seeds
    /// that have the kind, until it fires or enough plans had it. Whether those runs pass is ignored.
    ///
    /// No run starts after `deadline`. A kind that needs more runs by then is not returned.
    #[allow(clippy::disallowed_methods, reason = "nothing in a run sees the real clock that limits the search")]
    pub fn confirm_never_fired(
        &self,
        scenario: &dyn Scenario,
        summary: &Summary,
        deadline: Option<Instant>,
    ) -> Vec<FaultKind> {
        let mut confirmed = Vec::new();
        'kinds: for kind in summary.never_fired() {
            let (planned, _) = summary.faults[&kind];
            let plans = (0..MAX_SEARCHED_SEEDS)
                .map(|offset| plan_of(scenario, self.seeds.end.wrapping_add(offset), self.nodes))
                .filter(|plan| plan.faults.iter().any(|timed| timed.fault.kind() == kind));

            for plan in plans.take(RUNS_THAT_PROVE.saturating_sub(planned) as usize) {
                let is_late = deadline.is_some_and(|deadline| deadline <= Instant::now());
                if is_late || play(scenario, &plan).fired.get(&kind).is_some_and(|count| *count > 0) {
                    continue 'kinds;
                }
            }
            confirmed.push(kind);
        }
        confirmed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Failed, Menu, Run};

    /// Has this name, and fails from this seed on.
    struct FailsFrom(&'static str, u64);

    impl Scenario for FailsFrom {
        fn name(&self) -> &str {
            self.0
        }

        fn nodes(&self) -> u32 {
            0
        }

        fn menu(&self, _: u32) -> Menu {
            Menu::calm()
        }

        fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
            if run.plan.seed < self.1 { Ok(()) } else { Err(Failed::Panicked(String::new())) }
        }
    }

    fn label(outcome: &Outcome) -> String {
        format!("{}{}", outcome.plan.scenario.as_deref().unwrap(), outcome.plan.seed)
    }

    #[test]
    fn scenarios_take_turns_until_one_fails() {
        let campaign = Campaign { shard: (1, 3), threads: NonZeroUsize::MIN, ..Campaign::new(10..30) };
        let mut order = Vec::new();
        let findings = campaign.run_all(&[&FailsFrom("a", 15), &FailsFrom("b", 15)], |outcome, _| {
            order.push(label(outcome));
            true
        });
        assert_eq!(order, ["a11", "b11", "a14", "b14", "a17"]);
        assert_eq!((findings.summary.runs, &*label(&findings.first_failure.unwrap())), (5, "a17"));
        assert_eq!(campaign.run_all(&[], |_, _| true).summary.runs, 0);
    }

    #[test]
    fn the_first_failure_does_not_depend_on_which_run_ends_first() {
        let (scenario, mut findings) = (FailsFrom("a", 1), Findings::default());
        for turn in [2, 1, 3, 0] {
            findings.add(turn, play(&scenario, &plan_of(&scenario, turn, None)));
        }
        assert_eq!(label(&findings.first_failure.unwrap()), "a1");
    }
}
