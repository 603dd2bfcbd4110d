//! Races between the gossipsub of Septa and that of rust-libp2p. `benches/README.md` defines them.

mod feeder;
mod implementation;
mod latency;
mod process;
mod rate;
mod rust_libp2p;
mod scenarios;
mod septa;
mod subject;

use std::{env, process::ExitCode};

use septa_race_scenarios::{Failure, ratios, summary};
use tokio::runtime;

use crate::{
    implementation::Implementation,
    rust_libp2p::RustLibp2p,
    scenarios::{Figure, SCENARIOS, Scenario, Size},
    septa::Septa,
};

const USAGE: &str = "usage: benches/gossip/run [--rounds N] [--only copies|new-authors|latency|rate|memory] [--smoke]";

/// Runs the program. `heap` returns the allocated bytes, if the program counts them.
pub fn main(heap: Option<fn() -> usize>) -> ExitCode {
    let Err(failure) = run(heap) else { return ExitCode::SUCCESS };
    eprintln!("error: {failure}");
    ExitCode::FAILURE
}

fn run(heap: Option<fn() -> usize>) -> Result<(), Failure> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    // This future has the main thread to itself, so it can block on pipes.
    runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?.block_on(async {
        match arguments[..] {
            ["subject", Septa::NAME] => subject::serve::<Septa>(heap).await?,
            ["subject", RustLibp2p::NAME] => subject::serve::<RustLibp2p>(heap).await?,
            ["--help" | "-h"] => println!("{USAGE}"),
            _ => race_all(&arguments).await?,
        }
        Ok(())
    })
}

async fn race_all(arguments: &[&str]) -> Result<(), Failure> {
    let (mut arguments, mut rounds, mut only, mut size) = (arguments.iter().copied(), 5, "", Size::FULL);
    while let Some(option) = arguments.next() {
        match option {
            "--rounds" => rounds = arguments.next().and_then(|count| count.parse().ok()).ok_or(USAGE)?,
            "--only" => only = arguments.next().ok_or(USAGE)?,
            "--smoke" => (rounds, size) = (1, Size::SMOKE),
            _ => return Err(USAGE.into()),
        }
    }
    let chosen: Vec<_> = SCENARIOS.into_iter().filter(|(name, _)| name.starts_with(only)).collect();
    if rounds == 0 || chosen.is_empty() {
        return Err(USAGE.into());
    }
    print_row(["scenario", "median (minimum to maximum)", Septa::NAME, RustLibp2p::NAME, "septa / rust-libp2p"]);
    for (name, scenario) in chosen {
        let sides = race(scenario, rounds, &size).await.map_err(|failure| format!("{name}: {failure}"))?;
        for (index, (unit, _)) in sides[0][0].iter().enumerate() {
            let [ours, theirs]: [Vec<f64>; 2] =
                sides.each_ref().map(|side| side.iter().map(|round| round[index].1).collect());
            print_row([name, unit, &summary(&ours), &summary(&theirs), &summary(&ratios(&ours, &theirs))]);
        }
    }
    Ok(())
}

/// Returns the figures of each round, for Septa and for rust-libp2p. They take turns at going first.
async fn race(scenario: Scenario, rounds: usize, size: &Size) -> Result<[Vec<Vec<Figure>>; 2], Failure> {
    let mut sides = [Vec::new(), Vec::new()];
    for side in [0, 1, 1, 0].into_iter().cycle().take(2 * rounds) {
        let name = [Septa::NAME, RustLibp2p::NAME][side];
        sides[side].push(scenario.run(name, size).await.map_err(|failure| format!("{name}: {failure}"))?);
    }
    Ok(sides)
}

fn print_row([scenario, unit, ours, theirs, ratio]: [&str; 5]) {
    println!("{scenario:<13}{unit:<30}{ours:<28}{theirs:<28}{ratio}");
}
