//! Runs scenarios within `cargo test`, or as a program.

mod advice;
mod covered;
mod difference;
mod files;
mod options;
mod points;
mod progress;
mod session;
mod storage;
#[cfg(test)]
mod tests;

use std::{
    env,
    io::{self, Write},
    ops::Range,
    process::ExitCode,
    thread,
    time::Duration,
};

use self::{
    options::{Options, USAGE},
    progress::Progress,
    session::{Caller, Session, tell},
};
use crate::{output_file::quoted, scenario::Scenario};

/// Environment variable with the only seed to run.
pub const SEED_VARIABLE: &str = "SEPTA_SEED";
/// Environment variable with the file of a plan to run instead of seeds.
pub const PLAN_VARIABLE: &str = "SEPTA_PLAN";

/// The seeds of [`main`] unless its options name others.
const DEFAULT_SEEDS: Range<u64> = 0..100;

/// Runs a scenario with each of these seeds, several at once, and prints what they have covered.
///
/// Some of the seeds that pass are played again, to prove that the application is deterministic. A check that takes
/// more than 10 s shows its progress on stderr.
///
/// One passing seed in five is replayed, up to 20. A check that passes prints the longest partition, and the numbers of
/// isolations, lost connections and crashes. Warnings list up to ten `sometimes!` points that never held, and up to ten
/// fail points that never fired. A check also warns if the scenario creates more hosts than its `nodes`.
///
/// The environment can change what is run. It applies to every check, so name one test when you set a plan or a file.
///
/// | variable | effect |
/// |---|---|
/// | `SEPTA_SEED=N`, `SEPTA_PLAN=FILE` | plays one seed, or one [plan](crate::plan) |
/// | `SEPTA_SEEDS=A..B` | plays these seeds instead of the test's |
/// | `SEPTA_MINUTES=M` | starts no seed after this time; without `SEPTA_SEEDS`, goes on until then |
/// | `SEPTA_SHARD=I/N` | plays one of N equal parts of the seeds, counted from 0 |
/// | `SEPTA_NODES=N`, `SEPTA_THREADS=N` | the number of hosts, and of simultaneous runs |
/// | `SEPTA_SHRINK_MINUTES=M` | stops shrinking a failure after this real time, instead of 2 minutes |
/// | `SEPTA_SAVE_PLAN=FILE` | where the smallest plan goes |
/// | `SEPTA_REPORT=FILE`, `SEPTA_EXPORT=FILE` | the timeline, and every event as text: of the failure, or else of the first seed |
///
/// # Panics
/// Panics if a seed fails. The message contains the seed, the step, the virtual time, the smallest failing plan, and
/// the command that replays it. That plan and its timeline are saved in `target/septa-sim`.
///
/// Panics if a replay differs. The message shows the first difference, and what usually causes one.
///
/// Panics if, in [`RUNS_THAT_PROVE`](crate::RUNS_THAT_PROVE) runs or more, an [expected situation](Scenario::coverage)
/// never occurred, or a planned kind of fault never changed anything. With the standard faults, the latter is only a
/// warning; see [`Scenario::requires_effect`].
///
/// Panics if there is nothing to run: no seeds, or a plan of another scenario.
#[track_caller]
pub fn check(seeds: Range<u64>, scenario: &dyn Scenario) {
    if let Err(failure) = check_with(seeds, scenario, |name| env::var(name).ok(), &tell) {
        panic!("{failure}");
    }
}

/// Works like [`check`], but returns the failure, and takes its environment and its terminal as parameters.
pub fn check_with(
    seeds: Range<u64>,
    scenario: &dyn Scenario,
    environment: impl Fn(&str) -> Option<String>,
    tell: &dyn Fn(&str),
) -> Result<(), String> {
    let options = &Options::of_environment(environment)?;
    files::check(options)?;
    Session { scenario, options, caller: &Caller::Test(test_command()), tell, progress: Progress::default() }.run(seeds)
}

