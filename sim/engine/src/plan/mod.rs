//! Fault plans and their text format.
//!
//! A [`Plan`] determines how connections behave and which faults occur when. It can be generated from a seed, printed
//! with a failure, shrunk, saved to a file and replayed:
//!
//! ```
//! # use septa_sim_engine as septa_sim;
//! use septa_sim::plan::Plan;
//!
//! let text = "\
//! seed 7
//! order seeded
//! crypto fast
//! link capacity=4096 latency=20ms read=random:100
//! heal 30s
//! at 1.5s for 300ms stall 1>2
//! at 2s reset 1-2 after=65536
//! at 3s for 10s crash 2 new
//! ";
//! let plan: Plan = text.parse()?;
//! assert_eq!(plan.faults.len(), 3);
//! assert_eq!(plan.to_string(), text);
//! # Ok::<(), septa_sim::plan::ParseError>(())
//! ```
//!
//! Each line is one statement; empty lines and those that begin with `#` are ignored. Faults can be in any order. All
//! of them must begin before the plan heals. Without a `heal` line, it heals one second after the last fault has ended.
//! Faults without any effect are refused: those with no duration or amount, or between a host and itself.
//!
//! A fault can name its hosts, as in `split a, b -> c`, so the plan that a failure prints can be pasted. The names are
//! looked up when the plan is played. Until then, [`Fault::hosts`] of such a fault is empty.
//!
//! An unknown name fails the run. A saved plan has numbers, and a comment for each name. The timeline shows a reset
//! with `after=N` when it strikes.
//!
//! In place of a point's name, `point=1/4` selects the second of four shares of all points, by the hash of their names.
//! A plan that names a point which the program lacks is refused.

mod call;
mod fault;
mod fault_text;
mod hosts;
mod kind;
mod named;
mod names;
mod path;
mod points;
mod text;

#[cfg(test)]
mod tests;

use std::{fmt, str::FromStr, time::Duration};

pub use call::CallFault;
pub(crate) use call::{Call, DiskError, Effect, Keeps, Operation, Stop};
pub use fault::{DialFault, Fault, Restart, Tamper, UdpFault};
pub use hosts::Hosts;
pub use kind::FaultKind;
pub use names::fault_with_names;
pub(crate) use names::number_hosts;
pub use path::PathFault;
pub use points::Points;
use text::{Words, Written, name_of};

use serde::{Deserialize, Serialize};

use crate::{Crypto, LinkOptions, Order};

const ORDERS: [(&str, Order); 2] = [("fifo", Order::Fifo), ("seeded", Order::Seeded)];
const CRYPTO: [(&str, Crypto); 2] = [("fast", Crypto::Fast), ("real", Crypto::Real)];

const TOO_LATE: &str = "the fault must begin before the plan heals";
/// Time between the end of the last fault and healing, unless the plan sets `heal`. It leaves time for one-shot faults
/// that wait for more bytes.
const GRACE: Duration = Duration::from_secs(1);

/// The faults of a run and its other settings. See the [module](self).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The name of the scenario, if it has one.
    pub scenario: Option<String>,
    /// Number of hosts, from 1 to 65,535; `None` for the scenario's default.
    pub nodes: Option<u32>,
    /// The source of all randomness in the run.
    pub seed: u64,
    /// The order in which runnable tasks are run.
    pub order: Order,
    /// Whether real ciphers are used.
    pub crypto: Crypto,
    /// How connections behave.
    pub link: LinkOptions,
    /// When all faults end, in virtual time since the start of the plan. From then on, everything must recover.
    pub heal: Duration,
    /// The faults with their times.
    pub faults: Vec<Timed>,
}

/// A fault that occurs at a certain time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Timed {
    /// Virtual time since the plan was [started](crate::Simulation::play), which can be later than the start of the
    /// run.
    pub at: Duration,
    /// The duration of a lasting fault. The fault ends early if the plan heals first.
    pub length: Duration,
    /// The fault.
    pub fault: Fault,
}

/// A line of a plan is not a valid statement, or describes a fault that can have no effect.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("line {line} of the plan: {why}")]
pub struct ParseError {
    /// The line, counted from 1.
    pub line: usize,
    /// A human-readable reason.
    pub why: String,
}

