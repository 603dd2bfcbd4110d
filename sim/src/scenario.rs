//! Scenarios that are run with many seeds, and how a single run works.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    io::{self, Write},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::OnceLock,
    time::Duration,
};

use septa_core::Instant;

use crate::{
    Broken, Coverage, Menu, Panicked, Simulation, Stalled, Stats, TraceHash,
    export::Exported,
    invariant::gist,
    plan::{FaultKind, Plan},
    report::{self, Report, escape},
    simulation::NO_PANICS,
};

/// Maximum number of characters that an export shows of the reason of a failure.
const MAX_WHY: usize = 1_000;

/// A simulated situation that must recover from all faults on its [`Menu`].
pub trait Scenario: Sync {
    /// A short name, such as `partition-heal`.
    fn name(&self) -> &str;

    /// The default number of hosts.
    fn nodes(&self) -> u32;

    /// The maximum number of hosts. Default: six times the default number, and at least 1000.
    ///
    /// State for each pair of hosts takes memory, and there are 65,535 addresses, some of which a scenario may need for
    /// hosts of its own. Programs that let people choose the number must check this limit.
    fn max_nodes(&self) -> u32 {
        self.nodes().saturating_mul(6).max(1000)
    }

    /// The faults that can occur with this number of hosts.
    fn menu(&self, nodes: u32) -> Menu;

    /// The situations that its runs are expected to [meet](Coverage::note). Default: none.
    ///
    /// Each must occur at least once in many seeds: otherwise the scenario tests less than it seems to.
    fn coverage(&self) -> &'static [&'static str] {
        #[allow(deprecated)]
        self.sights()
    }

    /// The former name of [`coverage`](Self::coverage), which calls it by default.
    #[deprecated(note = "renamed to `coverage`")]
    fn sights(&self) -> &'static [&'static str] {
        &[]
    }

    /// Runs once: creates the hosts, lets [faults](Run::chaos) occur, and checks that everything recovers.
    ///
    /// # Errors
    /// Something did not recover, or an invariant was broken.
    fn play(&self, run: &Run<'_>) -> Result<(), Failed>;
}

/// One run of a [`Scenario`].
#[derive(Debug)]
pub struct Run<'p> {
    /// The simulation, still without hosts.
    pub simulation: Simulation,
    /// The faults of the run.
    pub plan: &'p Plan,
    /// The number of hosts to create.
    pub nodes: u32,
    /// Records the situations that the run has met.
    pub coverage: Coverage,
    /// The former name of [`coverage`](Self::coverage), with the same counts.
    #[deprecated(note = "renamed to `coverage`")]
    pub sights: Coverage,
    /// How often the faults of the plan had an effect before it healed.
    fired: OnceLock<BTreeMap<FaultKind, u64>>,
}

