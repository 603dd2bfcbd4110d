//! A failing seed, with the smallest plan that reproduces it and a description.

use std::{fmt, time::Duration};

use crate::{
    plan::Plan,
    play::{Outcome, plan_of, play},
    quiet::quietly,
    scenario::{Failed, Scenario},
    search::Search,
};

/// Maximum number of runs to find a smaller plan. Some runs take seconds.
const MAX_PLAYS: u32 = 300;
/// The same for a run that does not end by itself, since each failing one takes all the steps that it can.
const MAX_ENDLESS_PLAYS: u32 = 20;

/// Common reasons why an application is not deterministic.
const USUAL_CAUSES: &str = "\
what usually causes it:
  real files, which one run leaves to the next; use septa::fs or a Disk
  addresses, process IDs, and randomness that is read from the CPU or from /dev/urandom
and, unless it is a `Test` or an `Isolated` scenario on Linux:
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
    /// Reduces the plan of a failed outcome: fewer, shorter and earlier faults, and a simpler link.
    ///
    /// If more than three faults are left, it also tries those of the next seeds.
    ///
    /// The search ends after 300 runs, or 20 if the run took too many steps. The plan is replayed before the search,
    /// and the smallest one after it. If a replay differs, the failure is [`Failed::NotDeterministic`].
    pub fn shrink(scenario: &dyn Scenario, outcome: Outcome) -> Self {
        Self::shrink_while(&|| true, scenario, outcome)
    }

    /// Works like [`shrink`](Self::shrink), but ends after `max_plays` runs. Replays are not counted.
    pub fn shrink_within(max_plays: u32, scenario: &dyn Scenario, outcome: Outcome) -> Self {
        Self::search(max_plays, &|| true, scenario, outcome)
    }

    /// Works like [`shrink`](Self::shrink), but begins no run of the search once `has_time` returns false.
    pub(crate) fn shrink_while(has_time: &dyn Fn() -> bool, scenario: &dyn Scenario, outcome: Outcome) -> Self {
        let is_endless = outcome.result.as_ref().is_err_and(Failed::is_endless);
        Self::search(if is_endless { MAX_ENDLESS_PLAYS } else { MAX_PLAYS }, has_time, scenario, outcome)
    }

    fn search(max_plays: u32, has_time: &dyn Fn() -> bool, scenario: &dyn Scenario, outcome: Outcome) -> Self {
        let found = outcome.plan.clone();
        let Some(cause) = outcome.result.as_ref().err().map(Failed::cause) else {
            return Self { found, smallest: outcome, plays: 0, is_minimal: false };
        };
        if let Some(differs) = Self::of_replay(scenario, &outcome) {
            return differs;
        }

        let draw = |seed| plan_of(scenario, seed, found.nodes);
        let fails = |plan: &Plan| {
            let outcome = quietly(|| play(scenario, plan));
            outcome.result.as_ref().is_err_and(|failed| failed.cause() == cause).then_some(outcome)
        };
        let mut search = Search::new(&draw, &fails, outcome, max_plays).only_while(has_time);
        search.run();
        let is_minimal = search.is_minimal();
        let Search { smallest, plays, .. } = search;

        let differs = if plays > 0 { replay(scenario, &smallest) } else { None };
        match differs {
            Some(differs) => Self { found, smallest: differs, plays, is_minimal: false },
            None => Self { found, smallest, plays, is_minimal },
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
        let all = failure.found.faults.len();
        let left = plan.faults.len();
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
        let text = plan.with_names(names) + &plan.footnotes();
        text.lines().try_for_each(|line| writeln!(f, "  {line}"))
    }
}
