//! Keeps calls out of a connection whose listener may have given up the handshake.
//!
//! The dialer finishes first, and can send calls with its last message. A listener that shuts down or needs the place waits
//! only a second for that message. Without it, the listener has no keys to say that those calls were not handled. So a
//! dialer that was about that slow opens only after a sign of the listener, which costs a round trip.

use core::time::Duration;

use super::{
    CloseReason, Connection, Timer,
    phase::{Muxer, Phase, Upgrade},
    watchdog::{QUIET_TICKS, TICK},
};
use crate::{Instant, Role, yamux};

/// The default `drain_timeout` of a listener, less a margin for the way of the last message.
const LATE: Duration = Duration::from_millis(750);

impl Connection {
    /// Whether an admitted connection must wait for a sign of its listener. The first call begins that wait.
    pub(super) fn awaits_listener(&mut self) -> bool {
        let Phase::Secured(upgrade) = &self.phase else { return false };
        if has_heard_listener(upgrade) {
            return false;
        }
        if upgrade.listener_checks.is_some() {
            return true;
        }

        // Other implementations would not say that a call was not handled in any case.
        if self.role != Role::Dialer || !self.has_node() || !self.is_septa() {
            return false;
        }
        let Some(deadline) = self.timers.get(Timer::Upgrade) else { return false };
        let taken = self.config.upgrade_timeout.saturating_sub(deadline.saturating_duration_since(self.now));
        if taken < LATE {
            return false;
        }

        if self.quic().is_none() {
            self.sealed_output.extend_from_slice(&yamux::ping_frame());
        }
        if let Phase::Secured(upgrade) = &mut self.phase {
            upgrade.listener_checks = Some(0);
        }
        self.timers.set(Timer::Watchdog, self.now.saturating_add(TICK));
        true
    }

    pub(super) fn note_hold(&mut self) {
        if let Phase::Secured(upgrade) = &mut self.phase {
            upgrade.was_held = true;
        }
    }

    /// Handles another second without a sign of the listener.
    pub(super) fn check_listener(&mut self) {
        let Phase::Secured(upgrade) = &mut self.phase else { return };
        let Some(checks) = &mut upgrade.listener_checks else { return };
        *checks = checks.saturating_add(1);

        // The path can have died during the hold. The failover then dials again as soon as for an open connection.
        if upgrade.was_held && *checks > QUIET_TICKS {
            return self.closed(CloseReason::UpgradeTimeout);
        }
        // A QUIC listener ignores the handshake packets of a connection that it has forgotten, but answers a ping with a reset.
        if let Muxer::Quic(session) = &mut upgrade.muxer {
            session.probe();
        }
        self.timers.set(Timer::Watchdog, self.now.saturating_add(TICK));
    }

    /// Handles the end of the upgrade timeout, or of the shorter wait of a listener that is closing.
    pub(super) fn upgrade_timed_out(&mut self, deadline: Instant) {
        if self.closes_when_secured().is_none() {
            return self.closed(self.reason_of_upgrade_timeout());
        }

        // After a stall of this end, the dialer's message can be in the socket.
        match self.reporting.as_mut().and_then(|reporting| reporting.closing_grace.extend(deadline, self.now)) {
            Some(later) => self.timers.set(Timer::Upgrade, later),
            None => self.closed(CloseReason::Local),
        }
    }
}

/// Whether the listener has shown that it has finished the handshake.
fn has_heard_listener(upgrade: &Upgrade) -> bool {
    match &upgrade.muxer {
        Muxer::AgreedEarly => !upgrade.pending.is_empty(),
        // Only such a listener can close with a code.
        Muxer::Quic(session) => {
            session.quic.is_confirmed() || matches!(session.ended, Some(CloseReason::Remote { .. }))
        }
        Muxer::Agreed => true,
        Muxer::Negotiating(_) => false,
    }
}
