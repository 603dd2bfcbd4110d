//! Races Septa against other implementations and plain TCP over loopback, two processes each.
//!
//! The `benches/race` script builds the required binaries and starts this program. See `benches/README.md`.
#![allow(clippy::disallowed_methods, reason = "a benchmark runs threads and reads the clock")]

mod metrics;
mod noise_loop;
mod process;
mod septa;
mod septa_node;
mod table;
mod tcp;
mod variant;

use std::{error::Error, process::ExitCode, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum as _};
use septa_race_scenarios::Scenario;

use crate::{
    metrics::metrics,
    process::{Processes, Programs},
    table::Outcome,
    variant::Variant,
};

/// Races Septa against other implementations and plain TCP over loopback
#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    node: Option<NodeCommand>,
    #[command(flatten)]
    race: Race,
}

#[derive(Subcommand)]
enum NodeCommand {
    /// Run one end of a race (started by the race itself)
    #[command(hide = true)]
    Node { variant: Variant, arguments: Vec<String> },
}

#[derive(Args)]
struct Race {
    /// Run only scenarios whose names start with one of these prefixes
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Variants to run
    #[arg(long, value_delimiter = ',', default_values_t = Variant::value_variants().to_vec())]
    variants: Vec<Variant>,
    /// Rounds per variant; variants are compared round by round
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Duration of a run, which follows a warm-up of a quarter of that time
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Worker threads of each process
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=64))]
    workers: u32,
    /// Print one JSON object per line instead of tables
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    programs: Programs,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(NodeCommand::Node { variant, arguments }) = arguments.node {
        return variant.run_node(&arguments).unwrap_or_else(|| failed(format!("{variant} is in another program")));
    }
    match race(&arguments.race) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(error),
    }
}

fn failed(error: impl std::fmt::Display) -> ExitCode {
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

fn race(race: &Race) -> Result<(), Box<dyn Error>> {
    let length = Duration::try_from_secs_f64(race.seconds)?;
    let is_name = |text: &str| Scenario::ALL.iter().any(|scenario| scenario.name() == text);
    let chosen = |scenario: &Scenario| {
        let name = scenario.name();
        race.only.is_empty() || race.only.iter().any(|only| name == only || (!is_name(only) && name.starts_with(only)))
    };
    let scenarios: Vec<Scenario> = Scenario::ALL.into_iter().filter(chosen).collect();
    if scenarios.is_empty() {
        let names: Vec<&str> = Scenario::ALL.into_iter().map(Scenario::name).collect();
        return Err(format!("--only takes beginnings of these: {}", names.join(", ")).into());
    }
    let processes = Processes::new(race.programs.clone(), race.workers, length)?;
    for scenario in scenarios {
        let mut outcomes: Vec<Outcome> = race
            .variants
            .iter()
            .filter(|variant| variant.runs(scenario))
            .map(|variant| Outcome::new(*variant, metrics(scenario)))
            .collect();
        for round in 0..race.rounds {
            // Each run warms the machine up for the next, so the variants rotate through all positions.
            if round > 0 && !outcomes.is_empty() {
                outcomes.rotate_left(1);
            }
            for outcome in &mut outcomes {
                let run = processes.run(outcome.variant, scenario);
                outcome.add(&run.map_err(|error| format!("{} {scenario}: {error}", outcome.variant))?);
            }
        }
        outcomes.sort_by_key(|outcome| race.variants.iter().position(|variant| *variant == outcome.variant));
        if race.json {
            table::print_json(scenario, &outcomes);
        } else {
            table::print(scenario, &outcomes);
        }
    }
    Ok(())
}