/// Why a run failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Failed {
    /// The simulation did not reach the requested point.
    #[error(transparent)]
    Stalled(#[from] Stalled),
    /// Something that must recover did not do so in time.
    #[error("not met: {wish}: {why}")]
    Unmet {
        /// The expected state.
        wish: String,
        /// The actual state.
        why: String,
    },
    /// The scenario itself panicked.
    #[error("the scenario panicked: {0}")]
    Panicked(String),
    /// The plan contains a fault for a host that the scenario does not have.
    #[error(transparent)]
    Unplayable(#[from] crate::Unplayable),
    /// The same plan, run twice, gave different runs, so the application is not deterministic. No smaller plan can be
    /// trusted to fail.
    #[error("the application is not deterministic: the same plan first ended with '{first}', then with '{again}'")]
    NotDeterministic {
        /// How the first run ended.
        first: String,
        /// How the second run ended.
        again: String,
    },
}

impl From<Broken> for Failed {
    fn from(broken: Broken) -> Self {
        Self::Stalled(broken.into())
    }
}

impl Failed {
    /// The reason without its details. A smaller plan must fail for the same reason.
    ///
    /// For a panic, it contains the first words without digits, which usually identify the bug.
    pub fn cause(&self) -> String {
        match self {
            Self::Stalled(Stalled::Broken(Broken { invariant, why, .. })) if invariant == NO_PANICS => {
                format!("{NO_PANICS}: {}", gist(why))
            }
            Self::Panicked(message) => format!("panic: {}", gist(message)),
            _ => self.invariant(),
        }
    }

    /// The broken expectation, for a report, which shows the details separately.
    fn invariant(&self) -> String {
        match self {
            Self::Stalled(Stalled::Broken(broken)) => broken.invariant.clone(),
            Self::Stalled(Stalled::Deadlock { .. }) => "deadlock".to_owned(),
            Self::Stalled(Stalled::Endless { .. }) => "endless".to_owned(),
            Self::Unmet { wish, .. } => wish.clone(),
            Self::Panicked(_) => "panic".to_owned(),
            Self::Unplayable(_) => "unplayable".to_owned(),
            Self::NotDeterministic { .. } => "not deterministic".to_owned(),
        }
    }

    /// Describes the failure for the report of a run. If it has no time of its own, the end of the run is used.
    fn seen(&self, stats: &Stats, end: Instant) -> report::Failure {
        let invariant = self.invariant();
        match self {
            Self::Stalled(Stalled::Broken(Broken { why, step, at, .. })) => {
                report::Failure { at: *at, step: *step, host: None, invariant, message: why.clone() }
            }
            Self::Unmet { why, .. } => {
                report::Failure { at: end, step: stats.steps, host: None, invariant, message: why.clone() }
            }
            _ => report::Failure { at: end, step: stats.steps, host: None, invariant, message: self.to_string() },
        }
    }
}

impl<'p> Run<'p> {
    /// Creates a run in a simulation where nothing has happened yet.
    pub(crate) fn new(simulation: Simulation, plan: &'p Plan, nodes: u32, coverage: &[&'static str]) -> Self {
        let coverage = Coverage::of(coverage);
        #[allow(deprecated)]
        Self { simulation, plan, nodes, sights: coverage.clone(), coverage, fired: OnceLock::new() }
    }

    /// Checks safety: lets the faults of the plan occur until it heals.
    ///
    /// Invariants are checked all the time; recovery is checked later.
    ///
    /// # Errors
    /// An invariant was broken, or the simulation is stalled.
    pub fn chaos(&self) -> Result<(), Failed> {
        self.simulation.play(&self.plan.faults)?;
        self.simulation.run_for(self.plan.heal)?;
        self.simulation.heal();
        // Later faults of the scenario itself do not count for the plan.
        let _ = self.fired.set(self.simulation.faults_fired());
        Ok(())
    }

    /// Checks liveness: waits until `holds` succeeds, at most for `within`.
    ///
    /// `holds` is called every 100 ms and returns what is missing.
    ///
    /// # Errors
    /// It did not succeed in time, or an invariant was broken.
    pub fn eventually(
        &self,
        name: &str,
        within: Duration,
        mut holds: impl FnMut() -> Result<(), String>,
    ) -> Result<(), Failed> {
        let mut why = String::new();
        let is_met = self.simulation.run_until(within, Duration::from_millis(100), || match holds() {
            Ok(()) => true,
            Err(missing) => {
                why = missing;
                false
            }
        })?;
        if is_met { Ok(()) } else { Err(Failed::Unmet { wish: name.to_owned(), why }) }
    }

    /// The former name of [`eventually`](Self::eventually).
    pub fn comes(&self, name: &str, within: Duration, holds: impl FnMut() -> Result<(), String>) -> Result<(), Failed> {
        self.eventually(name, within, holds)
    }
}

/// The outcome of one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// The plan.
    pub plan: Plan,
    /// The hash of everything that happened.
    pub hash: TraceHash,
    /// The counters of the run.
    pub stats: Stats,
    /// The duration in virtual time.
    pub took: Duration,
    /// How often faults of each kind had an effect before the plan healed.
    pub fired: BTreeMap<FaultKind, u64>,
    /// How often the run met each [expected situation](Scenario::coverage), and what else it recorded.
    pub seen: BTreeMap<&'static str, u64>,
    /// Whether the run succeeded.
    pub result: Result<(), Failed>,
}

impl Outcome {
    /// The kinds of faults in the plan.
    pub fn declared(&self) -> BTreeSet<FaultKind> {
        self.plan.faults.iter().map(|timed| timed.fault.kind()).collect()
    }
}

/// Returns the plan for a seed of a scenario, with `nodes` hosts or the default number.
pub fn plan_of(scenario: &dyn Scenario, seed: u64, nodes: Option<u32>) -> Plan {
    let mut plan = scenario.menu(nodes.unwrap_or_else(|| scenario.nodes())).draw(seed);
    plan.scenario = Some(scenario.name().to_owned());
    plan.nodes = nodes;
    plan
}

