//! One round of each race.

use std::{ops::Range, time::Duration};

use futures::future::try_join_all;
use septa_core::{Identity, Seed, crypto::AwsLc};
use septa_mesh::gossip::wire::{self, RpcBuilder};
use septa_race_scenarios::Failure;
use tokio::time::{sleep, timeout};

use crate::{
    feeder::{Feeder, frame},
    implementation::{MESSAGE_LEN, TIMEOUT, topic},
    process::Process,
};

const TIMED: &str = "gossip-race";
const COUNTED: &str = "gossip-race-counting";

pub(crate) const SCENARIOS: [(&str, Scenario); 7] = [
    ("copies-1", Scenario::Receive { copies: 1, authors: 16 }),
    ("copies-3", Scenario::Receive { copies: 3, authors: 16 }),
    ("copies-6", Scenario::Receive { copies: 6, authors: 16 }),
    ("new-authors", Scenario::Receive { copies: 1, authors: usize::MAX }),
    ("latency", Scenario::Latency),
    ("rate", Scenario::Rate),
    ("memory", Scenario::Memory),
];

/// A unit and a value.
pub(crate) type Figure = (&'static str, f64);

#[derive(Clone, Copy)]
pub(crate) enum Scenario {
    Receive { copies: usize, authors: usize },
    Latency,
    Rate,
    Memory,
}

/// The amount of work in a round.
pub(crate) struct Size {
    received: usize,
    nodes: usize,
    published: usize,
    /// The nodes, the milliseconds of a step and the highest rate to try.
    rate: &'static str,
    peers: usize,
    /// Time for heartbeats and for releasing buffers, before the heap is read.
    rest: Duration,
}

impl Size {
    pub(crate) const FULL: Self = Self {
        received: 3000,
        nodes: 64,
        published: 64,
        rate: "20 2000 1000000",
        peers: 1000,
        rest: Duration::from_millis(1200),
    };
    pub(crate) const SMOKE: Self =
        Self { received: 10, nodes: 4, published: 4, rate: "4 50 200", peers: 3, rest: Duration::ZERO };
}

impl Scenario {
    pub(crate) async fn run(self, implementation: &str, size: &Size) -> Result<Vec<Figure>, Failure> {
        Ok(match self {
            Self::Receive { copies, authors } => {
                vec![("CPU µs per message", receive(implementation, copies, authors, size.received).await? * 1e6)]
            }
            Self::Latency => {
                let command = format!("latency {} {}", size.nodes, size.published);
                let [median, tail, cpu, mesh] = Process::start(TIMED, implementation)?.ask(&command)?;
                vec![
                    ("p50 ms", median * 1e3),
                    ("p99 ms", tail * 1e3),
                    ("CPU µs per delivery", cpu * 1e6),
                    ("peers in a mesh", mesh),
                ]
            }
            Self::Rate => {
                let [rate] = Process::start(TIMED, implementation)?.ask(&format!("rate {}", size.rate))?;
                vec![("messages a second", rate)]
            }
            Self::Memory => {
                let (all, bare) =
                    (heap_per_peer(implementation, 100, size).await?, heap_per_peer(implementation, 0, size).await?);
                vec![("KiB per peer, gossip", (all - bare) / 1024.0), ("KiB per peer, with connection", all / 1024.0)]
            }
        })
    }
}

/// Returns the CPU seconds for a message that arrives `copies` times.
async fn receive(implementation: &str, copies: usize, authors: usize, count: usize) -> Result<f64, Failure> {
    let mut process = Process::start(TIMED, implementation)?;
    process.tell("start 1")?;
    let mut feeders = Vec::new();
    for _ in 0..copies {
        let feeder = Feeder::connect(&mut process).await?;
        feeders.push((feeder.open().await?, feeder));
    }
    let mut seed = Seed::from_bytes([1; 32]);
    let authors: Vec<_> = (0..authors.min(2 * count)).map(|_| Identity::generate(seed.child("author"))).collect();
    let message = |number: usize| {
        let signed = wire::signed(
            &authors[number % authors.len()],
            &AwsLc,
            number as u64,
            topic(0).as_bytes(),
            &[0; MESSAGE_LEN],
        );
        frame(RpcBuilder::new().message(&signed))
    };
    let mut measure = async |numbers: Range<usize>| -> Result<f64, Failure> {
        let common: Vec<u8> = numbers.clone().flat_map(message).collect();
        // Each peer ends with a message of its own, whose delivery shows that its copies were processed.
        let scripts: Vec<_> = (numbers.end..).take(copies).map(|last| [&common[..], &message(last)].concat()).collect();
        let [before] = process.ask("cpu")?;
        let writes = feeders.iter_mut().zip(&scripts).map(|((stream, _), script)| stream.send(script));
        timeout(TIMEOUT, try_join_all(writes)).await??;
        process.tell(&format!("receive {}", numbers.len() + copies))?;
        let [after] = process.ask("cpu")?;
        Ok((after - before) / numbers.len() as f64)
    };
    let warm_up = 1..1 + count / 10;
    let first = warm_up.end + copies;
    measure(warm_up).await?;
    measure(first..first + count).await
}

/// Returns the bytes that a node allocates for each peer that shares its `topics`.
async fn heap_per_peer(implementation: &str, topics: usize, size: &Size) -> Result<f64, Failure> {
    let mut process = Process::start(COUNTED, implementation)?;
    process.tell(&format!("start {topics}"))?;
    let hello =
        frame((0..topics).fold(&mut RpcBuilder::new(), |rpc, number| rpc.subscription(topic(number).as_bytes(), true)));
    let ([before], mut feeders, mut streams) = (process.ask("heap")?, Vec::new(), Vec::new());
    for _ in 0..size.peers {
        let feeder = Feeder::connect(&mut process).await?;
        if topics > 0 {
            let mut stream = feeder.open().await?;
            stream.send(&hello).await?;
            streams.push(stream);
        }
        feeders.push(feeder);
    }
    process.tell(&format!("peers {} {}", size.peers, size.peers * topics))?;
    sleep(size.rest).await;
    let [after] = process.ask("heap")?;
    Ok((after - before) / size.peers as f64)
}
