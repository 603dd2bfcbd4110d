//! The checks of [`Direct::checked`](super::Direct::checked): a node and its connections keep their contracts.

use std::collections::BTreeSet;

use septa_core::{
    Connection, ConnectionId, Host, Instant, connection,
    host::{Action, Event, Output},
    node::{self, Node},
};

use super::{context::State, ledger::Ledger, memory::MemoryBound, work::Work};

pub(super) const NOT_AGAIN: &str = "a timer that fired is not due again at once";
const NOTHING_LEFT: &str = "who has said that nothing is left has nothing";
const NOT_TOO_EARLY: &str = "telling the time before its time changes nothing";
const HOLDS: &str = "a connection holds no more than its limits promise";
const ONCE: &str = "a connection is made, opened and closed once";
const CLOSED_LAST: &str = "Closed is said once and last";
const SENDS: &str = "there is something to send when it is said so, and only then";

pub(super) struct Checks {
    memory: MemoryBound,
    ledger: Ledger,
    /// Connections that have not reported `Closed`.
    live: BTreeSet<ConnectionId>,
    /// With QUIC, all connections so far. No socket announces them, so they begin with their first event.
    met: Option<BTreeSet<ConnectionId>>,
}

impl Checks {
    pub(super) fn new(config: &connection::Config, has_quic: bool) -> Self {
        Self {
            memory: MemoryBound::new(config),
            ledger: Ledger::default(),
            live: BTreeSet::new(),
            met: has_quic.then(BTreeSet::new),
        }
    }

    /// Records the id of a new socket.
    pub(super) fn add_socket(&mut self, host: &Host, id: ConnectionId, work: &mut Work) {
        self.record(host, work, |ledger| ledger.assign(id));
    }

    /// Records a new connection.
    pub(super) fn add_connection(&mut self, id: ConnectionId) {
        self.live.insert(id);
        self.ledger.begin(id);
        self.met.iter_mut().for_each(|met| _ = met.insert(id));
    }

    pub(super) fn check_output(&mut self, host: &Host, output: &Output, work: &mut Work) {
        if let Output::Event(
            Event::Connection { connection, .. }
            | Event::Node(node::Event::Opened { connection, .. } | node::Event::Closed { connection, .. }),
        ) = output
            && self.met.as_ref().is_some_and(|met| !met.contains(connection))
        {
            self.add_connection(*connection);
        }
        match output {
            Output::Action(Action::Connect { id, .. }) => self.add_socket(host, *id, work),
            Output::Action(Action::Close { id, .. }) => {
                work.check(CLOSED_LAST, || !self.live.contains(id), || "closed without the event".to_owned());
            }
            Output::Event(Event::Connection { connection: id, event }) => {
                work.check(CLOSED_LAST, || self.live.contains(id), || format!("an event after Closed: {event:?}"));
                if *event == connection::Event::Closed {
                    self.live.remove(id);
                }
            }
            Output::Event(Event::Node(event)) => self.record(host, work, |ledger| ledger.record(event)),
            Output::Event(Event::ShutDown) => self.record(host, work, |ledger| ledger.end()),
            _ => {}
        }
    }

    /// Updates the ledger, unless the node has dropped events, which leaves gaps in it.
    fn record(&mut self, host: &Host, work: &mut Work, entry: impl FnOnce(&mut Ledger) -> Result<(), String>) {
        if host.node().lost_events() > 0 {
            self.ledger = Ledger::default();
        } else {
            work.require(ONCE, || entry(&mut self.ledger));
        }
    }

    /// Checks the node and the connections that were used, once the host has no more output. Poll it afterwards.
    pub(super) fn check_settled(&self, host: &mut Host, state: &mut State, buffer: &mut [u8], work: &mut Work) {
        let now = state.now;
        if std::mem::take(&mut state.has_used_node) {
            let node = host.node_mut();
            let left = (node.poll_action(), node.poll_event());
            work.check(NOTHING_LEFT, || matches!(left, (None, None)), || format!("the node still had {left:?}"));
            work.require(NOT_TOO_EARLY, || check_early_node_timeout(node, now));
        }
        let Some(used) = &mut state.used else { return };
        used.sort_unstable();
        used.dedup();
        for id in used.drain(..) {
            let is_full = !host.unsent(id).is_empty();
            let Some(connection) = host.connection(id) else { continue };
            let left = (connection.poll_event(), connection.poll_node());
            work.check(NOTHING_LEFT, || matches!(left, (None, None)), || format!("a connection still had {left:?}"));
            work.require(NOT_TOO_EARLY, || check_early_timeout(connection, now));
            if !is_full {
                check_no_output(connection, now, buffer, work);
            }
            let streams = connection.stats().streams;
            let (held, bound) = (connection.memory_used(), self.memory.of(streams));
            let excess = || format!("a connection with {streams} streams holds {held} bytes of at most {bound}");
            work.check(HOLDS, || held <= bound, excess);
        }
    }
}

fn check_no_output(connection: &mut Connection, now: Instant, buffer: &mut [u8], work: &mut Work) {
    work.check(SENDS, || !connection.wants_transmit(), || "wants to transmit, but returned no bytes".to_owned());
    for _ in 0..2 {
        let count = connection.poll_transmit(now, buffer).unwrap_or(0);
        work.check(SENDS, || count == 0, || format!("returned {count} bytes without wanting to transmit"));
    }
}

/// Checks that `handle_timeout` changes nothing before the connection's deadline.
fn check_early_timeout(connection: &mut Connection, now: Instant) -> Result<(), String> {
    let state = |connection: &Connection| {
        (connection.poll_timeout(), connection.wants_transmit(), connection.memory_used(), connection.stats())
    };
    let before = state(connection);
    if before.0.is_some_and(|deadline| deadline <= now) {
        return Ok(());
    }
    connection.handle_timeout(now);
    match (state(connection), connection.poll_event(), connection.poll_node()) {
        (after, None, None) if after == before => Ok(()),
        after => Err(format!("an early timeout turned {before:?} into {after:?}")),
    }
}

/// Checks that `handle_timeout` changes nothing before the node's deadline.
fn check_early_node_timeout(node: &mut Node, now: Instant) -> Result<(), String> {
    let deadline = node.poll_timeout();
    if deadline.is_some_and(|deadline| deadline <= now) {
        return Ok(());
    }
    node.handle_timeout(now);
    match (node.poll_timeout(), node.poll_action(), node.poll_event()) {
        (after, None, None) if after == deadline => Ok(()),
        after => Err(format!("a timeout before the node's deadline {deadline:?} led to {after:?}")),
    }
}
