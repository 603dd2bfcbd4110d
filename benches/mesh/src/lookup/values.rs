//! Gets of values in the network of the lookups.

use std::time::Duration;

use septa_race_scenarios::{Failure, percentile};

use super::{Network, PROCESSES, SILENT, contestants, node::GET_SPACING};
use crate::options::Options;

/// Without a quorum, a get ends when the 20 closest live servers have responded.
const QUORUMS: [&str; 3] = ["none", "3", "1"];

pub(crate) async fn race(options: &Options) -> Result<(), Failure> {
    let (size, variants) = contestants(options);
    println!("\nvalues: {size} nodes");
    println!(
        "{:<18}{:<8}{:<8}{:>6}{:>12}{:>12}{:>12}{:>8}",
        "", "silent", "quorum", "gets", "median ms", "p95 ms", "mean ms", "failed"
    );
    for variant in variants {
        let mut network =
            Network::start(variant, size, "put").await.map_err(|failure| format!("{variant}: {failure}"))?;
        let rounds = if options.smoke { 1 } else { QUORUMS.len() };
        let mut tallies = <[Tally; QUORUMS.len()]>::default();
        for round in 0..rounds {
            network.get_values(round, PROCESSES, &mut tallies).await?;
        }
        print(variant, 0, tallies)?;

        // libp2p-kad would make a test wait for its timeouts.
        if !options.smoke {
            network.hang(SILENT).await?;
            // One round, so that no node has learned from an earlier get which peers are silent.
            let mut tallies = <[Tally; QUORUMS.len()]>::default();
            network.get_values(rounds, PROCESSES - SILENT, &mut tallies).await?;
            print(variant, SILENT, tallies)?;
        }
        for process in network.processes {
            process.kill().await?;
        }
    }
    Ok(())
}

#[derive(Default)]
struct Tally {
    times: Vec<Duration>,
    failed: usize,
}

impl Network {
    /// Lets each node of the first `alive` processes get one value that it has not asked for before.
    async fn get_values(&mut self, round: usize, alive: usize, tallies: &mut [Tally]) -> Result<(), Failure> {
        let size = self.ids.len();
        let name = |node: usize| ((node + size / 2 + round) % size).to_string();
        let kind = |node: usize| (node + round) % QUORUMS.len();
        for (first, process) in self.processes[..alive].iter_mut().enumerate() {
            let gets = (first..size).step_by(PROCESSES).map(|node| format!(" {} {}", name(node), QUORUMS[kind(node)]));
            process.write(&format!("get{}", String::from_iter(gets))).await?;
            tokio::time::sleep(GET_SPACING / u32::try_from(alive)?).await;
        }

        for node in (0..size).filter(|node| node % PROCESSES < alive) {
            let line = self.processes[node % PROCESSES].read().await?;
            let (micros, value) = line.split_once(' ').ok_or("a get has no time")?;
            let tally = &mut tallies[kind(node)];
            tally.times.push(Duration::from_micros(micros.parse()?));
            tally.failed += usize::from(value != name(node));
        }
        Ok(())
    }
}

fn print(variant: &str, silent: usize, tallies: [Tally; QUORUMS.len()]) -> Result<(), Failure> {
    let silent = format!("{} %", 100 * silent / PROCESSES);
    for (quorum, Tally { mut times, failed }) in QUORUMS.into_iter().zip(tallies) {
        let gets = times.len();
        if failed == gets {
            return Err(format!("{variant}: no get succeeded").into());
        }

        times.sort();
        let [median, p95] = [50, 95].map(|rank| percentile(&times, rank).unwrap_or_default().as_secs_f64() * 1e3);
        let mean = times.iter().sum::<Duration>().as_secs_f64() * 1e3 / gets as f64;
        println!("{variant:<18}{silent:<8}{quorum:<8}{gets:>6}{median:>12.1}{p95:>12.1}{mean:>12.1}{failed:>8}");
    }
    Ok(())
}
