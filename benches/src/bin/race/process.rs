//! Runs one variant in one or two processes, which are controlled line by line.

use std::{
    collections::BTreeMap,
    error::Error,
    io::{BufRead, BufReader, Write},
    path::PathBuf,
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{Receiver, RecvTimeoutError, channel},
    time::{Duration, Instant},
};

use clap::Args;
use septa_race_scenarios::{Scenario, node::time_limit};

use crate::{
    line::{Line, Place},
    variant::{Program, Variant},
};

/// The named measurements of both ends.
#[derive(Default)]
pub(crate) struct Run {
    pub(crate) client: BTreeMap<String, f64>,
    /// Empty if there was only one process.
    pub(crate) server: BTreeMap<String, f64>,
}

impl Run {
    pub(crate) fn client(&self, name: &str) -> f64 {
        self.client.get(name).copied().unwrap_or(f64::NAN)
    }

    pub(crate) fn server(&self, name: &str) -> f64 {
        self.server.get(name).copied().unwrap_or(f64::NAN)
    }

    /// CPU seconds of all processes.
    pub(crate) fn cpu(&self) -> f64 {
        self.client("cpu_s") + self.server.get("cpu_s").copied().unwrap_or_default()
    }
}

/// The programs that other workspaces build.
#[derive(Args, Clone)]
pub(crate) struct Programs {
    /// Path of the binary built from `benches/peers`
    #[arg(long, value_name = "FILE")]
    rust_libp2p: Option<PathBuf>,
    /// Path of the binary built from `benches/rivals`
    #[arg(long, value_name = "FILE")]
    rivals: Option<PathBuf>,
}

/// The settings for starting processes.
pub(crate) struct Processes {
    this: PathBuf,
    programs: Programs,
    pub(crate) workers: String,
    pub(crate) length: Duration,
}

impl Processes {
    pub(crate) fn new(programs: Programs, workers: u32, length: Duration) -> Result<Self, Box<dyn Error>> {
        Ok(Self { this: std::env::current_exe()?, programs, workers: workers.to_string(), length })
    }

    pub(crate) fn run(&self, variant: Variant, scenario: Scenario, line: Option<Line>) -> Result<Run, Box<dyn Error>> {
        let run = if let Some(line) = line {
            // Each run has a new line, so it inherits neither a queue nor what the kernel has learned of the path.
            let line = Node::start("line", line.command(), self.time_limit())?;
            line.expect("ready")?;
            self.two(variant, scenario, Place::Near(line.child.id()), Place::Far(line.child.id()))?
        } else if scenario == Scenario::RoundTripOneProcess {
            self.one(variant, scenario)?
        } else {
            self.two(variant, scenario, Place::Loopback, Place::Loopback)?
        };
        check(&run, scenario)?;
        Ok(run)
    }

    fn one(&self, variant: Variant, scenario: Scenario) -> Result<Run, Box<dyn Error>> {
        let seconds = self.length.as_secs_f64().to_string();
        let mut node =
            self.start("both ends", Place::Loopback, variant, &["both", scenario.name(), &self.workers, &seconds])?;
        node.expect("ready")?;
        node.order("go")?;
        let run = Run { client: node.results()?, ..Run::default() };
        node.end()?;
        Ok(run)
    }

    fn two(&self, variant: Variant, scenario: Scenario, near: Place, far: Place) -> Result<Run, Box<dyn Error>> {
        let seconds = self.length.as_secs_f64().to_string();
        let mut server = self.start("server", far, variant, &["serve", scenario.name(), &self.workers])?;
        let address = server.expect("listening")?;
        let dial = ["dial", scenario.name(), &self.workers, &address, &seconds];
        let mut client = self.start("client", near, variant, &dial)?;
        client.expect("ready")?;
        server.order("mark")?;
        server.expect("marked")?;
        client.order("go")?;
        let client_results = client.results()?;
        server.order("report")?;
        let run = Run { client: client_results, server: server.results()? };
        if scenario == Scenario::Upload {
            // Draining the buffers can take longer than the run. The server goes first, or it would report the cut.
            drop(server);
            return Ok(run);
        }
        client.end()?;
        server.end()?;
        Ok(run)
    }

    pub(crate) fn start(
        &self,
        name: &'static str,
        place: Place,
        variant: Variant,
        arguments: &[&str],
    ) -> Result<Node, Box<dyn Error>> {
        let mut command = self.command(place, variant)?;
        command.args(arguments);
        Node::start(name, command, self.time_limit())
    }

    pub(crate) fn time_limit(&self) -> Duration {
        time_limit(self.length)
    }

