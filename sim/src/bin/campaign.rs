//! Runs the built-in scenarios until one fails, for `sim/mutants`, which need not rebuild `septa` for each mutant.
//!
//! ```text
//! cargo run --release -p septa-sim --bin campaign -- [--seeds N] [SCENARIO...]
//! ```
//!
//! Runs the first seed of each scenario, then the second of each, and so on, with one thread per core.
//!
//! Prints one line of tab-separated fields: `passed` or `failed`, the number of runs, and the seconds. A failure adds
//! the scenario, the seed, the cause and the message, and exits with 1.

use std::{process::ExitCode, time::Instant};

use septa_sim::{Campaign, Outcome, Scenario, suite};

const USAGE: &str = "usage: campaign [--seeds N] [SCENARIO...]";
const DEFAULT_SEEDS: u64 = 10;

/// Returns the number of seeds per scenario, and the scenarios.
fn parse(mut args: impl Iterator<Item = String>) -> Result<(u64, Vec<Box<dyn Scenario>>), String> {
    let (mut seeds, mut scenarios) = (DEFAULT_SEEDS, Vec::new());
    while let Some(arg) = args.next() {
        if arg == "--seeds" {
            let count = args.next().and_then(|count| count.parse().ok());
            // An empty campaign would pass.
            seeds = count.filter(|count| *count > 0).ok_or(USAGE)?;
        } else {
            scenarios.push(suite::find(&arg).ok_or_else(|| format!("unknown scenario '{arg}'; {USAGE}"))?);
        }
    }
    Ok((seeds, if scenarios.is_empty() { suite::all() } else { scenarios }))
}

#[allow(clippy::disallowed_methods, reason = "a program that measures needs the real clock")]
fn main() -> ExitCode {
    let (seeds, scenarios) = match parse(std::env::args().skip(1)) {
        Ok(parsed) => parsed,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    };
    let scenarios: Vec<&dyn Scenario> = scenarios.iter().map(Box::as_ref).collect();
    let began = Instant::now();
    let findings = Campaign::new(0..seeds).run_all(&scenarios, |_, _| true);
    let (runs, took) = (findings.summary.runs, began.elapsed().as_secs_f64());
    let Some(Outcome { plan, result: Err(failed), .. }) = findings.first_failure else {
        println!("passed\t{runs}\t{took:.1}");
        return ExitCode::SUCCESS;
    };
    let (scenario, message) = (plan.scenario.unwrap_or_default(), failed.to_string().replace(['\n', '\t'], " "));
    println!("failed\t{runs}\t{took:.1}\t{scenario}\t{}\t{}\t{message}", plan.seed, failed.cause());
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(args: &[&str]) -> Result<(u64, usize), String> {
        parse(args.iter().map(ToString::to_string)).map(|(seeds, scenarios)| (seeds, scenarios.len()))
    }

    #[test]
    fn a_campaign_of_nothing_is_refused() {
        assert_eq!(of(&["--seeds", "3", "nat"]), Ok((3, 1)));
        for bad in [&["--seeds", "0"][..], &["--seeds", "x"], &["--seeds"]] {
            assert_eq!(of(bad), Err(USAGE.to_owned()), "{bad:?}");
        }
    }
}
