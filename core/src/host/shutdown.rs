//! Measures what each stage of a shutdown waits for on a host, and tells the machines of the stages.

use core::time::Duration;

use super::{Event, Host, Output};
use crate::{
    Connection, Instant,
    node::{self, Shutdown, Stage, Undelivered, UndeliveredCause},
    protocol::ping,
    time::earlier,
};

/// The most connections, and streams of each, that [`Host::may_have_undelivered`] looks at. Bounds its cost.
const MAX_INSPECTED: usize = 32;

/// A shutdown, with the timer that a host needs for it.
#[derive(Default, Debug)]
pub(super) struct Ending {
    stages: Shutdown,
    /// The deadline, until the connections are cut off.
    pub(super) cut_at: Option<Instant>,
}

impl Host {
    /// Shuts the node down once all work of the application has ended, or at `deadline`.
    ///
    /// New connections, requests and streams of peers are refused. The node stays usable while the application has a taken
    /// request, a call without a result, or an open stream. A stream is open until you release it, or until both halves have
    /// ended and you have read all its data. So end whatever would last for ever, such as a subscription.
    ///
    /// Then it delivers what was sent, and closes every connection. [`Undelivered`](node::Event::Undelivered) reports what
    /// the deadline cuts off, by protocol. It also reports the circuits of a relay, which are not waited for.
    /// [`Event::ShutDown`] comes last. Of several calls, the earliest deadline counts.
    #[doc(alias("shutdown", "close"))]
    pub fn shutdown_gracefully(&mut self, now: Instant, deadline: Duration) {
        self.advance(now);
        match self.stage() {
            Stage::Running => self.flush_machines(),
            Stage::Stopping => return,
            Stage::Draining | Stage::Delivering | Stage::Closing => {}
        }

        self.node.handle_timeout(self.now);
        let ending = self.ending.get_or_insert_default();
        ending.stages.begin(self.now.saturating_add(deadline), &mut self.node);
        ending.cut_at = ending.stages.deadline();
        self.has_backlog = true;
        self.drain_machines();

        while self.stage() < Stage::Closing && self.advance_shutdown() {}
        if self.stage() == Stage::Draining {
            // Only the poll of a host with machines goes through the stages.
            self.machines.get_or_insert_default();
        }
    }

    /// Tells a shutdown whether handlers of a binding are running. They can outlive their streams.
    ///
    /// Such a binding counts its pings as handlers, because only it knows which of them were cancelled.
    #[doc(hidden)]
    pub fn set_has_handlers(&mut self, has_handlers: bool) {
        self.has_handlers = Some(has_handlers);
        self.has_backlog = true;
    }

    /// Whether a shutdown has begun, so that no further connection is accepted.
    #[doc(hidden)]
    #[inline]
    pub fn refuses_inbound(&self) -> bool {
        self.ending.is_some()
    }

    /// Whether data of the application can be lost if the program ends now. Always true for a large host.
    #[doc(hidden)]
    pub fn may_have_undelivered(&self) -> bool {
        self.slots.len() > MAX_INSPECTED
            || self.have_machines_undelivered()
            || self.slots.entries().any(|entry| entry.connection.may_have_undelivered(MAX_INSPECTED))
    }

    #[inline]
    pub(super) fn stage(&self) -> Stage {
        self.ending.as_ref().map_or(Stage::Running, |ending| ending.stages.stage())
    }

    pub(super) fn shutdown_deadline(&self) -> Option<Instant> {
        self.ending.as_ref()?.stages.deadline()
    }

    /// The earlier of the deadlines of the node and of a shutdown.
    pub(super) fn find_node_deadline(&self) -> Option<Instant> {
        earlier(self.node.poll_timeout(), self.ending.as_ref().and_then(|ending| ending.cut_at))
    }

    /// Takes the next step of a shutdown, after the machines have had their rounds. True if there was one.
    pub(super) fn advance_shutdown(&mut self) -> bool {
        let is_waiting = match self.stage() {
            Stage::Draining => self.has_work(),
            Stage::Delivering => self.backlog_of_machines() > 0,
            Stage::Closing => return self.is_idle() && self.stop_undelivered_machines(),
            Stage::Running | Stage::Stopping => return false,
        };

        let is_over = self.ending.as_ref().is_some_and(|ending| ending.stages.is_stage_over(self.now, is_waiting));
        if is_over {
            self.enter_next_stage();
        }
        is_over
    }

    /// Ends a shutdown whose deadline has passed.
    pub(super) fn cut_off(&mut self) {
        if self.stage() == Stage::Draining {
            self.enter_next_stage();
        }
        self.stop_undelivered_machines();
        if self.stage() == Stage::Delivering {
            self.enter_next_stage();
        }

        let now = self.now;
        for id in self.slots.connections() {
            self.end_input(now, id, |connection| connection.cut_off(now));
        }
    }

    /// Ends a shutdown whose connections have closed.
    #[cold]
    pub(super) fn end_shutdown(&mut self) {
        if let Some(ending) = &mut self.ending {
            ending.stages.advance(self.now, &mut self.node);
            ending.cut_at = None;
        }
        self.node_deadline = self.node.poll_timeout();
        self.find_next_deadline();
    }

    fn enter_next_stage(&mut self) {
        if self.stage() == Stage::Draining {
            self.report_cut_pings();
        }
        self.cut_open_streams();
        if let Some(ending) = &mut self.ending {
            ending.stages.advance(self.now, &mut self.node);
        }
        self.has_backlog = true;

        // Machines run on while connections close, because those wait for the streams that machines hold.
        self.wake_machines();
        if self.stage() == Stage::Delivering {
            self.flush_machines();
        }
    }

    /// Whether the application has a taken request, a call without a result, a running handler or an open stream.
    fn has_work(&mut self) -> bool {
        self.work_of_machines() > 0
            || self.calls_of_machines() > 0
            || self.has_handlers == Some(true)
            || self.awaited_pings() > 0
            || self.has_open_stream()
    }

    fn awaited_pings(&self) -> usize {
        let services = self.slots.entries().filter_map(|entry| entry.services.as_ref());
        if self.has_handlers.is_some() { 0 } else { services.filter(|services| services.is_pinging()).count() }
    }

    fn report_cut_pings(&mut self) {
        if let count @ 1.. = self.awaited_pings() {
            let report = Undelivered::new(None, Some(ping::PROTOCOL), count as u64, UndeliveredCause::StillCalling);
            self.push(Output::Event(Event::Node(node::Event::Undelivered(report))));
        }
    }

    fn has_open_stream(&mut self) -> bool {
        let connections = self.slots.connections();
        connections
            .into_iter()
            .any(|id| self.slots.get_mut(id).is_some_and(|entry| entry.connection.watch_open_streams()))
    }

    fn cut_open_streams(&mut self) {
        for id in self.slots.connections() {
            for report in self.connection(id).map(Connection::cut_open_streams).unwrap_or_default() {
                self.push(Output::Event(Event::Node(report)));
            }
        }
    }
}