/// Runs a plan once. Its simulation is dropped afterwards.
pub fn play(scenario: &dyn Scenario, plan: &Plan) -> Outcome {
    let (mut outcome, simulation) = play_in(Simulation::of_plan(plan), scenario, plan);
    tear_down(simulation, &mut outcome);
    outcome
}

/// Works like [`play`], and returns a report of the run. `command` is the one that replays it.
///
/// It takes more time and memory (see [`Simulation::record`]), but has the same outcome.
pub fn play_recorded(scenario: &dyn Scenario, plan: &Plan, command: &str) -> (Outcome, Report) {
    let simulation = Simulation::of_plan(plan);
    simulation.record();
    let (mut outcome, simulation) = play_in(simulation, scenario, plan);
    let recording = simulation.recording().expect("recording was started above");
    tear_down(simulation, &mut outcome);
    let report = Report {
        scenario: scenario.name().to_owned(),
        seed: plan.seed,
        plan: plan.to_string(),
        command: command.to_owned(),
        failure: outcome.result.as_ref().err().map(|failed| failed.seen(&outcome.stats, recording.end)),
        ..recording
    };
    (outcome, report)
}

/// Works like [`play`], and writes down everything that happens; see [`Simulation::export`].
///
/// Lines that begin with `#` describe the plan and the result.
///
/// # Errors
/// The output could not be written.
pub fn play_exported(
    scenario: &dyn Scenario,
    plan: &Plan,
    mut out: impl io::Write + Send + 'static,
) -> io::Result<(Outcome, Exported)> {
    writeln!(out, "# {}, seed {}", scenario.name(), plan.seed)?;
    plan.to_string().lines().try_for_each(|line| writeln!(out, "# plan: {line}"))?;
    let simulation = Simulation::of_plan(plan);
    simulation.export(out);
    let (mut outcome, simulation) = play_in(simulation, scenario, plan);
    let ended = simulation.take_export();
    tear_down(simulation, &mut outcome);
    let (exported, mut out) = ended?.expect("the export was started above");
    match &outcome.result {
        Ok(()) => writeln!(out, "# passed")?,
        Err(failed) => writeln!(out, "# FAILED: {}", escape::line(&failed.to_string(), MAX_WHY))?,
    }
    writeln!(out, "# hash: {}", outcome.hash)?;
    out.flush()?;
    Ok((outcome, exported))
}

fn play_in(simulation: Simulation, scenario: &dyn Scenario, plan: &Plan) -> (Outcome, Simulation) {
    let nodes = plan.nodes.unwrap_or_else(|| scenario.nodes());
    let run = Run::new(simulation, plan, nodes, scenario.coverage());
    run.simulation.forbid_panics();
    let result = catch_unwind(AssertUnwindSafe(|| scenario.play(&run)));
    let result = result.unwrap_or_else(|payload| Err(Failed::Panicked(crate::executor::message(&*payload))));
    let Run { simulation, coverage, fired, .. } = run;
    let outcome = Outcome {
        plan: plan.clone(),
        hash: simulation.trace(),
        stats: simulation.stats(),
        took: simulation.now().saturating_duration_since(Instant::EPOCH),
        fired: fired.into_inner().unwrap_or_else(|| simulation.faults_fired()),
        seen: coverage.counts(),
        result,
    };
    (outcome, simulation)
}

/// Drops the simulation of a run. If that causes a panic or breaks an invariant, the run has failed, unless it had
/// failed before.
fn tear_down(simulation: Simulation, outcome: &mut Outcome) {
    let (step, at) = (simulation.stats().steps, simulation.now());
    let no_panics = |why| (NO_PANICS.to_owned(), why);
    let dropped = catch_unwind(AssertUnwindSafe(|| {
        let panics = simulation.end();
        let broken = simulation.take_broken();
        drop(simulation);
        let panic = panics.into_iter().next();
        broken.or_else(|| panic.map(|Panicked { task, message }| no_panics(format!("{task}: {message}"))))
    }));
    let broken = dropped.unwrap_or_else(|payload| Some(no_panics(crate::executor::message(&*payload))));
    if let (Some((invariant, why)), Ok(())) = (broken, &outcome.result) {
        outcome.result = Err(Broken { invariant, why, step, at }.into());
    }
}

impl fmt::Debug for dyn Scenario + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
