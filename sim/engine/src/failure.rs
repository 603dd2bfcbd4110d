//! A failing seed, with the smallest plan that reproduces it and a description.

use std::{fmt, time::Duration};

use crate::{
    LinkOptions, Order, minimize,
    plan::Plan,
    play::{Outcome, plan_of, play},
    quiet::quietly,
    scenario::{Failed, Scenario},
};

/// Maximum number of runs to find a smaller plan. Some runs take seconds.
const MAX_PLAYS: u32 = 300;
/// A plan with more faults is worth a search for other faults that fail in the same way.
const SHORT_ENOUGH: usize = 3;
/// Number of seeds whose faults that search tries.
const OTHER_SEEDS: u64 = 20;

/// Common reasons why an application is not deterministic.
const USUAL_CAUSES: &str = "\
what usually causes it:
  tokio::select! and futures::select!, which pick a ready branch at random; use `biased;` or select_biased!
  the order of std's HashMap and HashSet, which is new for each map; use BTreeMap and BTreeSet
  the system's time (Instant::now, SystemTime::now); use Runtime::now and Runtime::unix_time
  the system's randomness (rand, getrandom, RandomState); use Runtime::seed
  timers and tasks of a real runtime; use Runtime::sleep, Runtime::timeout and Runtime::spawn
  threads, and anything that outlives a run, such as a static";

/// A failing plan, and the smallest plan found that fails for the same reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// The original plan.
    pub found: Plan,
    /// The outcome of the smallest plan.
    pub smallest: Outcome,
    /// Number of runs needed to find it.
    pub plays: u32,
    /// No fault can be removed from the smallest plan. False if the search ended before that was certain.
    pub is_minimal: bool,
}

impl Failure {
    /// Reduces the plan of a failed outcome: first to fewer faults, then to a better link and task order.
    /// If more than three faults are left, it also tries those of the next seeds.
    ///
    /// The search ends after 300 runs. The plan is replayed before the search, and the smallest one after it. If a
    /// replay differs, the failure is [`Failed::NotDeterministic`].
    pub fn shrink(scenario: &dyn Scenario, outcome: Outcome) -> Self {
        Self::shrink_within(MAX_PLAYS, scenario, outcome)
    }

    /// Works like [`shrink`](Self::shrink), but ends after `max_plays` runs. Replays are not counted.
    pub fn shrink_within(max_plays: u32, scenario: &dyn Scenario, outcome: Outcome) -> Self {
        let found = outcome.plan.clone();
        let Some(cause) = outcome.result.as_ref().err().map(Failed::cause) else {
            return Self { found, smallest: outcome, plays: 0, is_minimal: false };
        };
        if let Some(differs) = Self::of_replay(scenario, &outcome) {
            return differs;
        }
        let mut search = Search { scenario, cause, smallest: outcome, plays: 0, max_plays, gave_up: false };
        search.faults();
        if search.knobs() {
            // With another link, some of the remaining faults may be irrelevant.
            search.faults();
        }
        search.other_faults();
        let Search { smallest, plays, gave_up, .. } = search;
        match (plays > 0).then(|| replay(scenario, &smallest)).flatten() {
            Some(differs) => Self { found, smallest: differs, plays, is_minimal: false },
            None => Self { found, smallest, plays, is_minimal: !gave_up },
        }
    }

    /// Plays a run again. Returns a failure if it is not the same.
    pub(crate) fn of_replay(scenario: &dyn Scenario, outcome: &Outcome) -> Option<Self> {
        let smallest = replay(scenario, outcome)?;
        Some(Self { found: outcome.plan.clone(), smallest, plays: 0, is_minimal: false })
    }

    /// Returns the message of the failure.
    pub fn why(&self) -> String {
        self.smallest.result.as_ref().err().map_or_else(String::new, ToString::to_string)
    }
}

/// Replays the plan of a run. `None` if the run is the same; otherwise an outcome that reports the difference.
fn replay(scenario: &dyn Scenario, outcome: &Outcome) -> Option<Outcome> {
    let again = quietly(|| play(scenario, &outcome.plan));
    let run = |outcome: &Outcome| {
        (outcome.hash, outcome.stats, outcome.took, outcome.result.clone().map_err(|failed| failed.cause()))
    };
    if run(&again) == run(outcome) {
        return None;
    }
    let end = |outcome: &Outcome| {
        let why = outcome.result.as_ref().err().map_or_else(|| "success".to_owned(), ToString::to_string);
        // Two runs can differ although they end alike.
        format!("{why}, after {} steps, trace {}", outcome.stats.steps, &outcome.hash.to_string()[..8])
    };
    let failed = Failed::NotDeterministic { first: end(outcome), again: end(&again) };
    Some(Outcome { result: Err(failed), ..outcome.clone() })
}

