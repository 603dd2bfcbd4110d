//! Notices that this end has not run for so long that the peer may have given up the connection.
//!
//! The sign of that is still unread in the socket, or comes only as the answer to the next packet, or never. So the
//! connection first reads what has piled up, then pings, and is in doubt until that ping is answered.

use core::time::Duration;

use super::{Connection, phase::Phase};
use crate::Instant;

/// How late a keep-alive ping must be to show a stall.
const MIN_DELAY: Duration = Duration::from_secs(2);
/// After a stall this long, a peer with the default settings has certainly given the connection up.
pub(crate) const SLEEP: Duration = Duration::from_secs(60);
/// The time for reading the input that has piled up in the socket. A pong in it says nothing about the present.
pub(super) const READ_TIME: Duration = Duration::from_millis(100);
/// How often held calls check whether the doubt has ended.
const RECHECK: Duration = Duration::from_millis(10);

/// The state of a connection that may not have survived a stall.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Doubt {
    #[default]
    None,
    Reading,
    /// Holds the last pong before the ping.
    Probing(u32),
}

impl Connection {
    /// After a stall of this end, returns when to ask again whether calls can use the connection.
    #[doc(hidden)]
    pub fn stale_until(&self, now: Instant) -> Option<Instant> {
        (self.has_missed_ping(now) || self.is_in_doubt()).then(|| now.saturating_add(RECHECK))
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        let (Phase::Open(streams), Some(reporting)) = (&self.phase, &self.reporting) else { return false };
        match reporting.watchdog.doubt {
            Doubt::None => false,
            Doubt::Reading => true,
            Doubt::Probing(pong) => streams.session.last_pong() == pong,
        }
    }

    /// Precedes each advance of the time.
    #[inline]
    pub(super) fn check_stall(&mut self, now: Instant) {
        if now > self.now.saturating_add(MIN_DELAY) && self.has_missed_ping(now) {
            self.begin_doubt(now, now.saturating_duration_since(self.now) >= SLEEP);
        }
    }

    fn has_missed_ping(&self, now: Instant) -> bool {
        let (Phase::Open(streams), Some(keep_alive)) = (&self.phase, self.config.yamux.keep_alive) else {
            return false;
        };
        let max_pause = streams.session.ping_interval(keep_alive).saturating_add(MIN_DELAY);
        now.saturating_duration_since(self.now) > max_pause
    }
}
