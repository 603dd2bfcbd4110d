//! Lookups in a DHT whose nodes run in ten processes, before and after three of them hang.

mod node;
mod rust_libp2p;
mod septa;
pub(crate) mod values;

use std::time::Duration;

use septa_core::PeerId;
use septa_driver::dht::Key;
use septa_race_scenarios::{Failure, percentile};

use crate::{
    options::Options,
    process::{Process, role},
};

const SEPTA: &str = "septa";
const STOCK: &str = "libp2p-kad";
const TUNED: &str = "libp2p-kad-tuned";
const PROCESSES: usize = 10;
const SILENT: usize = 3;
const K: usize = 20;

/// Runs the nodes of one process.
pub(crate) async fn host(variant: &str) -> Result<(), Failure> {
    match variant {
        SEPTA => node::obey(septa::start).await,
        _ => node::obey(async || rust_libp2p::start(variant == TUNED).await).await,
    }
}

/// The number of nodes, and the variants.
fn contestants(options: &Options) -> (usize, &'static [&'static str]) {
    // On a busy machine, the short timeouts of the tuned variant would make a test fail.
    if options.smoke { (PROCESSES, &[SEPTA, STOCK]) } else { (200, &[SEPTA, STOCK, TUNED]) }
}

pub(crate) async fn race(options: &Options) -> Result<(), Failure> {
    let (size, variants) = contestants(options);
    println!("\ndht: {size} nodes");
    println!(
        "{:<18}{:<8}{:<10}{:>12}{:>12}{:>14}{:>14}",
        "", "silent", "lookup", "median ms", "p95 ms", "best found %", "all found %"
    );
    for variant in variants {
        let mut network =
            Network::start(variant, size, "provide").await.map_err(|failure| format!("{variant}: {failure}"))?;
        for silent in [0, SILENT] {
            let [holder, closest] = network.measure(silent).await.map_err(|failure| format!("{variant}: {failure}"))?;
            for (lookup, tally) in [("holder", holder), ("closest", closest)] {
                println!("{variant:<18}{:<8}{lookup:<10}{}", format!("{} %", 100 * silent / PROCESSES), tally.row());
            }
        }
        for process in network.processes {
            process.kill().await?;
        }
    }
    Ok(())
}

/// Node `n` runs in process `n % PROCESSES`, so the silent nodes are as old as the others.
struct Network {
    processes: Vec<Process>,
    ids: Vec<PeerId>,
}

impl Network {
    /// Node `n` provides or puts the name `n`, according to `verb`.
    async fn start(variant: &str, size: usize, verb: &str) -> Result<Self, Failure> {
        let processes = (0..PROCESSES).map(|_| Process::start(role("nodes")?.arg(variant)));
        let mut network = Self { processes: processes.collect::<Result<_, _>>()?, ids: Vec::new() };
        let mut previous = String::new();
        for node in 0..size {
            previous = network.ask(node, &format!("start {previous}")).await?;
            network.ids.push(node::id_of(&previous).parse()?);
        }
        for node in 0..size {
            network.ask(node, &format!("{verb} {} {node}", node / PROCESSES)).await?;
        }
        Ok(network)
    }

    async fn ask(&mut self, node: usize, command: &str) -> Result<String, Failure> {
        let process = &mut self.processes[node % PROCESSES];
        process.write(command).await?;
        process.read().await
    }

    async fn hang(&mut self, silent: usize) -> Result<(), Failure> {
        for process in PROCESSES - silent..PROCESSES {
            self.ask(process, "hang").await?;
        }
        Ok(())
    }

    /// Lets `silent` processes hang. Each other node then looks for the holder of a key, and for its closest peers.
    async fn measure(&mut self, silent: usize) -> Result<[Tally; 2], Failure> {
        let (size, alive) = (self.ids.len(), PROCESSES - silent);
        self.hang(silent).await?;
        // A key that this node has not looked up before.
        let wanted_by = |node: usize| (node + size / 2 + silent) % size;
        for (first, process) in self.processes[..alive].iter_mut().enumerate() {
            let names: Vec<_> = (first..size).step_by(PROCESSES).map(|node| wanted_by(node).to_string()).collect();
            process.write(&format!("find {}", names.join(" "))).await?;
            tokio::time::sleep(node::SPACING / u32::try_from(alive)?).await;
        }
        let seekers = || (0..size).filter(|node| node % PROCESSES < alive);
        let [mut holder, mut closest] = <[Tally; 2]>::default();
        for node in seekers() {
            let key = Key::sha256(wanted_by(node).to_string().as_bytes());
            let mut others: Vec<usize> = (0..size).filter(|other| *other != node).collect();
            others.sort_by_cached_key(|other| key.distance(&self.ids[*other]));
            let live = others.iter().take(K).filter(|other| *other % PROCESSES < alive);
            let process = &mut self.processes[node % PROCESSES];
            holder.add(&process.read().await?, &[self.ids[wanted_by(node)]])?;
            closest.add(&process.read().await?, &live.map(|other| self.ids[*other]).collect::<Vec<_>>())?;
        }
        if holder.best == 0 || closest.best == 0 {
            return Err("no lookup succeeded".into());
        }
        Ok([holder, closest])
    }
}

#[derive(Default)]
struct Tally {
    times: Vec<Duration>,
    /// Lookups that returned the first of their expected peers.
    best: usize,
    returned: usize,
    expected: usize,
}

impl Tally {
    fn add(&mut self, answer: &str, expected: &[PeerId]) -> Result<(), Failure> {
        let (micros, peers) = answer.split_once(' ').ok_or("a lookup has no time")?;
        let returned = |peer: &&PeerId| peers.contains(&peer.to_string());
        self.times.push(Duration::from_micros(micros.parse()?));
        self.best += expected.iter().take(1).filter(returned).count();
        self.returned += expected.iter().filter(returned).count();
        self.expected += expected.len();
        Ok(())
    }

    fn row(mut self) -> String {
        self.times.sort();
        let [median, p95] = [50, 95].map(|rank| percentile(&self.times, rank).unwrap_or_default().as_secs_f64() * 1e3);
        let [best, all] = [(self.best, self.times.len()), (self.returned, self.expected)]
            .map(|(part, whole)| 100.0 * part as f64 / whole as f64);
        format!("{median:>12.1}{p95:>12.1}{best:>14.1}{all:>14.1}")
    }
}
