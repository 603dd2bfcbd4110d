//! Renders a run as an HTML timeline or as plain text.
//!
//! A [`Report`] is plain data that can also be filled in manually, and it need not be consistent. An unknown host is
//! shown by its number, and an instant outside the run is clamped to the run's start or end.

mod axis;
pub(crate) mod escape;
mod events;
mod excerpt;
mod item;
mod lane;
mod page;
mod selection;
mod sequence;
#[cfg(test)]
mod tests;
pub(crate) mod transcript;
mod wording;

use septa_core::Instant;
use serde::{Deserialize, Serialize};

pub(crate) use self::{excerpt::excerpt, page::html};
use crate::TraceHash;

/// A record of a run, for display.
///
/// Hosts are identified by their index in [`hosts`](Self::hosts). Any text may come from a remote peer, so all text is
/// escaped and never interpreted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The name of the scenario.
    pub scenario: String,
    /// The seed of the run.
    pub seed: u64,
    /// The hash of the trace, if the run produced one.
    pub hash: Option<TraceHash>,
    /// The text of the plan.
    pub plan: String,
    /// The command that reproduces the run.
    pub command: String,
    /// When the run began.
    #[serde(with = "crate::encoding::instant")]
    pub begin: Instant,
    /// When the run ended.
    #[serde(with = "crate::encoding::instant")]
    pub end: Instant,
    /// When the safety phase ended and the liveness phase began, if the run has both.
    #[serde(with = "crate::encoding::optional_instant")]
    pub heal: Option<Instant>,
    /// The lanes, from top to bottom.
    pub hosts: Vec<HostLane>,
    /// The connections that were made.
    pub connections: Vec<ConnectionBar>,
    /// The faults of the plan.
    pub faults: Vec<FaultBar>,
    /// Other notable events.
    pub notes: Vec<Note>,
    /// The invariant violation, if any.
    pub failure: Option<Failure>,
    /// Number of entries that were not recorded for lack of space.
    pub omitted: u64,
}

/// A host's lane on the timeline.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostLane {
    /// The host's name.
    pub name: String,
    /// The periods in which the host was up, in order. It was down in between.
    pub lives: Vec<Span>,
}

/// A period of time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Span {
    /// The start.
    #[serde(with = "crate::encoding::instant")]
    pub from: Instant,
    /// The end, or `None` if the period lasted until the end of the run.
    #[serde(with = "crate::encoding::optional_instant")]
    pub to: Option<Instant>,
}

/// A connection between two hosts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConnectionBar {
    /// The number shown for the connection.
    pub id: u64,
    /// The host that dialed.
    pub dialer: usize,
    /// The host that accepted.
    pub listener: usize,
    /// When it was dialed.
    #[serde(with = "crate::encoding::instant")]
    pub opened: Instant,
    /// When it became usable at both ends, or `None` if it never did.
    #[serde(with = "crate::encoding::optional_instant")]
    pub established: Option<Instant>,
    /// When it closed, or `None` if it was still open at the end of the run.
    #[serde(with = "crate::encoding::optional_instant")]
    pub closed: Option<Instant>,
    /// The close reason. Empty while the connection is open.
    pub end: String,
    /// Bytes from the dialer to the listener.
    pub sent: u64,
    /// Bytes from the listener to the dialer.
    pub received: u64,
}

/// A fault of the plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FaultBar {
    /// When the fault began.
    #[serde(with = "crate::encoding::instant")]
    pub from: Instant,
    /// When the fault ended. Equal to `from` for a one-shot fault.
    #[serde(with = "crate::encoding::instant")]
    pub to: Instant,
    /// The affected hosts. Empty if the fault applies to the whole run.
    pub hosts: Vec<usize>,
    /// The fault in plan syntax.
    pub text: String,
    /// Number of times that the fault had an effect.
    pub fired: u64,
}

/// An event at one instant, such as a state change or a close with its reason.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Note {
    /// When the event happened.
    #[serde(with = "crate::encoding::instant")]
    pub at: Instant,
    /// The host, or `None` if the note applies to the whole run.
    pub host: Option<usize>,
    /// The severity.
    pub level: Level,
    /// The description.
    pub text: String,
}

/// The severity of a note.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Level {
    /// An expected event.
    Info,
    /// An event that may need attention.
    Warning,
}

/// An invariant violation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Failure {
    /// When the violation was detected.
    #[serde(with = "crate::encoding::instant")]
    pub at: Instant,
    /// The step in which it was detected.
    pub step: u64,
    /// The host, or `None` if the invariant applies to the whole run.
    pub host: Option<usize>,
    /// The name of the invariant.
    pub invariant: String,
    /// A description of the violation.
    pub message: String,
}

impl Report {
    /// Returns a host's display name. Unnamed hosts are numbered from 1, as in a plan.
    fn name(&self, host: usize) -> String {
        let name = self.hosts.get(host).map_or("", |host| &host.name);
        if name.is_empty() { format!("host {}", host.saturating_add(1)) } else { escape::line(name, NAME_LIMIT) }
    }

    /// Returns the instant around which entries are kept when not all of them fit.
    fn focus(&self) -> Instant {
        self.failure.as_ref().map_or(self.begin, |failure| failure.at)
    }

    fn failed_host(&self) -> Option<usize> {
        self.failure.as_ref().and_then(|failure| failure.host)
    }
}

/// Maximum number of characters shown of a host's name, so that it cannot break the layout.
const NAME_LIMIT: usize = 64;