/// Works like [`check_with`], but searches the calls on files that the hosts make within `length`.
pub fn check_storage_with(
    length: Duration,
    scenario: &dyn Scenario,
    environment: impl Fn(&str) -> Option<String>,
    tell: Option<&dyn Fn(&str)>,
) -> Result<(), String> {
    let options = &Options::of_environment(environment)?;
    files::check(options)?;
    let caller = &Caller::Test(test_command());
    let tell = tell.unwrap_or(&session::tell);
    Session { scenario, options, caller, tell, progress: Progress::default() }.search_storage(length)
}

/// The command that runs the test of the current thread, as far as it is known.
fn test_command() -> String {
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    // Without this flag, the replay of an ignored test would pass by not running.
    let has_ignored = env::args_os().any(|argument| argument == "--ignored" || argument == "--include-ignored");
    let flags = if has_ignored { "--exact --include-ignored" } else { "--exact" };
    let test = thread::current().name().filter(|name| *name != "main").map(|name| format!(" {name} -- {flags}"));
    format!("cargo test{package}{}", test.unwrap_or_default())
}

/// Is a whole program that [checks](check()) scenarios, with options for seeds, shards, a time budget and files.
///
/// `--help` lists them. The exit code is 1 if a scenario fails, and 2 for a wrong option.
///
/// ```no_run
/// # mod septa { pub use septa_sim_engine as sim; }
/// # fn scenario() -> &'static dyn septa::sim::Scenario { unimplemented!() }
/// fn main() -> std::process::ExitCode {
///     septa::sim::main(&[scenario()])
/// }
/// ```
pub fn main(scenarios: &[&dyn Scenario]) -> ExitCode {
    let arguments = Vec::from_iter(env::args_os().map(|argument| argument.to_string_lossy().into_owned()));
    let print = |text: &str| _ = io::stdout().write_all(text.as_bytes());
    match main_with(scenarios, &arguments, |name| env::var(name).ok(), &print) {
        Ok(has_passed) => ExitCode::from(u8::from(!has_passed)),
        Err(error) => {
            tell(&format!("error: {error}\n"));
            ExitCode::from(2)
        }
    }
}

/// Returns whether all scenarios have passed.
fn main_with(
    all: &[&dyn Scenario],
    arguments: &[String],
    environment: impl Fn(&str) -> Option<String>,
    tell: &dyn Fn(&str),
) -> Result<bool, String> {
    let (program, arguments) = arguments.split_first().ok_or("the program has no name")?;
    let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
    if has("--help") || has("-h") {
        tell(&format!("{USAGE}\n"));
        return Ok(true);
    } else if has("--list") {
        all.iter().for_each(|scenario| tell(&format!("{}\n", scenario.name())));
        return Ok(true);
    }
    let mut options = Options::of_environment(environment)?.with_arguments(arguments)?;
    files::check(&options)?;
    let (chosen, caller) = (choose(all, &options)?, &Caller::Program(quoted(program)));
    options.budget = options.budget.map(|budget| budget / u32::try_from(chosen.len()).unwrap_or(u32::MAX));
    let mut failed = Vec::new();
    for scenario in chosen {
        let session = Session { scenario, options: &options, caller, tell, progress: Progress::default() };
        if let Err(failure) = session.run(DEFAULT_SEEDS) {
            tell(&format!("{failure}\n\n"));
            failed.push(scenario.name());
            // The named files keep the first failure.
            (options.save_plan, options.report, options.export) = (None, None, None);
        }
    }
    if !failed.is_empty() {
        tell(&format!("failed: {}\n", failed.join(", ")));
    }
    Ok(failed.is_empty())
}

/// Returns the scenarios that the options or their plan name, or else all.
fn choose<'s>(all: &[&'s dyn Scenario], options: &Options) -> Result<Vec<&'s dyn Scenario>, String> {
    let of_plan = options.plan.as_deref().map(files::read_plan).transpose()?.and_then(|plan| plan.scenario);
    let names = if options.scenarios.is_empty() { of_plan.as_slice() } else { &options.scenarios };
    let find = |name: &String| {
        let found = all.iter().copied().find(|scenario| scenario.name() == name);
        found.ok_or_else(|| format!("there is no scenario '{}'; --list names them", name.escape_debug()))
    };
    match (names, all) {
        ([], []) => Err("there are no scenarios".to_owned()),
        ([], _) => Ok(all.to_vec()),
        _ => names.iter().map(find).collect(),
    }
}
