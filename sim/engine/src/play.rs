//! Runs one plan of a scenario.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use septa_core::{Instant, multiaddr::Transport};
use serde::{Deserialize, Serialize};

use crate::{
    Broken, Failed, Run, Scenario, Simulation, Stalled, Stats, TraceHash,
    explain::explain,
    export::Exported,
    invariant::NO_PANICS,
    panics,
    plan::{FaultKind, Plan, fault_with_names},
    quiet::quietly,
    report::{Report, escape},
    sandbox::{Explanation, Job, Output, Played},
    scenario::transport_of,
    site::SiteKind,
    survey::Survey,
};

/// Maximum number of characters that an export shows of the reason of a failure.
const MAX_WHY: usize = 1_000;

/// The outcome of one run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
    #[serde(deserialize_with = "crate::encoding::counts")]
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
    let hosts = nodes.unwrap_or_else(|| scenario.nodes());
    let menu = scenario.menu(hosts);
    let is_quic = transport_of(scenario, seed) == Transport::Quic;
    let menu = if is_quic { menu.over_quic() } else { menu };

    let mut plan =
        if scenario.varies_menu() { menu.draw_varied(seed, hosts) } else { menu.draw_among(seed, Some(hosts)) };
    if SiteKind::Sometimes.is_used() {
        menu.aim_at_points(&mut plan, hosts);
    }
    menu.aim_at_calls(&mut plan, &scenario.processes());
    menu.follow_errors(&mut plan);
    menu.add_lasting_fail_points(&mut plan);
    menu.lose_minority(&mut plan, &scenario.voters(hosts));

    if is_quic {
        // Jitter reorders datagrams, which QUIC takes for loss. Only a fault may do that, since the run must recover.
        plan.link.latency += std::mem::take(&mut plan.link.jitter);
    }
    plan.scenario = Some(scenario.name().to_owned());
    plan.nodes = nodes;
    plan
}

/// Runs a plan once. Its simulation is dropped afterwards.
pub fn play(scenario: &dyn Scenario, plan: &Plan) -> Outcome {
    without_export(scenario, plan, &Job::Play).outcome
}

/// Works like [`play`], and returns a report of the run. `command` is the one that replays it.
///
/// It takes more time and memory (see [`Simulation::record`]), but has the same outcome.
pub fn play_recorded(scenario: &dyn Scenario, plan: &Plan, command: &str) -> (Outcome, Report) {
    let played = without_export(scenario, plan, &Job::Record { command: command.to_owned() });
    (played.outcome, played.report.expect("the job asks for it"))
}

/// Works like [`play`], and groups the calls on files.
pub(crate) fn play_surveyed(scenario: &dyn Scenario, plan: &Plan) -> (Outcome, Survey) {
    let played = without_export(scenario, plan, &Job::Survey);
    (played.outcome, played.survey.expect("the job asks for it"))
}

/// Works like [`play`], and describes the run for people. `command` is the one that replays it.
pub fn play_explained(scenario: &dyn Scenario, plan: &Plan, command: &str) -> (Outcome, Explanation) {
    let explain_until = |last_step, adds_logger| {
        without_export(scenario, plan, &Job::Explain { command: command.to_owned(), last_step, adds_logger })
    };
    let mut last_step = u64::MAX;
    let mut played = explain_until(last_step, false);
    // A history is checked at the end of a run, when the transcript has long dropped the events before its violation.
    if let Err(Failed::Stalled(Stalled::Broken(broken))) = &played.outcome.result
        && broken.step < played.outcome.stats.steps
    {
        last_step = broken.step;
        played = explain_until(last_step, false);
    }

    // The crate `log` takes one logger for good, so ours would make the program's own setup fail. It is added only
    // once the program is known to have none. It can still change the run, since arguments of `log!` are now evaluated.
    if played.lacks_logger {
        let logged = quietly(|| explain_until(last_step, true));
        if logged.outcome == played.outcome {
            played = logged;
        }
    }
    (played.outcome, played.explanation.expect("the job asks for it"))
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
    out: impl io::Write + Send + 'static,
) -> io::Result<(Outcome, Exported)> {
    let played = dispatch(scenario, plan, &Job::Export, Box::new(out))?;
    Ok((played.outcome, played.exported.expect("the job asks for it")))
}

fn without_export(scenario: &dyn Scenario, plan: &Plan, job: &Job) -> Played {
    dispatch(scenario, plan, job, Box::new(io::sink())).expect("only an export can fail")
}

fn dispatch(scenario: &dyn Scenario, plan: &Plan, job: &Job, out: Output) -> io::Result<Played> {
    match scenario.sandbox() {
        Some(sandbox) => sandbox.play(scenario, plan, job, out),
        None => perform(Simulation::of_plan(plan), scenario, plan, job, out),
    }
}

