//! Keeps calls out of a connection whose listener may have given up the handshake.
//!
//! The dialer finishes first, and can send calls with its last message. A listener that shuts down or needs the place waits
//! only a second for that message. Without it, the listener has no keys to say that those calls were not handled. So a
//! dialer that was about that slow opens only after a sign of the listener, which costs a round trip.

use core::time::Duration;

use super::{
    CloseReason, Connection, Timer,
    phase::{Muxer, Phase},
};
use crate::{Instant, Role, yamux};

/// The default `drain_timeout` of a listener, less a margin for the way of the last message.
const LATE: Duration = Duration::from_millis(750);

impl Connection {
    /// Whether an admitted connection must wait for a sign of its listener. Over Yamux, the first call asks for one.
    pub(super) fn awaits_listener(&mut self) -> bool {
        // Other implementations would not say that a call was not handled in any case.
        if self.role != Role::Dialer || !self.has_node() || !self.is_septa() || !self.is_handshake_late() {
            return false;
        }

        let Phase::Secured(upgrade) = &mut self.phase else { return false };
        match &upgrade.muxer {
            Muxer::AgreedEarly if upgrade.pending.is_empty() => {
                upgrade.muxer = Muxer::Unconfirmed;
                self.sealed_output.extend_from_slice(&yamux::ping_frame());
                true
            }
            Muxer::Unconfirmed => upgrade.pending.is_empty(),
            // Only a listener that has finished the handshake can close with a code.
            Muxer::Quic(session) => {
                !session.quic.is_confirmed() && !matches!(session.ended, Some(CloseReason::Remote { .. }))
            }
            Muxer::AgreedEarly | Muxer::Agreed | Muxer::Negotiating(_) => false,
        }
    }

    /// False again after the upgrade timeout, so that the further round trip never fails a connection.
    fn is_handshake_late(&self) -> bool {
        let Some(deadline) = self.timers.get(Timer::Upgrade) else { return false };
        let left = deadline.saturating_duration_since(self.now);
        self.config.upgrade_timeout.saturating_sub(left) >= LATE
    }

    /// Handles the end of the upgrade timeout, or of the shorter wait of a listener that is closing.
    pub(super) fn upgrade_timed_out(&mut self, deadline: Instant) {
        if self.closes_when_secured().is_none() {
            self.open_if_ready();
            if !matches!(self.phase, Phase::Open(_)) {
                self.closed(self.reason_of_upgrade_timeout());
            }
            return;
        }

        // After a stall of this end, the dialer's message can be in the socket.
        match self.reporting.as_mut().and_then(|reporting| reporting.closing_grace.extend(deadline, self.now)) {
            Some(later) => self.timers.set(Timer::Upgrade, later),
            None => self.closed(CloseReason::Local),
        }
    }
}
