//! The options of a check, from the environment and the command line.

use std::{num::NonZeroUsize, ops::Range, path::PathBuf, time::Duration};

use septa_core::seed_options;

pub(super) const USAGE: &str = "\
Plays scenarios in the simulator. Each option with a value can also be set in the environment, as SEPTA_SEEDS and so on.

  --list            print the names of the scenarios
  --scenario NAME   play this scenario; can be repeated [default: all]
  --seeds A..B      play the seeds from A up to but not including B [default: 0..100, or no end with --minutes]
  --seed N          play one seed
  --plan FILE       play this plan instead of seeds
  --shard I/N       play the I-th of N equal parts of the seeds, counted from 0
  --minutes M       start no seed after this time, which the scenarios share
  --shrink-minutes M
                    stop shrinking a failure after this time [default: 2]
  --nodes N         the number of hosts [default: set by the scenario]
  --threads N       the number of simultaneous runs [default: one per core]
  --save-plan FILE  where the smallest plan of a failure goes [default: septa-sim in the target folder]
  --report FILE     where the timeline of a failure goes, or else that of the first run [default: the same folder]
  --export FILE     write every event of that run";

/// The options that the environment can set. A scenario is chosen by the name of its test.
const IN_ENVIRONMENT: [&str; 11] = [
    "seeds",
    "seed",
    "plan",
    "shard",
    "minutes",
    "shrink-minutes",
    "nodes",
    "threads",
    "save-plan",
    "report",
    "export",
];

#[derive(Clone, Default, Debug)]
pub(super) struct Options {
    pub(super) scenarios: Vec<String>,
    pub(super) seeds: Option<Range<u64>>,
    pub(super) seed: Option<u64>,
    pub(super) plan: Option<PathBuf>,
    pub(super) shard: Option<(u64, u64)>,
    pub(super) budget: Option<Duration>,
    pub(super) shrink_time: Option<Duration>,
    pub(super) nodes: Option<u32>,
    pub(super) threads: Option<NonZeroUsize>,
    pub(super) save_plan: Option<PathBuf>,
    pub(super) report: Option<PathBuf>,
    pub(super) export: Option<PathBuf>,
}

/// Returns the environment variable of an option.
pub(super) fn variable(option: &str) -> String {
    format!("SEPTA_{}", option.to_uppercase().replace('-', "_"))
}

impl Options {
    /// Reads the variables. An empty one counts as not set, as CI systems set them.
    pub(super) fn of_environment(get: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let mut options = Self::default();
        for option in IN_ENVIRONMENT {
            let name = variable(option);
            if let Some(value) = get(&name).filter(|value| !value.trim().is_empty()) {
                options.set(option, &value, &name)?;
            }
        }
        Ok(options)
    }

    /// Reads arguments of the forms `--name value` and `--name=value`, which override the environment.
    pub(super) fn with_arguments(mut self, arguments: &[String]) -> Result<Self, String> {
        let mut arguments = arguments.iter().map(String::as_str);
        while let Some(argument) = arguments.next() {
            let (flag, value) = argument.split_once('=').map_or((argument, None), |(flag, it)| (flag, Some(it)));
            let option = flag.strip_prefix("--").filter(|it| *it == "scenario" || IN_ENVIRONMENT.contains(it));
            let option = option.ok_or_else(|| format!("unknown argument '{flag}'; --help lists the options"))?;
            self.set(option, value.or_else(|| arguments.next()).ok_or_else(|| format!("{flag} needs a value"))?, flag)?;
        }
        Ok(self)
    }

    fn set(&mut self, option: &str, value: &str, name: &str) -> Result<(), String> {
        let (text, must_be) = (value.trim(), |form: &str| format!("{name} must be {form}, not '{value}'"));
        match option {
            "scenario" => self.scenarios.push(text.to_owned()),
            "seeds" => self.seeds = Some(seed_options::seeds(text).map_err(must_be)?),
            "seed" => self.seed = Some(seed_options::seed(text).map_err(must_be)?),
            "shard" => self.shard = Some(seed_options::shard(text).map_err(must_be)?),
            "minutes" => self.budget = Some(seed_options::minutes(text).map_err(must_be)?),
            "shrink-minutes" => self.shrink_time = Some(seed_options::minutes(text).map_err(must_be)?),
            "nodes" => self.nodes = Some(text.parse().ok().filter(|it| *it > 0).ok_or_else(|| must_be("1 or more"))?),
            "threads" => self.threads = Some(text.parse().map_err(|_| must_be("1 or more"))?),
            "plan" => self.plan = Some(value.into()),
            "save-plan" => self.save_plan = Some(value.into()),
            "report" => self.report = Some(value.into()),
            _ => self.export = Some(value.into()),
        }
        Ok(())
    }
}