/// Does a job on this thread, in a new simulation [of the plan](Simulation::of_plan).
///
/// # Errors
/// The export could not be written.
pub fn perform(
    simulation: Simulation,
    scenario: &dyn Scenario,
    plan: &Plan,
    job: &Job,
    mut out: Output,
) -> io::Result<Played> {
    match job {
        Job::Play => {}
        Job::Survey => simulation.call_faults().start_survey(),
        Job::Record { .. } => simulation.record(),
        Job::Explain { last_step, .. } => {
            simulation.record();
            simulation.transcribe(*last_step);
        }
        Job::Export => {
            write_header(&mut out, scenario, plan)?;
            simulation.export(out);
        }
    }

    let _current = simulation.enter();
    // All jobs share this call, because some hashers take their seed from the depth of the stack.
    let (mut outcome, simulation) = play_in(simulation, scenario, plan);
    let recording = simulation.recording();
    let transcript = simulation.take_transcript();
    let export = simulation.take_export();
    let survey = simulation.call_faults().take_survey();
    tear_down(simulation, &mut outcome);

    let mut played = Played { outcome, report: None, explanation: None, exported: None, survey, lacks_logger: false };
    let report = |command| complete(recording.expect("it was started above"), scenario, &played.outcome, command);
    match job {
        Job::Play | Job::Survey => {}
        Job::Record { command } => played.report = Some(report(command)),
        Job::Explain { command, .. } => {
            let verdict = played.outcome.result.as_ref().err().map(Failed::verdict);
            let mut report = report(command);
            report.plan += &played.outcome.plan.footnotes();
            played.explanation = Some(explain(report, transcript, verdict.unwrap_or_default()));
        }
        Job::Export => {
            let (exported, mut out) = export?.expect("it was started above");
            write_footer(&mut out, &played.outcome)?;
            played.exported = Some(exported);
        }
    }
    Ok(played)
}

/// Adds to a recording what its simulation does not know.
fn complete(mut recording: Report, scenario: &dyn Scenario, outcome: &Outcome, command: &str) -> Report {
    let names = scenario.host_names();
    for bar in &mut recording.faults {
        bar.text = fault_with_names(&bar.text, &names);
    }
    Report {
        scenario: scenario.name().to_owned(),
        seed: outcome.plan.seed,
        plan: outcome.plan.with_legend(&names),
        command: command.to_owned(),
        failure: outcome.result.as_ref().err().map(|failed| failed.seen(&outcome.stats, recording.end)),
        ..recording
    }
}

fn write_header(out: &mut Output, scenario: &dyn Scenario, plan: &Plan) -> io::Result<()> {
    writeln!(out, "# {}, seed {}", scenario.name(), plan.seed)?;
    for line in plan.to_string().lines() {
        writeln!(out, "# plan: {line}")?;
    }
    Ok(())
}

fn write_footer(out: &mut Output, outcome: &Outcome) -> io::Result<()> {
    match &outcome.result {
        Ok(()) => writeln!(out, "# passed")?,
        Err(failed) => writeln!(out, "# FAILED: {}", escape::line(&failed.to_string(), MAX_WHY))?,
    }
    writeln!(out, "# hash: {}", outcome.hash)?;
    out.flush()
}

fn play_in(simulation: Simulation, scenario: &dyn Scenario, plan: &Plan) -> (Outcome, Simulation) {
    let numbered = plan.with_numbers(&scenario.host_names());
    let plan = numbered.as_ref().unwrap_or(plan);
    let nodes = plan.nodes.unwrap_or_else(|| scenario.nodes());
    let mut run = Run::new(simulation, plan, nodes, scenario.coverage());
    run.transport = transport_of(scenario, plan.seed);
    run.simulation.forbid_panics();
    for timed in plan.faults.iter().filter(|timed| timed.fault.counts_from_start()) {
        run.simulation.call_faults().arm(timed);
    }
    // A plain scenario is promised all its steps, even at one instant.
    if scenario.sandbox().is_some() {
        run.simulation.stop_at_standstill();
    }
    let result = catch_unwind(AssertUnwindSafe(|| match &numbered {
        Ok(_) => scenario.play(&run).and_then(|()| run.confirm()),
        Err(why) => Err(Failed::Unmet { wish: "the plan fits the scenario".to_owned(), why: why.clone() }),
    }));
    let result = result.unwrap_or_else(|payload| {
        let message = run.simulation.log_panic(&panics::describe(&*payload));
        Err(Failed::Panicked(message))
    });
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
    let step = simulation.stats().steps;
    let at = simulation.now();
    let no_panics = |why: String| (NO_PANICS.to_owned(), panics::without_location(&why).to_owned());
    let dropped = catch_unwind(AssertUnwindSafe(|| {
        let panics = simulation.end();
        let broken = simulation.take_broken();
        drop(simulation);
        let panic = panics.into_iter().next();
        broken.or_else(|| panic.map(|(task, message)| no_panics(format!("{task}: {message}"))))
    }));
    let broken = dropped.unwrap_or_else(|payload| Some(no_panics(panics::describe(&*payload))));
    if let (Some((invariant, why)), Ok(())) = (broken, &outcome.result) {
        outcome.result = Err(Broken { invariant, why, step, at }.into());
    }
}
