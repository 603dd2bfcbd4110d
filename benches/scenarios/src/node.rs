//! A process that serves or dials, and the line protocol that controls it.
//!
//! The arguments are `serve SCENARIO WORKERS`, `dial SCENARIO WORKERS ADDRESS SECONDS`,
//! `both SCENARIO WORKERS SECONDS`, `once`, `scale-serve WORKERS` or `scale-dial WORKERS ADDRESS CONNECTIONS STREAMS`.
//! A node writes the following to standard output, in order. Brackets show the lines that it waits for on standard
//! input.
//!
//! * serving: `listening ADDRESS`, \[`mark`\], `marked`, \[`report`\], results, `done`, \[end of input\]
//! * dialing, or both: `ready`, \[`go`\], results, `done`, \[end of input\]
//! * once, for counting system calls: `listening ADDRESS`, then `echoed` after it has connected to itself and echoed
//!   one byte
//! * scaling: `listening ADDRESS` or `ready`, then results and `done` for each order. Both ends take \[`sample`\] at
//!   any time, and the server also the cheaper \[`count`\]. The client takes \[`open`\], \[`push`\] and \[`finish`\],
//!   in that order.
//!
//! A result is a line `result NAME NUMBER`. Measurement of a process starts at `mark` or `go`. On a fatal error, a node
//! writes `error TEXT` and exits.

use std::{
    io,
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{
    calls::{self, Calls},
    client::{Client, Results},
    flows::Flows,
    measure::{anonymous_kib, cpu_time, resident_kib},
    network::{Failure, Network},
    scenario::Scenario,
    server::Server,
};

/// The line that stands for the end of standard input.
const END: &str = "";
/// The delay between the last handshake and the memory measurement.
const SETTLE: Duration = Duration::from_millis(500);

/// Returns the timeout for work that should take `length`, so that a node fails instead of hanging.
pub fn time_limit(length: Duration) -> Duration {
    length * 3 + Duration::from_secs(20)
}

/// Runs a node of `N` with the arguments `args`, which exclude the program name.
pub fn main<N: Network>(args: &[String]) -> ExitCode {
    exit_code(start::<N>(args))
}

/// Works like [`main`] for a variant of typed calls, which only serves and dials.
pub fn calls_main<C: Calls>(args: &[String]) -> ExitCode {
    exit_code(start_calls::<C>(args))
}

/// Returns whether `args` are for [`calls_main`].
pub fn makes_calls(args: &[String]) -> bool {
    args.iter().any(|argument| argument.parse().is_ok_and(Scenario::makes_calls))
}

fn exit_code(outcome: Result<(), Failure>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("error {error}");
            ExitCode::FAILURE
        }
    }
}

fn start<N: Network>(args: &[String]) -> Result<(), Failure> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args[..] {
        ["serve", scenario, workers] => on_workers(workers, serve::<N>(scenario.parse()?)),
        ["dial", scenario, workers, address, seconds] => {
            let address = address.to_owned();
            on_workers(workers, dial::<N>(scenario.parse()?, address, length(seconds)?))
        }
        ["both", scenario, workers, seconds] => on_workers(workers, both::<N>(scenario.parse()?, length(seconds)?)),
        ["once"] => on_workers("1", once::<N>()),
        ["scale-serve", workers] => on_workers(workers, scale_serve::<N>()),
        ["scale-dial", workers, address, connections, streams] => {
            on_workers(workers, scale_dial::<N>(address.to_owned(), connections.parse()?, streams.parse()?))
        }
        _ => Err(format!("a node cannot be started with {args:?}").into()),
    }
}

fn start_calls<C: Calls>(args: &[String]) -> Result<(), Failure> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args[..] {
        ["serve", scenario, workers] => on_workers(workers, serve_calls::<C>(scenario.parse()?)),
        ["dial", scenario, workers, address, seconds] => {
            on_workers(workers, dial_calls::<C>(scenario.parse()?, address.to_owned(), length(seconds)?))
        }
        _ => Err(format!("calls cannot be started with {args:?}").into()),
    }
}

fn length(seconds: &str) -> Result<Duration, Failure> {
    Ok(Duration::try_from_secs_f64(seconds.parse()?)?)
}

/// Polls `node` on a worker. Polling it in `block_on` would wake another thread for every message.
fn on_workers(workers: &str, node: impl Future<Output = Result<(), Failure>> + Send + 'static) -> Result<(), Failure> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(workers.parse()?).enable_all().build()?;
    let outcome = runtime.block_on(runtime.spawn(node))?;
    // Standard input is read by a thread that cannot be stopped.
    runtime.shutdown_background();
    outcome
}

async fn serve<N: Network>(scenario: Scenario) -> Result<(), Failure> {
    let server = Server::new(scenario);
    let network = N::for_scenario(scenario)?;
    println!("listening {}", network.listen(server.clone()).await?);
    measure_server(&server).await
}

async fn serve_calls<C: Calls>(scenario: Scenario) -> Result<(), Failure> {
    let server = Server::new(scenario);
    println!("listening {}", C::listen(server.clone()).await?);
    measure_server(&server).await
}

