//! Lines with a rate, a delay, a queue and loss. `interop/lab/line` builds them from network namespaces.

use std::{fmt, path::Path, process::Command};

use clap::{Args, ValueEnum};
use septa_race_scenarios::IP_VARIABLE;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../interop/lab/line");

#[derive(Args)]
pub(crate) struct LineOptions {
    /// Race on these lines instead of loopback [default: all three]
    #[arg(long, value_delimiter = ',', num_args = 0..=1, default_missing_value = "slow,lossy,long")]
    #[arg(conflicts_with_all = ["scale", "plot"])]
    lines: Vec<Named>,
    /// Race on a line with this round-trip time, in milliseconds
    #[arg(long, conflicts_with_all = ["lines", "scale", "plot"])]
    rtt_ms: Option<u32>,
    /// Race on a line that loses this percentage of the packets in each direction
    #[arg(long, conflicts_with_all = ["lines", "scale", "plot"])]
    loss: Option<f64>,
    /// The rate of the line of --rtt-ms, in Mbit/s
    #[arg(long, requires = "rtt_ms")]
    mbit: Option<f64>,
}

impl LineOptions {
    /// Returns the chosen lines. There are none for a race on loopback.
    pub(crate) fn chosen(&self) -> Vec<Line> {
        if self.rtt_ms.is_none() && self.loss.is_none() {
            return self.lines.iter().map(Named::line).collect();
        }
        vec![Line {
            mbit: self.mbit.unwrap_or(f64::INFINITY),
            rtt_ms: self.rtt_ms.unwrap_or_default(),
            loss: self.loss.unwrap_or_default(),
        }]
    }
}

#[derive(Clone, ValueEnum)]
enum Named {
    /// 5 Mbit/s, 50 ms
    Slow,
    /// 30 Mbit/s, 50 ms, 1 % loss
    Lossy,
    /// 200 Mbit/s, 200 ms
    Long,
}

impl Named {
    fn line(&self) -> Line {
        match self {
            Self::Slow => Line { mbit: 5.0, rtt_ms: 50, loss: 0.0 },
            Self::Lossy => Line { mbit: 30.0, rtt_ms: 50, loss: 1.0 },
            Self::Long => Line { mbit: 200.0, rtt_ms: 200, loss: 0.0 },
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Line {
    mbit: f64,
    rtt_ms: u32,
    /// In percent.
    loss: f64,
}

impl Line {
    /// Returns a command that builds the line, prints `ready`, and keeps the line until its input ends.
    pub(crate) fn command(self) -> Command {
        let delay_ms = f64::from(self.rtt_ms) / 2.0;
        let mut command = Command::new(SCRIPT);
        command.args([self.mbit, delay_ms, self.loss].map(|number| number.to_string()));
        command.args(["sh", "-c", "echo ready && cat"]);
        command
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} Mbit/s, {} ms, {} % loss", self.mbit, self.rtt_ms, self.loss)
    }
}

/// Where a process runs. An end of a line holds the process id of [`Line::command`].
#[derive(Clone, Copy)]
pub(crate) enum Place {
    Loopback,
    Near(u32),
    Far(u32),
}

impl Place {
    /// Returns a command that runs `program` at this place.
    pub(crate) fn command(self, program: &Path) -> Command {
        let (line, host, ip) = match self {
            Self::Loopback => return Command::new(program),
            Self::Near(line) => (line, "near", "10.3.0.1"),
            Self::Far(line) => (line, "far", "10.3.0.2"),
        };
        let mut command = Command::new("nsenter");
        command.arg("--preserve-credentials");
        command.arg(format!("--user=/proc/{line}/ns/user"));
        command.arg(format!("--net=/proc/{line}/root/run/netns/{host}"));
        command.arg(program).env(IP_VARIABLE, ip);
        command
    }
}
