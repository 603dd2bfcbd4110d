//! Has peers confirm the data that they have received, while the deadline of a shutdown nears.
//!
//! A graceful close would do that. But if one handler or one peer uses up the time, the deadline cuts off all
//! connections, and each would report its latest data as undelivered.

use alloc::vec::Vec;
use core::time::Duration;

use super::entry::Phase;
use crate::{Instant, link::ConnectionMessage, node::Node};

/// The time before the deadline at which connections are first asked. They confirm older data by themselves.
const FIRST_LEAD: Duration = Duration::from_secs(2);
/// The time that is left halves from one round to the next, down to this.
const MIN_LEAD: Duration = Duration::from_millis(10);

impl Node {
    pub(super) fn schedule_confirmation(&mut self, deadline: Instant) {
        let wait = deadline.saturating_duration_since(self.now).saturating_sub(FIRST_LEAD);
        self.confirm_at = Some(self.now.saturating_add(wait));
    }

    pub(in crate::node) fn next_confirmation(&self) -> Option<Instant> {
        self.confirm_at.filter(|_| !self.stage.is_closing())
    }

    /// Asks each open connection for a confirmation, if a round is due.
    pub(in crate::node) fn confirm_output(&mut self) {
        let (Some(at), Some(deadline)) = (self.next_confirmation(), self.drain_deadline) else { return };
        if self.now < at {
            return;
        }

        // To any other connection, the message could replace an order to close.
        let open = self.connections.iter().filter(|(_, entry)| matches!(entry.phase, Phase::Open { .. }));
        for id in Vec::from_iter(open.map(|(id, _)| *id)) {
            self.connections.send(id, ConnectionMessage::Confirm);
        }

        let lead = deadline.saturating_duration_since(self.now).checked_div(2).unwrap_or_default();
        self.confirm_at = (lead >= MIN_LEAD).then_some(self.now.saturating_add(lead));
    }
}