    fn command(&self, place: Place, variant: Variant) -> Result<Command, Box<dyn Error>> {
        let Programs { rust_libp2p, rivals } = &self.programs;
        let name = variant.to_string();
        let (program, arguments): (_, &[&str]) = match variant.program() {
            Program::This => (&self.this, &["node", &name, "--"]),
            Program::RustLibp2p => (
                rust_libp2p.as_ref().ok_or("--rust-libp2p must name the program")?,
                if variant == Variant::RustLibp2pQuic { &["quic"] } else { &[] },
            ),
            Program::Rivals => (rivals.as_ref().ok_or("--rivals must name the program")?, &[&name]),
        };
        let mut command = place.command(program);
        command.args(arguments);
        Ok(command)
    }
}

/// Checks that nothing failed and that the counts of both ends match.
fn check(run: &Run, scenario: Scenario) -> Result<(), Box<dyn Error>> {
    for (end, failed) in [("client", run.client.get("failed")), ("server", run.server.get("failed"))] {
        if let Some(failed) = failed.filter(|failed| **failed > 0.0) {
            return Err(format!("{failed} failures at the {end}").into());
        }
    }
    let (counted, seen) = match scenario {
        Scenario::Connections => (run.client("count"), run.server("accepted")),
        Scenario::Streams1 | Scenario::Streams16 => (run.client("count"), run.server("served")),
        _ if scenario.makes_calls() => (run.client("count"), run.server("served")),
        Scenario::Idle => (run.client("held"), run.server("open")),
        // The client itself checks the data it sent against the echo or the server's reported count.
        _ => return Ok(()),
    };
    if counted != seen || counted == 0.0 {
        return Err(format!("the client counted {counted}, the server {seen}").into());
    }
    Ok(())
}

/// A child process, killed on drop.
pub(crate) struct Node {
    name: &'static str,
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Receiver<String>,
    limit: Duration,
}

impl Node {
    fn start(name: &'static str, mut command: Command, limit: Duration) -> Result<Self, Box<dyn Error>> {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(|error| format!("cannot start {:?}: {error}", command.get_program()))?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take().ok_or("a pipe was asked for")?);
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            let lines = BufReader::new(stdout).lines().map_while(Result::ok);
            lines.take_while(|line| sender.send(line.clone()).is_ok()).for_each(drop);
        });
        Ok(Self { name, child, stdin, lines, limit })
    }

    pub(crate) fn order(&mut self, order: &str) -> Result<(), Box<dyn Error>> {
        let stdin = self.stdin.as_mut().ok_or("standard input was closed")?;
        writeln!(stdin, "{order}").map_err(|error| format!("the {} takes no orders: {error}", self.name).into())
    }

    /// Reads the next line, which must start with `word`, and returns the rest of it.
    pub(crate) fn expect(&self, word: &str) -> Result<String, Box<dyn Error>> {
        let (first, rest) = self.line(word)?;
        if first != word {
            return Err(format!("the {} said '{first} {rest}' instead of '{word}'", self.name).into());
        }
        Ok(rest)
    }

    pub(crate) fn results(&self) -> Result<BTreeMap<String, f64>, Box<dyn Error>> {
        let mut results = BTreeMap::new();
        loop {
            let (word, rest) = self.line("done")?;
            match (word.as_str(), rest.split_once(' ')) {
                ("done", _) => return Ok(results),
                ("result", Some((name, value))) => results.insert(name.to_owned(), value.parse()?),
                _ => return Err(format!("the {} said '{word} {rest}' instead of a result", self.name).into()),
            };
        }
    }

    fn line(&self, awaited: &str) -> Result<(String, String), Box<dyn Error>> {
        let line = match self.lines.recv_timeout(self.limit) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => {
                return Err(format!("no '{awaited}' from the {} within {:?}", self.name, self.limit).into());
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err(format!("the {} ended before '{awaited}'", self.name).into());
            }
        };
        let (word, rest) = line.split_once(' ').unwrap_or((&line, ""));
        if word == "error" {
            return Err(format!("the {}: {rest}", self.name).into());
        }
        Ok((word.to_owned(), rest.to_owned()))
    }

    /// Stops the process gracefully.
    pub(crate) fn end(mut self) -> Result<(), Box<dyn Error>> {
        drop(self.stdin.take());
        let started = Instant::now();
        while started.elapsed() < self.limit {
            if let Some(status) = self.child.try_wait()? {
                let text = || format!("the {} ended with {status}", self.name);
                return if status.success() { Ok(()) } else { Err(text().into()) };
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Err(format!("the {} did not end within {:?}", self.name, self.limit).into())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
