//! The two phases of a shutdown: machines deliver what they have accepted, and then connections close.

use core::time::Duration;

use super::Host;
use crate::{Instant, time::earlier};

/// How long a shutdown without a deadline waits for machines that make no progress. Stops a peer that takes nothing, or
/// cannot be reached, from delaying the end forever.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Progress of [`Host::shutdown`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Shutdown {
    Running,
    /// Holds the lowest backlog of the machines so far, and when they reached it.
    Delivering {
        backlog: usize,
        since: Instant,
    },
    Closing,
    Reported,
}

impl Host {
    /// Shuts the node down: delivers what its machines and streams have accepted, and closes every connection.
    ///
    /// New connections are refused, and the application can no longer dial or send. The shutdown goes on while data
    /// makes progress. After 10 s without any, dials end, and the connections [close](crate::Connection::close) within
    /// their own limits. [`Undelivered`](crate::node::Event::Undelivered) reports the rest.
    /// [`Event::ShutDown`](super::Event::ShutDown) follows once the last socket is closed.
    pub fn shutdown(&mut self, now: Instant) {
        self.advance(now);
        if self.shutdown == Shutdown::Running {
            self.flush_machines();
            self.shutdown = Shutdown::Delivering { backlog: usize::MAX, since: self.now };
            self.node_mut().prepare_shutdown();
            self.wake_machines();
            self.flush_machines();
            self.advance_shutdown();
        }
    }

    /// Works like [`shutdown`](Self::shutdown), but waits until `deadline` whether or not data makes progress.
    ///
    /// Then it reports what is left, and cuts off the connections. Of several calls, the earliest deadline counts.
    ///
    /// It ends sooner if a peer has received the messages of a channel, but its application takes none. To wait for
    /// such a reader, flush the channel first.
    pub fn shutdown_within(&mut self, now: Instant, deadline: Duration) {
        self.advance(now);
        let cut_at = self.now.saturating_add(deadline).min(self.cut_at.unwrap_or(Instant::NEVER));
        self.cut_at = Some(cut_at);
        self.node_mut().set_drain_deadline(cut_at);
        self.shutdown(now);
    }

    /// The earlier of the deadlines of the node and of a shutdown.
    pub(super) fn find_node_deadline(&self) -> Option<Instant> {
        earlier(self.node.poll_timeout(), self.cut_at.or(self.stalls_at()))
    }

    /// Takes the next step of a shutdown, after the machines have had their rounds. True if there was one.
    pub(super) fn advance_shutdown(&mut self) -> bool {
        match self.shutdown {
            Shutdown::Delivering { backlog: lowest, .. } => {
                let backlog = self.backlog_of_machines();
                if (1..lowest).contains(&backlog) {
                    self.shutdown = Shutdown::Delivering { backlog, since: self.now };
                    self.has_backlog = true;
                } else if backlog == 0 || self.stalls_at().is_some_and(|at| at <= self.now) {
                    // Machines run on, because a connection sees finer progress and waits for the streams they hold.
                    self.close_connections();
                } else {
                    return false;
                }
                true
            }
            Shutdown::Closing => self.is_idle() && self.stop_undelivered_machines(),
            Shutdown::Running | Shutdown::Reported => false,
        }
    }

    /// Ends a shutdown whose deadline has passed.
    pub(super) fn cut_off(&mut self) {
        let now = self.now;
        self.stop_undelivered_machines();
        self.close_connections();
        for id in self.slots.connections() {
            self.end_input(now, id, |connection| connection.cut_off(now));
        }
    }

    fn stalls_at(&self) -> Option<Instant> {
        let (Shutdown::Delivering { since, .. }, None) = (self.shutdown, self.cut_at) else { return None };
        Some(since.saturating_add(STALL_TIMEOUT))
    }

    fn close_connections(&mut self) {
        if let Shutdown::Delivering { .. } = self.shutdown {
            let now = self.now;
            self.shutdown = Shutdown::Closing;
            self.wake_machines();
            self.node_mut().shutdown(now);
        }
    }
}
