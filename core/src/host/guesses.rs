//! How [`Host::shutdown_within`] guesses which accepted streams are in use.
//!
//! Releases have documented this, so it stays as it is. Add no guess: `shutdown_gracefully` is the answer to a wrong one.

use super::{Event, Host, Output};
use crate::{
    ConnectionId, Instant,
    node::{self, Undelivered, UndeliveredCause},
};

impl Host {
    /// Whether a stream counts as work. Notes when the last one becomes idle.
    pub(super) fn has_busy_stream(&mut self) -> bool {
        let busy_until = self.slots.connections().into_iter().filter_map(|id| self.busy_until(id)).max();
        if let Some(ending) = &mut self.ending {
            ending.idle_at = busy_until.filter(|until| *until != Instant::NEVER && !ending.is_held);
        }
        busy_until.is_some()
    }

    pub(super) fn report_busy_streams(&mut self) {
        for id in self.slots.connections() {
            if self.busy_until(id).is_some() {
                let peer = self.connection_ref(id).and_then(|connection| connection.peer());
                let report = Undelivered::new(peer, None, 0, UndeliveredCause::InUse);
                self.push(Output::Event(Event::Node(node::Event::Undelivered(report))));
            }
        }
    }

    /// Returns until when the application's streams on a connection count as work, if they do.
    fn busy_until(&mut self, id: ConnectionId) -> Option<Instant> {
        // Without a deadline, a stream that the application has forgotten would always delay the end.
        if self.shutdown_deadline().is_none() && !self.ending.as_ref()?.is_held {
            return None;
        }
        self.builtins.as_ref()?;

        let until = self.slots.get_mut(id)?.connection.busy_until(self.now, &|_| true);
        (until > self.now).then_some(until)
    }
}
