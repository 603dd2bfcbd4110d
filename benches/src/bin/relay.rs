//! Compares a relayed connection with its two direct legs, over loopback TCP. See `benches/README.md`.
#![allow(clippy::disallowed_methods, reason = "a benchmark runs threads and reads the clock")]

use std::time::{Duration, Instant};

use clap::Parser;
use futures_util::{AsyncReadExt as _, future::try_join_all};
use septa_core::{Identity, Multiaddr, ProtocolId, connection::DialSecurity};
use septa_driver::{Connection, Node, NodeBuilder, Runtime as _, Stream, nat::RelayConfig};
use septa_race_scenarios::{Failure, READ_LEN, cpu_time, median, ratios, summary};
use septa_tokio::TokioRuntime;
use tokio::runtime::{Builder, Runtime};

const SINK: ProtocolId = ProtocolId::from_static("/sink/1");
const ROWS: [&str; 4] = ["source to relay", "relay to target", "both legs at once, the slower", "relayed"];

/// Compares a relayed connection with its two direct legs
#[derive(Parser)]
struct Arguments {
    /// Rounds; the rows are compared round by round
    #[arg(long, default_value_t = 11, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Duration of a run
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Worker threads of each node
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=64))]
    workers: u8,
    /// Use TLS instead of Noise, on the legs and through the circuit
    #[arg(long)]
    tls: bool,
}

/// A node on a runtime of its own, which counts the bytes of each stream and answers with their number.
struct CountingNode {
    node: Node,
    addr: Multiaddr,
    runtime: Runtime,
}

impl CountingNode {
    fn start(workers: u8, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Result<Self, Failure> {
        let runtime = Builder::new_multi_thread().worker_threads(workers.into()).enable_all().build()?;
        let _entered = runtime.enter();
        let builder = Node::builder(Identity::generate(TokioRuntime::current()?.seed())).hole_punching(false);
        let node = septa_tokio::build_node(configure(builder))?;
        let mut streams = node.accept(SINK)?;
        runtime.spawn(async move {
            while let Some(inbound) = streams.next().await {
                tokio::spawn(count(inbound.stream));
            }
        });
        let addr = runtime.block_on(node.bind("/ip4/127.0.0.1/tcp/0"))?;
        Ok(Self { node, addr, runtime })
    }

    fn connect(&self, addr: &Multiaddr) -> Result<(&Self, Connection), Failure> {
        Ok((self, self.runtime.block_on(self.node.connect_to(addr))?))
    }
}

async fn count(mut stream: Stream) -> Result<(), Failure> {
    let (mut buffer, mut total) = (vec![0; READ_LEN], 0_u64);
    while let len @ 1.. = stream.read(&mut buffer).await? {
        total += len as u64;
    }
    stream.send(&total.to_be_bytes()).await?;
    Ok(stream.finish()?)
}

/// Sends for `time`. Returns the gigabytes that the receiver confirms, and the seconds until it does.
async fn send(connection: Connection, time: Duration) -> Result<(f64, f64), Failure> {
    let (mut stream, block) = (connection.open_stream(&[SINK]).await?, vec![7; READ_LEN]);
    let (start, mut sent, mut confirmed) = (Instant::now(), 0, [0; 8]);
    while start.elapsed() < time {
        stream.send(&block).await?;
        sent += block.len() as u64;
    }
    stream.finish()?;
    stream.read_exact(&mut confirmed).await?;
    if u64::from_be_bytes(confirmed) != sent {
        return Err(format!("{sent} bytes were sent, but not as many received").into());
    }
    Ok((sent as f64 / 1e9, start.elapsed().as_secs_f64()))
}

/// Sends on all connections at once. Returns the MB/s of the slowest, and the CPU seconds for each GB of all.
fn measure(senders: &[&(&CountingNode, Connection)], time: Duration) -> Result<(f64, f64), Failure> {
    let before = cpu_time()?;
    let tasks = senders.iter().map(|(host, connection)| host.runtime.spawn(send(connection.clone(), time)));
    let results = senders[0].0.runtime.block_on(try_join_all(tasks))?.into_iter().collect::<Result<Vec<_>, _>>()?;
    let slowest = results.iter().map(|(gigabytes, seconds)| gigabytes * 1e3 / seconds).fold(f64::NAN, f64::min);
    let gigabytes: f64 = results.iter().map(|(gigabytes, _)| gigabytes).sum();
    Ok((slowest, (cpu_time()? - before).as_secs_f64() / gigabytes))
}

fn main() -> Result<(), Failure> {
    let Arguments { rounds, seconds, workers, tls } = Arguments::parse();
    let security = if tls { DialSecurity::Tls } else { DialSecurity::Noise };
    let time = Duration::try_from_secs_f64(seconds)?;
    let unlimited = RelayConfig { circuit_duration: None, circuit_bytes: None, ..RelayConfig::default() };
    let relay = CountingNode::start(workers, |node| node.dial_security(security).serve_relay(unlimited))?;
    let target = CountingNode::start(workers, |node| node.dial_security(security).relays([relay.addr.clone()]))?;
    let source = CountingNode::start(workers, |node| node.dial_security(security))?;
    let circuit = source.connect(&target.runtime.block_on(target.node.relay_addrs())?[0])?;
    if circuit.1.path().circuit().is_none() {
        return Err("the connection is not relayed".into());
    }
    let (first, second) = (source.connect(&relay.addr)?, relay.connect(&target.addr)?);

    let (mut rates, mut costs) = ([const { Vec::new() }; 4], [const { Vec::new() }; 4]);
    for round in 0..=rounds {
        for (row, senders) in [&[&first][..], &[&second], &[&first, &second], &[&circuit]].into_iter().enumerate() {
            let (rate, cost) = measure(senders, time)?;
            // The first round grows the windows.
            if round > 0 {
                rates[row].push(rate);
                costs[row].push(cost);
            }
        }
    }
    for (row, name) in ROWS.iter().enumerate() {
        println!("{name:30} {:6.0} MB/s {:6.2} CPU s/GB", median(&rates[row]), median(&costs[row]));
    }
    let slower: Vec<f64> = rates[0].iter().zip(&rates[1]).map(|(first, second)| first.min(*second)).collect();
    println!("relayed / the slower leg alone    {}", summary(&ratios(&rates[3], &slower)));
    println!("relayed / the slower leg of both  {}", summary(&ratios(&rates[3], &rates[2])));
    Ok(())
}
