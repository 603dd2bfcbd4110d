//! `septa sim`: scenarios in the deterministic simulator.
#![allow(clippy::disallowed_methods, reason = "it tells how much real time a campaign takes, and ends it in time")]

mod json;
mod output_file;
mod progress;
mod shown;
mod summary;
#[cfg(test)]
mod tests;

use std::{
    fs, io,
    path::Path,
    time::{Duration, Instant},
};

use septa_driver::text_file;
use septa_sim::{
    Campaign, Failure as Found, Findings, Scenario, Summary,
    plan::{FaultKind, Plan},
    play, play_explained, suite,
};
use serde_json::json;

use self::{
    progress::Progress,
    shown::Shown,
    summary::{Row, Table},
};
use crate::{args::SimArgs, escape, failure::Failure, output::Output, shell, small_file};

/// `septa sim`.
pub(crate) fn run(args: &SimArgs, output: Output) -> Result<(), Failure> {
    if args.list {
        for scenario in suite::all() {
            let name = scenario.name();
            let nodes = scenario.nodes();
            output.print(format_args!("{name} ({nodes} nodes)"), json!({ "scenario": name, "nodes": nodes }));
        }
        return Ok(());
    }
    output_file::check(args)?;
    match &args.plan {
        Some(file) => replay(args, file, output),
        None => play_all(&chosen(&args.scenario)?, args, output),
    }
}

/// Refuses numbers of nodes that would take all memory or exceed the number of addresses.
fn check_nodes(scenario: &dyn Scenario, nodes: Option<u32>) -> Result<(), Failure> {
    let name = scenario.name();
    let most = scenario.max_nodes();
    match nodes {
        Some(nodes) if nodes > most => {
            Err(Failure::usage(format!("{name} supports at most {most} nodes, not {nodes}")))
        }
        _ => Ok(()),
    }
}

/// Runs all seeds of all scenarios, one scenario after the other.
fn play_all(scenarios: &[Box<dyn Scenario>], args: &SimArgs, output: Output) -> Result<(), Failure> {
    scenarios.iter().try_for_each(|scenario| check_nodes(&**scenario, args.nodes))?;
    if args.minutes.is_some_and(|limit| limit.is_zero()) {
        return Err(Failure::usage("--minutes must be more than 0"));
    }
    let deadline = args.minutes.and_then(|limit| Instant::now().checked_add(limit));
    let mut table = Table::default();
    let mut failed = Vec::new();
    let mut unplayed = Vec::new();
    // The first failed run, and the first run of all.
    let mut first_failure = None;
    let mut first_run = None;
    for (place, scenario) in scenarios.iter().enumerate() {
        let scenario = &**scenario;
        let now = Instant::now();
        if deadline.is_some_and(|deadline| deadline <= now) {
            unplayed.push(scenario.name());
            output.json_only(|| json::unplayed(scenario.name()));
            continue;
        }
        let share = deadline.map(|deadline| now + share(deadline - now, scenarios.len() - place));
        let Played { row, found, first, idle } = campaign(scenario, args, share, output);
        let unseen = row.summary.never_seen();
        if let Some(found) = found {
            failed.push(scenario.name());
            report_failure(scenario, &found, args, first_failure.is_none(), output)?;
            let command = replay_command(&found, args, first_failure.is_none());
            first_failure.get_or_insert(Shown { scenario, plan: found.smallest.plan, command });
        } else if !idle.is_empty() || !unseen.is_empty() {
            failed.push(scenario.name());
            tell_untested(scenario.name(), &idle, &unseen, output);
        }
        if let Some(plan) = first.filter(|_| first_run.is_none()) {
            let command = seed_command(&plan);
            first_run = Some(Shown { scenario, plan, command });
        }
        table.add(row);
    }
    output.note(&table);
    if !unplayed.is_empty() {
        output.note(format_args!("no time was left to play: {}", unplayed.join(", ")));
    }
    let hint = match &first_failure {
        Some(shown) => format!("replay the first failure with: {}", shown.command),
        None => "play more --seeds, so that every fault and situation occurs".to_owned(),
    };
    if let Some(shown) = first_failure.or(first_run) {
        shown.write_files(args)?;
    }
    if failed.is_empty() { Ok(()) } else { Err(Failure::new(format_args!("failed: {}", failed.join(", ")), hint)) }
}

/// Returns the part of the remaining time for each of `scenarios`.
fn share(left: Duration, scenarios: usize) -> Duration {
    left / u32::try_from(scenarios).unwrap_or(u32::MAX).max(1)
}

fn chosen(names: &[String]) -> Result<Vec<Box<dyn Scenario>>, Failure> {
    if names.is_empty() {
        return Ok(suite::all());
    }
    names.iter().map(|name| find(name)).collect()
}

fn find(name: &str) -> Result<Box<dyn Scenario>, Failure> {
    suite::find(name)
        .ok_or_else(|| Failure::usage(format_args!("there is no scenario '{name}'; septa sim --list names them")))
}

/// The result of one scenario.
struct Played {
    row: Row,
    /// The first seed that failed.
    found: Option<Found>,
    /// The lowest seed that was run, which need not be the first that ended.
    first: Option<Plan>,
    /// The kinds of faults that have no effect in this scenario. Empty if a seed failed.
    idle: Vec<FaultKind>,
}

