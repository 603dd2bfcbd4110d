//! Plays the seeds or the plan of one scenario, and explains the result.
#![allow(clippy::disallowed_methods, reason = "nothing in a run sees the real clock that ends a campaign or a search")]

use std::{
    cell::Cell,
    collections::BTreeMap,
    io::{self, Write},
    ops::Range,
    path::Path,
    time::{Duration, Instant},
};

use super::{
    advice,
    covered::Covered,
    difference, files,
    options::{Options, variable},
    progress::{FIRST_INTERVAL, Progress},
    storage::{Search, Searched},
};
use crate::{
    Campaign, Crypto, Failed, Failure, Findings, Outcome, Scenario,
    failure::WithNames,
    output_file::quoted,
    plan::{FaultKind, Plan},
    plan_of, play,
};

/// One of this many passing seeds is played again, to prove that the application is deterministic.
const REPLAY_ONE_IN: u64 = 5;
const MAX_REPLAYS: usize = 20;
/// The default for the real time of shrinking. At 10 s a run, all its plays would take almost an hour.
const SHRINK_TIME: Duration = Duration::from_secs(120);

const NO_CALLS: &str = "\
no host has used its disk within `chaos_length`, so there is nothing to search. `std::fs` reaches that disk only in a \
`Test::process`; a `.host` needs `septa::fs` or `cx.disk()`";

/// How the user has started the check, and so how a run is replayed.
pub(super) enum Caller {
    /// By this command, with options in the environment.
    Test(String),
    /// By this command, with options as arguments.
    Program(String),
}

pub(super) struct Session<'s> {
    pub(super) scenario: &'s dyn Scenario,
    pub(super) options: &'s Options,
    pub(super) caller: &'s Caller,
    /// Receives what is worth knowing besides a failure.
    pub(super) tell: &'s dyn Fn(&str),
    pub(super) progress: Progress,
}

