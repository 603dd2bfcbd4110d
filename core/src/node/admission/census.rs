//! Waits for connections to report their work, before the node chooses which to trim.

use crate::{ConnectionId, Instant, collections::OrdSet};

/// The connections that were asked, and have not reported yet.
#[derive(Debug)]
pub(crate) struct Census {
    awaited: OrdSet<ConnectionId>,
    deadline: Instant,
}

impl Census {
    pub(super) fn new(awaited: OrdSet<ConnectionId>, deadline: Instant) -> Self {
        Self { awaited, deadline }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns true if this was the last awaited report.
    pub(super) fn handle_report(&mut self, id: ConnectionId) -> bool {
        self.awaited.remove(&id) && self.awaited.is_empty()
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.awaited.is_empty() || self.deadline <= now
    }
}
