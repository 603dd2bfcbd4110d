//! Measures how throughput and memory change with the number of connections and of streams.

use std::{
    collections::BTreeMap,
    error::Error,
    time::{Duration, Instant},
};

use crate::{
    line::Place,
    metrics::SCALE,
    process::{Node, Processes, Run},
    table::Outcome,
    variant::Variant,
};

/// The measurement lasts until at least this much has arrived per stream: one turn of each.
const CYCLE_BYTES: f64 = 256.0 * 1024.0;
/// Page faults dominate at first, while buffers grow to their final size.
const WARM_UP_CYCLES: f64 = 3.0;

/// The quantity that grows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Axis {
    /// Connections between two nodes, with one stream each.
    Connections,
    /// Streams on one connection.
    Streams,
}

impl Axis {
    pub(crate) const ALL: [Self; 2] = [Self::Connections, Self::Streams];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Streams => "streams",
        }
    }

    pub(crate) fn counts(self) -> [u32; 5] {
        match self {
            Self::Connections => [1, 10, 100, 1000, 5000],
            Self::Streams => [1, 10, 100, 1000, 10_000],
        }
    }

    pub(crate) fn takes(self, variant: Variant) -> bool {
        matches!(variant, Variant::Septa | Variant::SeptaTls) || (variant == Variant::Tcp && self == Self::Connections)
    }
}

/// All variants at one count.
pub(crate) struct Point {
    pub(crate) axis: Axis,
    pub(crate) count: u32,
    pub(crate) outcomes: Vec<Outcome>,
}

impl Point {
    pub(crate) fn new(axis: Axis, count: u32, variants: &[Variant]) -> Self {
        let variants = variants.iter().filter(|variant| axis.takes(**variant));
        Self { axis, count, outcomes: variants.map(|variant| Outcome::new(*variant, SCALE)).collect() }
    }

    pub(crate) fn name(&self) -> String {
        format!("{}={}", self.axis.name(), self.count)
    }

    /// Adds a round to each variant.
    pub(crate) fn measure(&mut self, processes: &Processes) -> Result<(), Box<dyn Error>> {
        let name = self.name();
        for outcome in &mut self.outcomes {
            let run = run(processes, outcome.variant, self.axis, self.count);
            outcome.add(&run.map_err(|error| format!("{} {name}: {error}", outcome.variant))?);
        }
        Ok(())
    }
}

fn run(processes: &Processes, variant: Variant, axis: Axis, count: u32) -> Result<Run, Box<dyn Error>> {
    let [connections, streams] = if axis == Axis::Connections { [count, 1] } else { [1, count] }.map(|n| n.to_string());
    let mut server = processes.start("server", Place::Loopback, variant, &["scale-serve", &processes.workers])?;
    let address = server.expect("listening")?;
    let dial = ["scale-dial", &processes.workers, &address, &connections, &streams];
    let mut client = processes.start("client", Place::Loopback, variant, &dial)?;
    client.expect("ready")?;
    let empty = sample(&mut client, &mut server)?;
    ask(&mut client, "open")?;
    let silent = sample(&mut client, &mut server)?;
    ask(&mut client, "push")?;
    let cycle = CYCLE_BYTES * f64::from(count);
    wait(&mut server, processes.length / 4, WARM_UP_CYCLES * cycle, processes.time_limit())?;
    let before = sample(&mut client, &mut server)?;
    wait(&mut server, processes.length, before.server("bytes") + cycle, processes.time_limit())?;
    let after = sample(&mut client, &mut server)?;
    let sent = ask(&mut client, "finish")?;
    let end = Run { client: sent, server: ask(&mut server, "count")? };
    let (sent, read, failed) = (end.client("bytes"), end.server("bytes"), end.server("failed"));
    if sent != read || failed > 0.0 {
        return Err(format!("sent {sent} bytes, the server read {read} and had {failed} failures").into());
    }
    client.end()?;
    server.end()?;

    let resident = |run: &Run| run.client("resident_kib") + run.server("resident_kib");
    // Under load the two processes answer at different times, so each has its own clock.
    let rate = |of: fn(&Run, &str) -> f64, name| {
        (of(&after, name) - of(&before, name)) / (of(&after, "seconds") - of(&before, "seconds"))
    };
    let figures = [
        ("bytes_per_s", rate(Run::server, "bytes")),
        ("cores", rate(Run::client, "cpu_s") + rate(Run::server, "cpu_s")),
        ("open_cpu_s", (silent.cpu() - empty.cpu()) / f64::from(count)),
        ("silent_kib", (resident(&silent) - resident(&empty)) / f64::from(count)),
        ("busy_kib", (resident(&after) - resident(&empty)) / f64::from(count)),
    ];
    Ok(Run { client: figures.map(|(name, value)| (name.to_owned(), value)).into(), ..Run::default() })
}

/// Waits for `length`, and then until the server has read `bytes` in total. Fails after `limit` without progress.
fn wait(server: &mut Node, length: Duration, bytes: f64, limit: Duration) -> Result<(), Box<dyn Error>> {
    std::thread::sleep(length);
    let (mut before, mut progressed) = (0.0, Instant::now());
    loop {
        let read = ask(server, "count")?.get("bytes").copied().unwrap_or_default();
        if read >= bytes {
            return Ok(());
        } else if read > before {
            (before, progressed) = (read, Instant::now());
        } else if progressed.elapsed() > limit {
            return Err(format!("the server has read nothing for {limit:?}").into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn sample(client: &mut Node, server: &mut Node) -> Result<Run, Box<dyn Error>> {
    client.order("sample")?;
    server.order("sample")?;
    Ok(Run { client: client.results()?, server: server.results()? })
}

fn ask(node: &mut Node, order: &str) -> Result<BTreeMap<String, f64>, Box<dyn Error>> {
    node.order(order)?;
    node.results()
}
