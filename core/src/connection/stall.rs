//! Notices that this end has not run for so long that the peer may have given up the connection.
//!
//! The sign of that is still unread in the socket, or comes only as the answer to the next packet.

use core::time::Duration;

use super::{Connection, phase::Phase};
use crate::{Instant, yamux::MAX_RTT};

/// How late a keep-alive ping must be to show a stall.
const MIN_DELAY: Duration = Duration::from_secs(2);
/// The time for reading the input that has piled up in the socket.
const READ_TIME: Duration = Duration::from_millis(100);

impl Connection {
    /// After a stall of this end, returns by when the connection ends if the peer has given it up.
    #[doc(hidden)]
    pub fn stale_until(&self, now: Instant) -> Option<Instant> {
        if self.has_missed_ping(now) {
            return Some(self.end_of_doubt(now));
        }
        self.reporting.as_ref()?.stale_until.filter(|until| now < *until)
    }

    /// Precedes each advance of the time.
    #[inline]
    pub(super) fn check_stall(&mut self, now: Instant) {
        if now > self.now.saturating_add(MIN_DELAY) && self.has_missed_ping(now) {
            self.note_stall(now);
        }
    }

    fn has_missed_ping(&self, now: Instant) -> bool {
        let (Phase::Open(streams), Some(keep_alive)) = (&self.phase, self.config.yamux.keep_alive) else {
            return false;
        };
        let max_pause = streams.session.ping_interval(keep_alive).saturating_add(MIN_DELAY);
        now.saturating_duration_since(self.now) > max_pause
    }

    /// An acknowledgement cannot end the doubt earlier, because it may be an old one from the socket.
    fn end_of_doubt(&self, now: Instant) -> Instant {
        let rtt = self.rtt().unwrap_or_default().min(MAX_RTT);
        now.saturating_add(READ_TIME).saturating_add(rtt.saturating_mul(2))
    }

    #[cold]
    fn note_stall(&mut self, now: Instant) {
        let until = self.end_of_doubt(now);
        let Some(reporting) = &mut self.reporting else { return };
        reporting.stale_until = Some(until);

        // Yamux's ping is overdue in any case. That of QUIC is put off by old packets that wait in the socket.
        if let Some(session) = self.quic() {
            session.probe();
        }
    }
}
