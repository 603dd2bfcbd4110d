//! The last messages, log lines and faults of a run, in the order in which they happened.

use std::time::Duration;

use septa_core::Instant;

use super::Level;

/// Hosts are identified by their index, as in a report. No text is escaped yet.
#[derive(Default)]
pub(crate) struct Transcript {
    pub(crate) rows: Vec<Row>,
    /// Some traffic could not be decoded, so messages can be missing.
    pub(crate) has_opaque_traffic: bool,
    pub(crate) flood: Option<Flood>,
}

pub(crate) struct Row {
    pub(crate) at: Instant,
    /// Number of rows that are left out before this one.
    pub(crate) gap: u64,
    pub(crate) entry: Entry,
}

pub(crate) enum Entry {
    Message(Message),
    Line(Line),
}

pub(crate) struct Message {
    pub(crate) route: Route,
    pub(crate) text: String,
    pub(crate) delivery: Delivery,
    /// It belongs to a protocol of Septa or libp2p, and carries no message of the application.
    pub(crate) is_housekeeping: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) protocol: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Delivery {
    InFlight,
    /// The receiver has read the last byte from its socket.
    Arrived(Instant),
    /// The receiver's socket has closed or failed before that.
    Lost,
}

#[derive(Clone)]
pub(crate) struct Line {
    pub(crate) kind: LineKind,
    pub(crate) hosts: Vec<usize>,
    pub(crate) text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineKind {
    Log(Level),
    /// The text is the fault in plan syntax.
    FaultBegins,
    FaultEnds,
    /// A consequence of a fault for a host, such as a restart.
    Effect,
    Connection,
    /// A dial or a close of a plain socket.
    Socket,
}

/// Many messages in little time, up to the end of the run.
pub(crate) struct Flood {
    pub(crate) messages: usize,
    pub(crate) within: Duration,
    /// The number of these messages on each route, in descending order.
    pub(crate) routes: Vec<(Route, usize)>,
}

impl Transcript {
    pub(super) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.rows.iter().filter_map(|row| match &row.entry {
            Entry::Message(message) => Some(message),
            Entry::Line(_) => None,
        })
    }

    /// Whether the application has sent messages of its own. Otherwise the others are all that there is to show.
    pub(super) fn hides_housekeeping(&self) -> bool {
        self.messages().any(|message| !message.is_housekeeping)
    }
}

impl Row {
    pub(super) fn hosts(&self) -> Vec<usize> {
        match &self.entry {
            Entry::Message(message) => vec![message.route.from, message.route.to],
            Entry::Line(line) => line.hosts.clone(),
        }
    }

    pub(super) fn is_housekeeping(&self) -> bool {
        matches!(&self.entry, Entry::Message(message) if message.is_housekeeping)
    }
}
