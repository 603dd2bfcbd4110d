//! The arguments of `sim`.

use std::{num::NonZeroUsize, ops::Range, path::PathBuf, time::Duration};

use clap::Args;

use super::quantity;

/// Arguments of `sim`.
#[derive(Args, Debug)]
pub(crate) struct SimArgs {
    /// Run this scenario; can be repeated. Default: all.
    #[arg(long, value_name = "NAME")]
    pub(crate) scenario: Vec<String>,
    /// Number of hosts; at most 1000 or six times the default, whichever is more. Default: set by the scenario.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=65_535))]
    pub(crate) nodes: Option<u32>,
    /// The seeds, from A up to but not including B.
    #[arg(long, value_name = "A..B", default_value = "0..20", value_parser = seeds)]
    pub(crate) seeds: Range<u64>,
    /// Run only the I-th of N equal parts of the seeds, counted from 0, so that N machines can share them.
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub(crate) shard: Option<(u64, u64)>,
    /// Start no new seeds after this time. All scenarios share it.
    #[arg(long, value_name = "MINUTES", value_parser = quantity::minutes)]
    pub(crate) minutes: Option<Duration>,
    /// Number of parallel runs; does not change results. Default: the number of cores.
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<NonZeroUsize>,
    /// Write the timeline of the first failed run, or else of the first run, as an HTML page.
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// Write every event of the first failed run, or else of the first run, one per line and with traffic decrypted.
    /// Writes up to 1 GiB.
    #[arg(long, value_name = "FILE")]
    pub(crate) export: Option<PathBuf>,
    /// Run this plan instead of seeds.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["scenario", "nodes", "seeds", "shard", "minutes"])]
    pub(crate) plan: Option<PathBuf>,
    /// Write the plan of the first seed that fails, shrunk as far as possible, to this file. Another plan there is kept as
    /// FILE.old-N.
    #[arg(long, value_name = "FILE", conflicts_with = "plan")]
    pub(crate) save_plan: Option<PathBuf>,
    /// Print the names of the scenarios and run nothing.
    #[arg(long)]
    pub(crate) list: bool,
}

/// Parses a range such as `0..20`.
fn seeds(text: &str) -> Result<Range<u64>, String> {
    let ends = text.split_once("..").and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    let range = ends.map(|(from, to)| from..to).filter(|range: &Range<u64>| !range.is_empty());
    range.ok_or_else(|| "write two numbers such as 0..20, the second larger than the first".to_owned())
}

/// Parses a shard such as `0/4`.
fn shard(text: &str) -> Result<(u64, u64), String> {
    let numbers = text.split_once('/').and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
    let shard = numbers.filter(|(index, of): &(u64, u64)| index < of);
    shard.ok_or_else(|| "write two numbers such as 0/4, the first from 0 and smaller than the second".to_owned())
}

#[cfg(test)]
mod tests {
    use super::{seeds, shard};

    #[test]
    fn seeds_are_a_range_that_is_not_empty() {
        assert_eq!(seeds("3..7"), Ok(3..7));
        for bad in ["", "3", "3..3", "7..3", "..7", "3..", "a..b", "-1..3", "3...7"] {
            assert!(seeds(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_shard_is_one_of_some() {
        assert_eq!(shard("0/1"), Ok((0, 1)));
        assert_eq!(shard("3/4"), Ok((3, 4)));
        for bad in ["", "4/4", "0/0", "1", "/4", "1/", "-1/4"] {
            assert!(shard(bad).is_err(), "{bad}");
        }
    }
}
