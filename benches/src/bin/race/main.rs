//! Races Septa against other implementations and plain TCP over loopback or a line, two processes each.
//!
//! The `benches/race` script builds the required binaries and starts this program. See `benches/README.md`.
#![allow(clippy::disallowed_methods, reason = "a benchmark runs threads and reads the clock")]

mod line;
mod metrics;
mod noise_loop;
mod plot;
mod process;
mod scale;
mod septa;
mod septa_calls;
mod septa_host;
mod septa_node;
mod septa_streams;
mod table;
mod tcp;
mod variant;

use std::{error::Error, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum as _};
use septa_race_scenarios::Scenario;

use crate::{
    line::{Line, LineOptions},
    metrics::metrics,
    process::{Processes, Programs},
    scale::{Axis, Point},
    table::{Heat, Outcome},
    variant::Variant,
};

/// Races Septa against other implementations and plain TCP, over loopback or a line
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
    /// Duration of a run, which follows a warm-up of a quarter of that time [default: 1, or 12 on a line]
    #[arg(long)]
    seconds: Option<f64>,
    /// Worker threads of each process
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=64))]
    workers: u32,
    /// Print one JSON object per line instead of tables
    #[arg(long)]
    json: bool,
    /// Measure growing numbers of `connections` and `streams` instead, for Septa and plain TCP
    #[arg(long)]
    scale: bool,
    /// The numbers for --scale [default: powers of ten, up to 5,000 connections and 10,000 streams]
    #[arg(long, value_delimiter = ',', requires = "scale")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    counts: Vec<u32>,
    /// Also draw the results in this SVG file
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    lines: LineOptions,
    #[command(flatten)]
    programs: Programs,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(NodeCommand::Node { variant, arguments }) = arguments.node {
        return variant.run_node(&arguments).unwrap_or_else(|| failed(format!("{variant} is in another program")));
    }
    match arguments.race.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(error),
    }
}

fn failed(error: impl std::fmt::Display) -> ExitCode {
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

impl Race {
    fn run(&self) -> Result<(), Box<dyn Error>> {
        let lines = self.lines.chosen();
        let seconds = self.seconds.unwrap_or(if lines.is_empty() { 1.0 } else { 12.0 });
        let processes = Processes::new(self.programs.clone(), self.workers, Duration::try_from_secs_f64(seconds)?)?;
        if !lines.is_empty() {
            for line in lines {
                self.race(&processes, Some(line))?;
            }
            return Ok(());
        }

        let caption = format!(
            "Medians of {} interleaved rounds; thin lines span all rounds. Two processes over loopback, on {} cores.",
            self.rounds,
            std::thread::available_parallelism()?
        );
        let picture = if self.scale {
            plot::scale(&self.scale(&processes)?, &caption)
        } else {
            plot::race(&self.race(&processes, None)?, &caption)
        };
        if let Some(file) = &self.plot {
            std::fs::write(file, picture).map_err(|error| format!("cannot write {}: {error}", file.display()))?;
        }
        Ok(())
    }

    fn race(&self, processes: &Processes, line: Option<Line>) -> Result<Vec<Heat>, Box<dyn Error>> {
        let mut heats = Vec::new();
        for scenario in self.scenarios(line)? {
            let variants = self.variants.iter().filter(|variant| variant.runs(scenario));
            let mut outcomes: Vec<Outcome> =
                variants.map(|variant| Outcome::new(*variant, metrics(scenario))).collect();
            if outcomes.is_empty() {
                continue;
            }
            for round in 0..self.rounds {
                // Each run warms the machine up for the next, so the variants rotate through all positions.
                if round > 0 {
                    outcomes.rotate_left(1);
                }
                for outcome in &mut outcomes {
                    let run = processes.run(outcome.variant, scenario, line);
                    outcome.add(&run.map_err(|error| format!("{} {scenario}: {error}", outcome.variant))?);
                }
            }
            outcomes.sort_by_key(|outcome| self.variants.iter().position(|variant| *variant == outcome.variant));
            match line {
                Some(line) => self.print(&format!("{scenario}: {line}"), &outcomes),
                None => self.print(scenario.name(), &outcomes),
            }
            heats.push((scenario, outcomes));
        }
        Ok(heats)
    }

    /// Without `--only`, a line has the scenario `upload`, and loopback has all others.
    fn scenarios(&self, line: Option<Line>) -> Result<Vec<Scenario>, Box<dyn Error>> {
        let mut scenarios = self.chosen(&Scenario::ALL, Scenario::name)?;
        if self.only.is_empty() {
            scenarios.retain(|scenario| (*scenario == Scenario::Upload) == line.is_some());
        }
        if line.is_some() {
            scenarios.retain(|scenario| *scenario != Scenario::RoundTripOneProcess);
        }
        Ok(scenarios)
    }

    fn scale(&self, processes: &Processes) -> Result<Vec<Point>, Box<dyn Error>> {
        let mut points = Vec::new();
        for axis in self.chosen(&Axis::ALL, Axis::name)? {
            let counts = if self.counts.is_empty() { &axis.counts()[..] } else { &self.counts };
            points.extend(counts.iter().map(|count| Point::new(axis, *count, &self.variants)));
        }
        // A round covers all counts, so that drift in the machine's speed does not look like a slope.
        for _ in 0..self.rounds {
            points.iter_mut().try_for_each(|point| point.measure(processes))?;
        }
        points.iter().for_each(|point| self.print(&point.name(), &point.outcomes));
        Ok(points)
    }

    /// Returns the items that `--only` selects. A whole name selects only its own item.
    fn chosen<T: Copy>(&self, all: &[T], name: fn(T) -> &'static str) -> Result<Vec<T>, Box<dyn Error>> {
        let names: Vec<&str> = all.iter().copied().map(name).collect();
        let selects = |only: &str, name: &str| name == only || (!names.contains(&only) && name.starts_with(only));
        let is_chosen = |item: &T| self.only.is_empty() || self.only.iter().any(|only| selects(only, name(*item)));
        let chosen: Vec<T> = all.iter().copied().filter(is_chosen).collect();
        if chosen.is_empty() {
            return Err(format!("--only takes beginnings of these: {}", names.join(", ")).into());
        }
        Ok(chosen)
    }

    fn print(&self, name: &str, outcomes: &[Outcome]) {
        if self.json { table::print_json(name, outcomes) } else { table::print(name, outcomes) }
    }
}
