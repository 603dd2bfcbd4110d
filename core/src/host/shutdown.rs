//! Measures what each stage of a shutdown waits for on a host, and tells the machines of the stages.

use core::time::Duration;

use super::{Event, Host, Output};
#[cfg(doc)]
use crate::node;
use crate::{
    Connection, Instant,
    node::{Shutdown, Stage},
    time::earlier,
};

/// The most connections, and streams of each, that [`Host::may_have_undelivered`] looks at. Bounds its cost.
const MAX_INSPECTED: usize = 32;

/// A shutdown, with the timers that a host needs for it.
#[derive(Default, Debug)]
pub(super) struct Ending {
    stages: Shutdown,
    /// The deadline, until the connections are cut off.
    pub(super) cut_at: Option<Instant>,
    /// When a stream that counts as work becomes idle.
    pub(super) idle_at: Option<Instant>,
    /// Whether the application has yet to ask for the stages after [`Stage::Draining`].
    pub(super) is_held: bool,
}

/// The call that begins a shutdown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Graceful,
    Guessing,
    /// It stays in [`Stage::Draining`] until another call follows.
    Held,
}

impl Host {
    /// Shuts the node down: waits for the requests that were taken, delivers what was sent, and closes every connection.
    ///
    /// New connections, requests and streams of peers are refused. Once the application has answered its requests, it
    /// can no longer dial or send. Each wait ends after 10 s without progress, and the connections then
    /// [close](Connection::close) within their own limits. [`Undelivered`](node::Event::Undelivered)
    /// reports the rest. [`Event::ShutDown`] follows once the last socket is closed.
    ///
    /// It waits neither for open streams nor for this node's own calls. Prefer
    /// [`shutdown_gracefully`](Self::shutdown_gracefully), which does.
    pub fn shutdown(&mut self, now: Instant) {
        self.begin_shutdown(now, None, Kind::Guessing);
    }

    /// Works like [`shutdown`](Self::shutdown), but waits until `deadline` whether or not there is progress.
    ///
    /// It also waits until the application has finished or released the streams that peers have opened, except those on
    /// which it has awaited input for 2 s. For uploads that can pause for longer, call
    /// [`set_draining`](crate::connection::Stream::set_draining). At the deadline it reports what is left, and cuts off
    /// the connections. Of several calls, the earliest deadline counts.
    ///
    /// It ends sooner if a peer has received the messages of a channel, but its application takes none. To wait for
    /// such a reader, flush the channel first.
    pub fn shutdown_within(&mut self, now: Instant, deadline: Duration) {
        self.begin_shutdown(now, Some(deadline), Kind::Guessing);
    }

    /// Shuts the node down once all work of the application has ended, or at `deadline`.
    ///
    /// New connections, requests and streams of peers are refused. The node stays usable while the application has a taken
    /// request, a call without a result, or an open stream. A stream is open until you release it, or until both halves have
    /// ended and you have read all its data. So end whatever would last for ever, such as a subscription.
    ///
    /// Then it delivers what was sent, and closes every connection. [`Undelivered`](node::Event::Undelivered) reports what
    /// the deadline cuts off, by protocol. It also reports the circuits of a relay, which are not waited for.
    /// [`Event::ShutDown`] comes last. Of several calls, the earliest deadline counts.
    pub fn shutdown_gracefully(&mut self, now: Instant, deadline: Duration) {
        self.begin_shutdown(now, Some(deadline), Kind::Graceful);
    }

    /// Tells a graceful shutdown whether handlers of a binding are running. They can outlive their streams.
    #[doc(hidden)]
    pub fn set_has_handlers(&mut self, has_handlers: bool) {
        self.has_handlers = has_handlers;
        self.has_backlog = true;
    }

    /// Refuses new work as a shutdown does, but keeps the node usable until [`shutdown`](Self::shutdown) is called.
    ///
    /// In between, a binding waits while the host [has work](Self::has_work), and ends its tasks and streams.
    #[doc(hidden)]
    pub fn drain(&mut self, now: Instant) {
        if self.ending.is_none() {
            self.begin_shutdown(now, None, Kind::Held);
        }
    }