/// Runs all seeds of one scenario. After the deadline, only the first seed of each thread still starts.
fn campaign(scenario: &dyn Scenario, args: &SimArgs, deadline: Option<Instant>, output: Output) -> Played {
    let mut campaign = Campaign::new(args.seeds.clone());
    campaign.nodes = args.nodes;
    campaign.shard = args.shard.unwrap_or(campaign.shard);
    campaign.threads = args.threads.unwrap_or(campaign.threads);
    let mut progress = Progress::start(scenario.name(), campaign.len(), output);
    let began = Instant::now();
    let mut first: Option<Plan> = None;
    let Findings { summary, first_failure, .. } = campaign.run_all(&[scenario], |outcome, real| {
        output.json_only(|| json::seed(outcome, real));
        progress.advance();
        let seed = outcome.plan.seed;
        if first.as_ref().is_none_or(|first| seed < first.seed) {
            first = Some(outcome.plan.clone());
        }
        deadline.is_none_or(|deadline| Instant::now() < deadline)
    });
    progress.clear();
    let row = Row { scenario: scenario.name().to_owned(), summary, real: began.elapsed() };
    let found = first_failure.map(|outcome| Found::shrink(scenario, outcome));
    let idle =
        if found.is_none() { campaign.confirm_never_fired(scenario, &row.summary, deadline) } else { Vec::new() };
    Played { row, found, first, idle }
}

/// Maximum length of a plan, in bytes. Stops a wrong path, such as a log's, from filling memory.
const MAX_PLAN_LEN: usize = 4 << 20;

fn replay(args: &SimArgs, plan_file: &Path, output: Output) -> Result<(), Failure> {
    let bytes = small_file::read(plan_file, MAX_PLAN_LEN)?;
    let text =
        text_file::decode(&bytes).map_err(|error| Failure::usage(format_args!("{}: {error}", plan_file.display())))?;
    let plan: Plan = text
        .parse()
        .map_err(|error| Failure::usage(format_args!("{}: {}", plan_file.display(), escape::excerpt(error))))?;
    let name = plan.scenario.as_deref().ok_or_else(|| {
        Failure::usage(format_args!("{} does not name a scenario; add a line 'scenario NAME'", plan_file.display()))
    })?;
    let scenario = find(name)?;
    check_nodes(&*scenario, plan.nodes)?;
    let began = Instant::now();
    let outcome = play(&*scenario, &plan);
    let real = began.elapsed();
    output.json_only(|| json::seed(&outcome, real));
    let command = format!("septa sim --plan {}", shell::path(plan_file));
    Shown { scenario: &*scenario, plan: plan.clone(), command }.write_files(args)?;
    let mut summary = Summary::default();
    summary.add(&outcome);
    let mut table = Table::default();
    table.add(Row { scenario: name.to_owned(), summary, real });
    output.note(&table);
    match &outcome.result {
        Ok(()) => Ok(()),
        Err(failed) => {
            for line in play_explained(&*scenario, &plan, "").1.text.lines() {
                output.note(line);
            }
            Err(Failure::new(failed, "add --report FILE or --export FILE to inspect the run"))
        }
    }
}

/// Prints the faults that never changed anything, and the situations that never occurred.
fn tell_untested(name: &str, idle: &[FaultKind], unseen: &[&str], output: Output) {
    if !idle.is_empty() {
        let kinds: Vec<String> = idle.iter().map(ToString::to_string).collect();
        output.note(format_args!("{name}: these faults never changed anything: {}", kinds.join(", ")));
        output.json_only(|| json::idle(name, &kinds));
    }
    if !unseen.is_empty() {
        output.note(format_args!("{name}: never occurred: {}", unseen.join(", ")));
        output.json_only(|| json::unseen(name, unseen));
    }
}

/// Prints a failed seed. Saves the plan of the first one if `--save-plan` is given.
fn report_failure(
    scenario: &dyn Scenario,
    found: &Found,
    args: &SimArgs,
    is_first: bool,
    output: Output,
) -> Result<(), Failure> {
    output.note(format_args!("{found}{}", play_explained(scenario, &found.smallest.plan, "").1.text));
    output.json_only(|| json::shrunk(found));
    output.note(format_args!("replay the seed with: {}", seed_command(&found.found)));
    if let Some(file) = args.save_plan.as_ref().filter(|_| is_first) {
        let plan = found.smallest.plan.to_string();
        output_file::keep_other_plan(file, &plan)?;
        write(file, &plan)?;
        output.note(format_args!(
            "the plan is in {}; replay it with: {}",
            file.display(),
            replay_command(found, args, is_first)
        ));
    }
    Ok(())
}

/// Returns the command that replays the smallest plan if it was saved, or else the seed.
fn replay_command(found: &Found, args: &SimArgs, is_saved: bool) -> String {
    match args.save_plan.as_ref().filter(|_| is_saved) {
        Some(file) => format!("septa sim --plan {}", shell::path(file)),
        None => seed_command(&found.found),
    }
}

/// Returns the command that replays one seed.
fn seed_command(plan: &Plan) -> String {
    let scenario = plan.scenario.as_deref().unwrap_or_default();
    let nodes = plan.nodes.map_or_else(String::new, |nodes| format!(" --nodes {nodes}"));
    // The last possible seed is never part of a campaign.
    format!("septa sim --scenario {scenario}{nodes} --seeds {0}..{1}", plan.seed, plan.seed.saturating_add(1))
}

fn write(file: &Path, text: &str) -> Result<(), Failure> {
    fs::write(file, text).map_err(|error| cannot_write(file, &error))
}

fn cannot_write(file: &Path, error: &io::Error) -> Failure {
    Failure::new(format_args!("cannot write {}: {error}", file.display()), "check the path and the permissions")
}
