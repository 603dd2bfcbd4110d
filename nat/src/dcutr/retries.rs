//! The backoff with which a direct path is tried again, after the first tries on a circuit have failed.

use core::time::Duration;

use septa_core::Instant;

/// Pause before the first retry. It doubles each time. Stops a peer from aiming a steady flow of packets at others.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// Maximum number of retries with a punch; later ones only dial. rust-libp2p counts the punches of a circuit in a byte,
/// which must not overflow.
const MAX_RETRY_PUNCHES: u8 = 250;

#[derive(Debug)]
pub(super) struct Retries {
    /// When this node's next retry is due.
    due: Option<Instant>,
    scheduled: u32,
    /// Number of retries with a punch, whichever end has begun them.
    punches: u8,
    /// When the peer last began a punch.
    accepted: Instant,
}

impl Retries {
    pub(super) fn new(now: Instant) -> Self {
        Self { due: None, scheduled: 0, punches: 0, accepted: now }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn schedule(&mut self, now: Instant) {
        self.due = Some(now.saturating_add(pause(self.scheduled)));
        self.scheduled = self.scheduled.saturating_add(1);
    }

    pub(super) fn can_punch(&self) -> bool {
        self.punches < MAX_RETRY_PUNCHES
    }

    /// Whether the peer has paused long enough for a retry. Half of the pause suffices, because delays vary.
    pub(super) fn can_accept(&self, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(self.accepted);
        self.can_punch() && elapsed.saturating_mul(2) >= pause(self.punches.into())
    }

    pub(super) fn handle_accepted(&mut self, now: Instant) {
        self.accepted = now;
    }

    pub(super) fn count_punch(&mut self) {
        self.punches = self.punches.saturating_add(1);
    }

    pub(super) fn forbid_punches(&mut self) {
        self.punches = MAX_RETRY_PUNCHES;
    }
}

fn pause(earlier_retries: u32) -> Duration {
    FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(earlier_retries)).min(MAX_PAUSE)
}