struct Search<'s> {
    scenario: &'s dyn Scenario,
    cause: String,
    smallest: Outcome,
    plays: u32,
    max_plays: u32,
    gave_up: bool,
}

impl Search<'_> {
    fn faults(&mut self) {
        // Faults that were to begin after the run had ended cannot be its cause.
        let (mut plan, took) = (self.smallest.plan.clone(), self.smallest.took);
        plan.faults.retain(|timed| timed.at <= took);
        if plan != self.smallest.plan {
            self.fails(plan);
        }
        let plan = self.smallest.plan.clone();
        let _ = minimize(&plan.faults, |faults| self.fails(Plan { faults: faults.to_vec(), ..plan.clone() }));
    }

    /// If a long chain of faults is left, shrinks those of the next seeds too, and keeps the shortest for the same reason.
    fn other_faults(&mut self) {
        let plan = self.smallest.plan.clone();
        for seed in (1..=OTHER_SEEDS).map(|step| plan.seed.wrapping_add(step)) {
            if self.smallest.plan.faults.len() <= SHORT_ENOUGH || self.gave_up {
                return;
            }
            let (best, other) = (self.smallest.clone(), plan_of(self.scenario, seed, plan.nodes));
            if other.heal == plan.heal && self.fails(Plan { faults: other.faults, ..plan.clone() }) {
                self.faults();
            }
            // The best plan so far is minimal, even if the plays have run out here.
            if std::mem::take(&mut self.gave_up) || self.smallest.plan.faults.len() >= best.plan.faults.len() {
                self.smallest = best;
            }
        }
    }

    /// Resets link and order to their defaults, one by one. True if any could be reset.
    fn knobs(&mut self) -> bool {
        let mut has_turned = false;
        let usual = LinkOptions::default();
        let knobs: [fn(&mut Plan, LinkOptions); 7] = [
            |plan, usual| plan.link = usual,
            |plan, usual| plan.link.capacity = usual.capacity,
            |plan, usual| (plan.link.latency, plan.link.jitter) = (usual.latency, usual.jitter),
            |plan, usual| plan.link.bandwidth = usual.bandwidth,
            |plan, usual| plan.link.read_cut = usual.read_cut,
            |plan, usual| plan.link.write_cut = usual.write_cut,
            |plan, _| plan.order = Order::Fifo,
        ];
        for turn in knobs {
            let mut plan = self.smallest.plan.clone();
            turn(&mut plan, usual);
            if plan != self.smallest.plan {
                has_turned |= self.fails(plan);
            }
        }
        has_turned
    }

    /// Whether the plan fails for the same reason; if so, it becomes the smallest.
    fn fails(&mut self, plan: Plan) -> bool {
        if self.plays >= self.max_plays {
            self.gave_up = true;
            return false;
        }
        self.plays += 1;
        let outcome = quietly(|| play(self.scenario, &plan));
        let fails = outcome.result.as_ref().is_err_and(|failed| failed.cause() == self.cause);
        if fails {
            self.smallest = outcome;
        }
        fails
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        WithNames { failure: self, names: &[] }.fmt(f)
    }
}

/// Displays a failure with the [names](Scenario::host_names) of its hosts.
pub(crate) struct WithNames<'f> {
    pub(crate) failure: &'f Failure,
    pub(crate) names: &'f [&'f str],
}

impl fmt::Display for WithNames<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { failure, names } = self;
        let Outcome { plan, hash, stats, took, .. } = &failure.smallest;
        let scenario = plan.scenario.as_deref().unwrap_or("a scenario");
        writeln!(f, "{scenario} fails with seed {}: {}", plan.seed, failure.why())?;
        let took = Duration::from_millis(u64::try_from(took.as_millis()).unwrap_or(u64::MAX));
        writeln!(f, "  it ended after step {} at {took:?}; trace {hash}", stats.steps)?;
        let (all, left) = (failure.found.faults.len(), plan.faults.len());
        if let Err(Failed::NotDeterministic { .. }) = failure.smallest.result {
            writeln!(f, "{USUAL_CAUSES}\nthe plan that was played twice, with {left} of {all} faults:")?;
        } else if failure.is_minimal {
            writeln!(f, "the smallest failing plan, with {left} of {all} faults:")?;
        } else {
            let plays = failure.plays;
            writeln!(
                f,
                "a failing plan, with {left} of {all} faults, not proven smallest: gave up after {plays} plays:"
            )?;
        }
        plan.with_names(names).lines().try_for_each(|line| writeln!(f, "  {line}"))
    }
}
