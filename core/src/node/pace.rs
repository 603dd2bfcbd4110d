//! Paces dial attempts so that many peers do not reconnect at the same moment.

use core::time::Duration;

use super::Node;
use crate::Instant;

/// Number of persistent peers at which pacing starts. Fewer cannot overload a listener, so a delay would be pointless.
const MIN_PACED_PEERS: usize = 40;

impl Node {
    /// Whether another attempt can start now.
    pub(super) fn has_room_to_dial(&self) -> bool {
        self.attempts.len() < self.config.max_dials && self.turn().is_none_or(|turn| turn <= self.now)
    }

    /// When pacing lets the next queued peer start. A peer that waits for a slot needs no timer.
    pub(super) fn next_turn(&self) -> Option<Instant> {
        let waits = !self.dial_queue.is_empty() && self.attempts.len() < self.config.max_dials;
        self.turn().filter(|turn| waits && *turn != Instant::NEVER)
    }

    /// The earliest time at which pacing allows another attempt.
    fn turn(&self) -> Option<Instant> {
        Some(self.last_attempt?.saturating_add(self.spacing()))
    }

    /// The interval between attempts. All persistent peers count, because all may disconnect at once. A single
    /// reconnect is not delayed.
    fn spacing(&self) -> Duration {
        let peers = u32::try_from(self.book.persistent()).unwrap_or(u32::MAX);
        if self.book.persistent() < MIN_PACED_PEERS {
            return Duration::ZERO;
        }
        self.config.dial_spread.checked_div(peers).unwrap_or_default()
    }
}
