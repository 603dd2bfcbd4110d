//! Keeps a stall of this node from counting as a timeout of the peer.
//!
//! After a long frame, a blocked runtime or SIGSTOP, timers can fire before the sockets are read.

use core::time::Duration;

use crate::Instant;

/// A timer that fires this late shows a stall. Coarse clocks and the frames of a game cause less.
const MIN_STALL: Duration = Duration::from_millis(50);
/// The longest extension. It is enough to read the sockets, and for a round trip.
const MAX_GRACE: Duration = Duration::from_millis(500);

/// The extension of one deadline. There is only one, so timeouts also fire on a node that is always late.
#[derive(Debug, Default)]
pub(crate) struct Grace {
    is_used: bool,
}

impl Grace {
    /// Returns a new deadline if `deadline` has passed while this node did not run.
    pub(crate) fn extend(&mut self, deadline: Instant, now: Instant) -> Option<Instant> {
        let delay = now.saturating_duration_since(deadline);
        if delay < MIN_STALL || self.is_used {
            return None;
        }

        self.is_used = true;
        Some(now.saturating_add(delay.min(MAX_GRACE)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stall_extends_a_deadline_and_only_once() {
        let at = |millis| Instant::EPOCH.saturating_add(Duration::from_millis(millis));
        assert_eq!(Grace::default().extend(at(0), at(49)), None);
        assert_eq!(Grace::default().extend(at(0), at(50)), Some(at(100)));

        let mut grace = Grace::default();
        assert_eq!(grace.extend(at(0), at(9000)), Some(at(9500)));
        assert_eq!(grace.extend(at(9500), at(20_000)), None);
    }
}