    /// Whether a shutdown has begun, so that no further connection is accepted.
    #[doc(hidden)]
    #[inline]
    pub fn refuses_inbound(&self) -> bool {
        self.ending.is_some()
    }

    /// Whether a shutdown is waiting for requests or streams that the application has taken.
    #[doc(hidden)]
    pub fn has_work(&mut self) -> bool {
        self.stage() == Stage::Draining && self.work() > 0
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

    pub(super) fn is_graceful(&self) -> bool {
        self.ending.as_ref().is_some_and(|ending| ending.stages.is_graceful())
    }

    pub(super) fn shutdown_deadline(&self) -> Option<Instant> {
        self.ending.as_ref()?.stages.deadline()
    }

    /// The earlier of the deadlines of the node and of a shutdown.
    pub(super) fn find_node_deadline(&self) -> Option<Instant> {
        let of_shutdown = |ending: &Ending| earlier(ending.cut_at.or(ending.stages.poll_timeout()), ending.idle_at);
        earlier(self.node.poll_timeout(), self.ending.as_deref().and_then(of_shutdown))
    }

    /// Takes the next step of a shutdown, after the machines have had their rounds. True if there was one.
    pub(super) fn advance_shutdown(&mut self) -> bool {
        let deadline = self.find_node_deadline();
        let left = match self.stage() {
            Stage::Draining if self.ending.as_ref().is_some_and(|ending| ending.is_held) => return false,
            Stage::Draining => self.work(),
            Stage::Delivering => self.backlog_of_machines(),
            Stage::Closing => return self.is_idle() && self.stop_undelivered_machines(),
            Stage::Running | Stage::Stopping => return false,
        };

        if self.ending.as_mut().is_some_and(|ending| ending.stages.is_stage_over(self.now, left)) {
            self.enter_next_stage();
            return true;
        }
        let has_moved = deadline != self.find_node_deadline();
        self.has_backlog |= has_moved;
        has_moved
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

    fn begin_shutdown(&mut self, now: Instant, deadline: Option<Duration>, kind: Kind) {
        self.advance(now);
        match self.stage() {
            Stage::Running => self.flush_machines(),
            Stage::Stopping => return,
            Stage::Draining | Stage::Delivering | Stage::Closing => {}
        }

        self.node.handle_timeout(self.now);
        let ending = self.ending.get_or_insert_default();
        ending.stages.begin(deadline.map(|deadline| self.now.saturating_add(deadline)), &mut self.node);
        ending.cut_at = ending.stages.deadline();
        ending.is_held = kind == Kind::Held;
        if kind == Kind::Graceful {
            ending.stages.make_graceful();
            ending.idle_at = None;
        }
        self.has_backlog = true;
        self.drain_machines();

        while self.stage() < Stage::Closing && self.advance_shutdown() {}
        if self.stage() == Stage::Draining {
            // Only the poll of a host with machines goes through the stages.
            self.machines.get_or_insert_default();
        }
    }

    fn enter_next_stage(&mut self) {
        if self.is_graceful() {
            self.cut_open_streams();
        } else if self.stage() == Stage::Draining {
            self.report_busy_streams();
        }
        if let Some(ending) = &mut self.ending {
            ending.stages.advance(self.now, &mut self.node);
            ending.idle_at = None;
        }
        self.has_backlog = true;

        // Machines run on while connections close, because those wait for the streams that machines hold.
        self.wake_machines();
        if self.stage() == Stage::Delivering {
            self.flush_machines();
        }
    }

    /// Counts the requests that the application holds, and for a graceful shutdown its calls. Its streams count as one more.
    fn work(&mut self) -> usize {
        let requests = self.work_of_machines();
        if !self.is_graceful() {
            return requests.saturating_add(self.has_busy_stream().into());
        }

        let calls = requests.saturating_add(self.calls_of_machines());
        if calls > 0 { calls } else { (self.has_handlers || self.has_open_stream()).into() }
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