impl Session<'_> {
    /// Plays what the options say, or else `seeds`. The error explains the failure.
    pub(super) fn run(&self, seeds: Range<u64>) -> Result<(), String> {
        self.supervise(|| self.run_chosen(seeds.clone()))
    }

    /// Plays the plan of the options, or else searches the calls on files of their seeds.
    pub(super) fn search_storage(&self, length: Duration) -> Result<(), String> {
        let options = self.options;
        if options.plan.is_some() {
            return self.run(0..0);
        }
        self.supervise(|| {
            let deadline = options.budget.and_then(|budget| Instant::now().checked_add(budget));
            let has_time = |_: &u64| deadline.is_none_or(|deadline| Instant::now() < deadline);
            let mut seeds =
                options.seed.map(|seed| seed..seed.saturating_add(1)).or(options.seeds.clone()).unwrap_or(0..1);
            self.search_seed(seeds.next().ok_or("there are no seeds to search")?, length, deadline)?;
            seeds.take_while(has_time).try_for_each(|seed| self.search_seed(seed, length, deadline))
        })
    }

    fn search_seed(&self, seed: u64, length: Duration, deadline: Option<Instant>) -> Result<(), String> {
        let scenario = self.scenario;
        let name = scenario.name();
        let crypto = scenario.menu(scenario.nodes()).crypto.unwrap_or(Crypto::Fast);
        let plan = Plan { scenario: Some(name.to_owned()), crypto, heal: length, ..Plan::calm(seed) };
        let usual = Campaign::new(0..0);
        let search = Search {
            scenario,
            shard: self.options.shard.unwrap_or(usual.shard),
            threads: self.options.threads.unwrap_or(usual.threads),
            deadline,
            progress: &self.progress,
        };

        let Searched { calm, summary } = match search.run(&plan) {
            Ok(searched) => searched,
            Err(failed) => return self.judge_and_advise(*failed, "repeat the whole search"),
        };
        self.judge(calm)?;
        let summary = summary.ok_or_else(|| format!("{name}: {NO_CALLS}"))?;
        (self.tell)(&format!("{name}: seed {seed} passed; {summary}"));
        self.show(&plan)
    }

    /// Runs a check in the scenario's sandbox, and shows its progress.
    fn supervise(&self, check: impl Fn() -> Result<(), String>) -> Result<(), String> {
        self.progress.set("playing the first run");
        let check = || self.progress.show_during(self.scenario.name(), FIRST_INTERVAL, &tell, &check);
        match self.scenario.sandbox() {
            Some(sandbox) => sandbox.check(self.scenario, &check),
            None => check(),
        }
    }

    fn run_chosen(&self, seeds: Range<u64>) -> Result<(), String> {
        let scenario = self.scenario;
        let options = self.options;
        let name = self.scenario.name();
        let plan = match (&options.plan, options.seed) {
            (Some(file), _) => {
                let plan = files::read_plan(file)?;
                if let Some(other) = plan.scenario.as_deref().filter(|other| *other != name) {
                    return Err(format!("{} is a plan of the scenario {other}, not of {name}", file.display()));
                }
                self.check_nodes(plan.nodes)?;
                let plan =
                    plan.with_numbers(&scenario.host_names()).map_err(|why| format!("{}: {why}", file.display()))?;
                Plan { scenario: Some(name.to_owned()), ..plan }
            }
            (None, seed) => {
                self.check_nodes(options.nodes)?;
                let Some(seed) = seed else { return self.run_seeds(seeds) };
                plan_of(scenario, seed, options.nodes)
            }
        };
        let outcome = play(scenario, &plan);
        self.judge(outcome)?;
        (self.tell)(&format!("{name}: seed {} passed, and was the same when played again\n", plan.seed));
        self.show(&plan)
    }

    fn check_nodes(&self, nodes: Option<u32>) -> Result<(), String> {
        let name = self.scenario.name();
        let most = self.scenario.max_nodes();
        nodes.filter(|nodes| *nodes > most).map_or(Ok(()), |_| Err(format!("{name} supports at most {most} nodes")))
    }

    fn run_seeds(&self, seeds: Range<u64>) -> Result<(), String> {
        let scenario = self.scenario;
        let options = self.options;
        let name = self.scenario.name();
        let seeds = options.seeds.clone().unwrap_or(seeds.start..options.budget.map_or(seeds.end, |_| u64::MAX));
        if seeds.is_empty() {
            return Err(format!("{name}: there are no seeds in {seeds:?}"));
        }
        let mut campaign = Campaign { nodes: options.nodes, ..Campaign::new(seeds) };
        campaign.shard = options.shard.unwrap_or(campaign.shard);
        campaign.threads = options.threads.unwrap_or(campaign.threads);
        let nodes = options.nodes.unwrap_or_else(|| scenario.nodes());
        let menu = scenario.menu(nodes);
        let mut covered = Covered::new(menu.clone());
        let mut lowest = BTreeMap::new();
        let deadline = options.budget.and_then(|budget| Instant::now().checked_add(budget));

        let progress = &self.progress;
        let of_all = if deadline.is_some() { String::new() } else { format!(" of {}", campaign.len()) };
        let mut played = 0_u64;
        let Findings { mut summary, first_failure, .. } = campaign.run_all(&[scenario], |outcome, _| {
            played += 1;
            progress.set(format!("{played}{of_all} seeds are played"));
            covered.add(outcome);
            lowest.insert(outcome.plan.seed, outcome.clone());
            if lowest.len() > MAX_REPLAYS {
                lowest.pop_last();
            }
            deadline.is_none_or(|deadline| Instant::now() < deadline)
        });
        first_failure.map_or(Ok(()), |outcome| self.judge(outcome))?;
        let Some(first) = lowest.values().next().map(|outcome| outcome.plan.clone()) else {
            (self.tell)(&format!("{name}: this shard has no seeds, so nothing was played\n"));
            return Ok(());
        };
        let replays = summary.runs.div_ceil(REPLAY_ONE_IN).min(MAX_REPLAYS as u64);
        lowest.into_values().take(replays as usize).try_for_each(|outcome| self.judge(outcome))?;
        let runs = summary.runs;
        // Faults spare a named host on purpose.
        let declared_hosts = nodes.max(scenario.host_names().len() as u32);
        let covered = covered.describe(&summary, declared_hosts);
        (self.tell)(&format!("{name}: {runs} seeds passed; {replays} were played again, and were the same\n{covered}"));
        self.show(&first)?;
        summary.faults.retain(|kind, _| scenario.requires_effect(*kind, &menu));
        self.progress.set("trying the faults that had no effect in further seeds");
        let idle = campaign.confirm_never_fired(scenario, &summary, deadline);
        untested(&idle, &summary.never_seen()).map_or(Ok(()), |untested| Err(format!("{name}: {untested}")))
    }

    /// Fails if a run has failed, or if it has passed but differs when it is played again.
    fn judge(&self, outcome: Outcome) -> Result<(), String> {
        self.judge_and_advise(outcome, "replay it")
    }

    /// `effect_of_seed` says what the command with the run's seed does.
    fn judge_and_advise(&self, outcome: Outcome, effect_of_seed: &str) -> Result<(), String> {
        let seed = outcome.plan.seed;
        self.progress.set(match &outcome.result {
            Ok(()) => format!("replaying seed {seed}"),
            Err(failed) => {
                let text = failed.to_string();
                format!("shrinking the failure of seed {seed}: {}", text.lines().next().unwrap_or_default())
            }
        });

        let began = Instant::now();
        let has_timed_out = Cell::new(false);
        let has_time = || {
            has_timed_out.set(began.elapsed() >= self.shrink_time());
            !has_timed_out.get()
        };
        let failure = match outcome.result {
            Ok(()) => Failure::of_replay(self.scenario, &outcome),
            Err(_) => Some(Failure::shrink_while(&has_time, self.scenario, outcome)),
        };
        failure.map_or(Ok(()), |failure| Err(self.explain(&failure, has_timed_out.get(), effect_of_seed)))
    }

    fn shrink_time(&self) -> Duration {
        self.options.shrink_time.unwrap_or(SHRINK_TIME)
    }

    fn explain(&self, failure: &Failure, has_timed_out: bool, effect_of_seed: &str) -> String {
        let plan = &failure.smallest.plan;
        let again = self.replay(&failure.found);
        let details = match failure.smallest.result {
            Err(Failed::NotDeterministic { .. }) => difference::describe(self.scenario, plan),
            Err(Failed::NoProgram(_)) => String::new(),
            Err(Failed::Unplayable(_)) => {
                let nodes = plan.nodes.unwrap_or_else(|| self.scenario.nodes());
                format!("the scenario declares {nodes} hosts; create them all before `run.chaos()`\n")
            }
            _ => {
                let saved = self.save(&failure.smallest).unwrap_or_else(|error| error + "\n");
                if has_timed_out { self.describe_timeout() + &saved } else { saved }
            }
        };
        let advice = failure.smallest.result.as_ref().err().map_or("", advice::of);
        let failure = WithNames { failure, names: &self.scenario.host_names() };
        format!("{failure}{advice}{details}{effect_of_seed} with\n  {again}")
    }

    fn describe_timeout(&self) -> String {
        let option = match self.caller {
            Caller::Test(_) => variable("shrink-minutes"),
            Caller::Program(_) => "--shrink-minutes".to_owned(),
        };
        let limit = self.shrink_time();
        format!("shrinking stopped at its time limit of {limit:?}. To go on, play the saved plan, or raise {option}\n")
    }

    /// Saves the smallest plan of a failure with its timeline.
    fn save(&self, Outcome { plan, hash, .. }: &Outcome) -> Result<String, String> {
        // A plan from a file must replace neither that file nor the saved plan of its seed.
        let tag = if self.options.plan.is_some() { format!("-{}", &hash.to_string()[..8]) } else { String::new() };
        let Options { save_plan, report, .. } = self.options.clone();
        let path = save_plan.unwrap_or_else(|| files::default_path(plan, &format!("{tag}.plan")));
        files::write(&path, &plan.with_legend(&self.scenario.host_names()))?;
        let command = self.plan_command(&path);
        let report = Some(report.unwrap_or_else(|| files::default_path(plan, &format!("{tag}.html"))));
        let shown = files::show(self.scenario, plan, &command, &Options { report, ..self.options.clone() })?;
        Ok(format!("{shown}the plan is saved; play it with\n  {command}\n"))
    }

    /// Writes the files that were asked for, of a run that has passed.
    fn show(&self, plan: &Plan) -> Result<(), String> {
        files::show(self.scenario, plan, &self.replay(plan), self.options).map(|lines| (self.tell)(&lines))
    }

    /// The command that plays the seed or the file from which a plan came.
    fn replay(&self, plan: &Plan) -> String {
        let nodes = plan.nodes.map(|nodes| ("nodes", nodes.to_string()));
        match &self.options.plan {
            Some(file) => self.plan_command(file),
            None => self.command(nodes.into_iter().chain([("seed", plan.seed.to_string())])),
        }
    }

    fn plan_command(&self, file: &Path) -> String {
        self.command([("plan", files::absolute(file))].into_iter())
    }

    fn command(&self, options: impl Iterator<Item = (&'static str, String)>) -> String {
        match self.caller {
            Caller::Test(command) => {
                String::from_iter(options.map(|(name, value)| format!("{}={} ", variable(name), quoted(&value))))
                    + command
            }
            Caller::Program(command) => {
                let all = [("scenario", self.scenario.name().to_owned())].into_iter().chain(options);
                command.clone() + &String::from_iter(all.map(|(name, value)| format!(" --{name} {}", quoted(&value))))
            }
        }
    }
}

/// Writes to the terminal itself, because `cargo test` hides what `eprint!` writes in a test that passes.
pub(super) fn tell(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Describes what the scenario claims to test and has not.
fn untested(idle: &[FaultKind], unseen: &[&str]) -> Option<String> {
    if !idle.is_empty() {
        let names = Vec::from_iter(idle.iter().map(ToString::to_string));
        return Some(format!("these faults never changed anything: {}", names.join(", ")));
    }
    (!unseen.is_empty()).then(|| format!("never occurred: {}", unseen.join(", ")))
}