async fn measure_server(server: &Server) -> Result<(), Failure> {
    expect("mark").await?;
    let before = server.counts();
    let usage = Usage::now()?;
    println!("marked");
    expect("report").await?;
    usage.report()?;
    println!("result anonymous_kib {}", anonymous_kib()?);
    for ((name, before), (_, now)) in before.into_iter().zip(server.counts()) {
        // `open` is a gauge, not a cumulative counter.
        let count = if name == "open" { now } else { now - before };
        println!("result {name} {count}");
    }
    println!("done");
    expect(END).await
}

async fn dial<N: Network>(scenario: Scenario, address: String, length: Duration) -> Result<(), Failure> {
    let client = Arc::new(Client { network: N::for_scenario(scenario)?, address });
    within(length, client.warm_up(scenario, length)).await?;
    println!("ready");
    expect("go").await?;
    let usage = Usage::now()?;
    let (results, held) = within(length, client.run(scenario, length)).await?;
    if scenario == Scenario::Idle {
        tokio::time::sleep(SETTLE).await;
    }
    usage.report()?;
    print(&results);
    println!("result held {}", held.len());
    println!("done");
    expect(END).await?;
    for connection in held {
        within(length, N::close(connection)).await?;
    }
    Ok(())
}

async fn dial_calls<C: Calls>(scenario: Scenario, address: String, length: Duration) -> Result<(), Failure> {
    let clients = within(length, calls::dial::<C>(scenario, &address)).await?;
    within(length, calls::run(&clients, scenario, length / 4)).await?;
    println!("ready");
    expect("go").await?;

    let usage = Usage::now()?;
    let results = within(length, calls::run(&clients, scenario, length)).await?;
    usage.report()?;
    print(&results);
    println!("done");
    expect(END).await
}

async fn both<N: Network>(scenario: Scenario, length: Duration) -> Result<(), Failure> {
    let server = Server::new(scenario);
    let serving = N::for_scenario(scenario)?;
    let address = serving.listen(server.clone()).await?;
    dial::<N>(scenario, address, length).await
}

async fn once<N: Network>() -> Result<(), Failure> {
    let serving = N::new()?;
    let address = serving.listen(Server::new(Scenario::RoundTrip)).await?;
    println!("listening {address}");
    let client = Client { network: N::new()?, address };
    let held = within(Duration::ZERO, client.echo_once()).await?;
    println!("echoed");
    drop(held);
    Ok(())
}

async fn scale_serve<N: Network>() -> Result<(), Failure> {
    let (server, network, started) = (Server::new(Scenario::Scale), N::for_scenario(Scenario::Scale)?, Instant::now());
    println!("listening {}", network.listen(server.clone()).await?);
    let counts = || server.counts().map(|(name, count)| (name, count as f64)).to_vec();
    loop {
        match next_line().await?.as_str() {
            "count" => print(&counts()),
            "sample" => print(&[counts(), sample(started)?].concat()),
            END => return Ok(()),
            line => return Err(format!("unexpected order '{line}'").into()),
        }
        println!("done");
    }
}

async fn scale_dial<N: Network>(address: String, connections: usize, streams: usize) -> Result<(), Failure> {
    let (network, started) = (N::for_scenario(Scenario::Scale)?, Instant::now());
    // The first connection also allocates what later ones share.
    Flows::open(&network, &address, 1, 1).await?.finish().await?;
    println!("ready");
    let mut flows = None;
    loop {
        match next_line().await?.as_str() {
            "sample" => print(&sample(started)?),
            "open" => flows = Some(Flows::open(&network, &address, connections, streams).await?),
            "push" => flows.as_mut().ok_or("nothing is open")?.push(),
            "finish" => println!("result bytes {}", flows.take().ok_or("nothing is open")?.finish().await?),
            END => return Ok(()),
            line => return Err(format!("unexpected order '{line}'").into()),
        }
        println!("done");
    }
}

/// Returns the usage of the process, and the time since `started`.
fn sample(started: Instant) -> Result<Results, Failure> {
    let seconds = started.elapsed().as_secs_f64();
    Ok(vec![("seconds", seconds), ("cpu_s", cpu_time()?.as_secs_f64()), ("resident_kib", anonymous_kib()?)])
}

async fn within<T>(length: Duration, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let limit = time_limit(length);
    match tokio::time::timeout(limit, work).await {
        Ok(outcome) => outcome,
        Err(_) => Err(format!("not finished within {limit:?}").into()),
    }
}

fn print(results: &Results) {
    for (name, value) in results {
        println!("result {name} {value}");
    }
}

/// The resource usage of the process at the start of the measurement.
struct Usage {
    cpu: Duration,
    resident_kib: f64,
}

impl Usage {
    fn now() -> Result<Self, Failure> {
        Ok(Self { cpu: cpu_time()?, resident_kib: resident_kib()? })
    }

    fn report(&self) -> Result<(), Failure> {
        let now = Self::now()?;
        println!("result cpu_s {}", (now.cpu - self.cpu).as_secs_f64());
        println!("result grown_kib {}", now.resident_kib - self.resident_kib);
        Ok(())
    }
}

async fn expect(order: &str) -> Result<(), Failure> {
    match next_line().await? {
        line if line == order => Ok(()),
        line => Err(format!("expected '{order}' on standard input, got '{line}'").into()),
    }
}

/// Reads a line from standard input. Returns an empty string at the end of input.
async fn next_line() -> Result<String, Failure> {
    let line = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        io::stdin().read_line(&mut line).map(|_| line)
    });
    Ok(line.await??.trim_end().to_owned())
}
