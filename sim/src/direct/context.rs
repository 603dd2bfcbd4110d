//! An application's access to its node.

use std::{net::SocketAddr, sync::Arc};

use septa_core::{Connection, ConnectionId, Instant, host::Parts, node::Node};
use septa_driver::runtime::Runtime;

/// Gives an [`Application`](super::Application) access to its node, connections and timer.
pub struct Context<'a> {
    pub(super) host: Parts<'a>,
    pub(super) state: &'a mut State,
}

/// The state that a node's loop shares with the application.
pub(super) struct State {
    pub(super) runtime: Arc<dyn Runtime>,
    /// When this run of the task began.
    pub(super) now: Instant,
    /// The deadline of the application's timer.
    pub(super) alarm: Option<Instant>,
    pub(super) listening: Vec<SocketAddr>,
    /// Whether the application has asked for a shutdown that the host has not begun yet.
    pub(super) wants_shutdown: bool,
    /// Violations that the application has reported.
    pub(super) reports: Vec<String>,
    /// Connections that were used since they were last checked. `None` without checks.
    pub(super) used: Option<Vec<ConnectionId>>,
    /// Whether the node was used since it was last checked.
    pub(super) has_used_node: bool,
}

impl State {
    pub(super) fn new(runtime: Arc<dyn Runtime>, now: Instant, is_checked: bool) -> Self {
        let used = is_checked.then(Vec::new);
        Self {
            runtime,
            now,
            alarm: None,
            listening: Vec::new(),
            wants_shutdown: false,
            reports: Vec::new(),
            used,
            has_used_node: true,
        }
    }

    pub(super) fn mark_used(&mut self, id: ConnectionId) {
        if let Some(used) = &mut self.used {
            used.push(id);
        }
    }
}

impl Context<'_> {
    /// Returns the current time on the runtime's clock.
    pub fn now(&self) -> Instant {
        self.state.now
    }

    /// Borrows the node. Its actions and events are handled after the current callback returns.
    pub fn node(&mut self) -> &mut Node {
        self.state.has_used_node = true;
        self.host.node_mut()
    }

    /// Borrows a connection. `None` after its last event, and for the one that the current callback was given.
    pub fn connection(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.state.mark_used(id);
        self.host.connection(id)
    }

    /// Lists the node's connections in the order in which they were connected or accepted.
    pub fn connections(&self) -> Vec<ConnectionId> {
        self.host.connections()
    }

    /// Schedules one call of [`timer`](super::Application::timer) at or after `at`, replacing any earlier request.
    pub fn set_timer(&mut self, at: Option<Instant>) {
        self.state.alarm = at;
    }

    /// Returns the addresses at which the node listens.
    pub fn listening(&self) -> &[SocketAddr] {
        &self.state.listening
    }

    /// Returns the runtime on which the node runs.
    pub fn runtime(&self) -> &Arc<dyn Runtime> {
        &self.state.runtime
    }

    /// Reports something that should never happen. It is recorded as a [`Violation`](super::Violation).
    pub fn report(&mut self, what: impl Into<String>) {
        self.state.reports.push(what.into());
    }

    /// Shuts the node down. Its task ends once all connections are closed.
    pub fn end(&mut self) {
        self.state.wants_shutdown = true;
        self.host.node_mut().shutdown(self.state.now);
    }
}