impl Plan {
    /// Creates a plan without faults.
    pub fn calm(seed: u64) -> Self {
        Self {
            scenario: None,
            nodes: None,
            seed,
            order: Order::Fifo,
            crypto: Crypto::Real,
            link: LinkOptions::default(),
            heal: Duration::ZERO,
            faults: Vec::new(),
        }
    }

    /// Whether nothing strikes. Uneven links are a property of the network.
    pub(crate) fn is_calm(&self) -> bool {
        self.faults.iter().all(|timed| timed.fault == Fault::UnevenLinks)
    }

    /// Adds a fault, and keeps the faults in the order of their times.
    pub(crate) fn insert(&mut self, timed: Timed) {
        let index = self.faults.partition_point(|other| other.at <= timed.at);
        self.faults.insert(index, timed);
    }

    /// The default healing time. Zero if there are no faults.
    fn default_heal(&self) -> Duration {
        let ends = self.faults.iter().map(|timed| timed.at.saturating_add(timed.length));
        let end = ends.max().map(|end| end.saturating_add(GRACE));
        end.unwrap_or_default().min(Duration::from_nanos(u64::MAX))
    }

    fn read(&mut self, line: &str) -> Result<(), String> {
        let mut words = Words::new(line);
        match words.next("a statement")? {
            "scenario" => self.scenario = Some(words.next("a name")?.to_owned()),
            "nodes" => self.nodes = Some(text::nodes(words.number()?)?),
            "seed" => self.seed = words.number()?,
            "order" => self.order = words.one_of(&ORDERS)?,
            "crypto" => self.crypto = words.one_of(&CRYPTO)?,
            "link" => self.link = text::read_link(&mut words)?,
            "heal" => self.heal = words.duration()?,
            "at" => {
                let at = words.duration()?;
                let length = if words.skip("for") { words.duration()? } else { Duration::ZERO };
                let text = Vec::from_iter(words.remaining()).join(" ");
                for fault in Fault::parse(&text, length)? {
                    self.faults.push(Timed { at, length, fault });
                }
            }
            other => return Err(format!("unknown statement '{other}'")),
        }
        words.end()
    }
}

impl FromStr for Plan {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let mut plan = Self::calm(0);
        let mut has_heal = false;
        // The line number of each fault.
        let mut lines = Vec::new();
        // Editors may save a byte-order mark at the beginning, and end lines with CR alone.
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        for (index, line) in text.split(['\n', '\r']).enumerate() {
            let line = line.trim();
            if !line.is_empty() && !line.starts_with('#') {
                plan.read(line).map_err(|why| ParseError { line: index + 1, why })?;
                lines.resize(plan.faults.len(), index + 1);
                has_heal |= line.starts_with("heal");
            }
        }
        if !has_heal {
            plan.heal = plan.default_heal();
        }
        let late = plan.faults.iter().zip(lines).find(|(timed, _)| timed.at >= plan.heal);
        late.map_or(Ok(()), |(_, line)| Err(ParseError { line, why: TOO_LATE.to_owned() }))?;
        Ok(plan)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(scenario) = &self.scenario {
            writeln!(f, "scenario {scenario}")?;
        }
        if let Some(nodes) = self.nodes {
            writeln!(f, "nodes {nodes}")?;
        }
        writeln!(f, "seed {}", self.seed)?;
        writeln!(f, "order {}", name_of(&ORDERS, self.order))?;
        writeln!(f, "crypto {}", name_of(&CRYPTO, self.crypto))?;
        if self.link != LinkOptions::default() {
            writeln!(f, "link{}", Written(&self.link))?;
        }
        if !self.heal.is_zero() {
            writeln!(f, "heal {}", Written(self.heal))?;
        }
        self.faults.iter().try_for_each(|timed| writeln!(f, "{timed}"))
    }
}

impl fmt::Display for Timed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} ", Written(self.at))?;
        if self.length > Duration::ZERO {
            write!(f, "for {} ", Written(self.length))?;
        }
        self.fault.fmt(f)
    }
}
