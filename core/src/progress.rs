//! Extends the deadline of a transfer while bytes flow.

use core::time::Duration;

use crate::Instant;

/// The fewest bytes that count as progress. Keep-alive and acknowledgements take less.
pub(crate) const MIN_PROGRESS: u64 = 4096;
/// Maximum number of extensions. Stops a peer that trickles bytes from keeping its place for ever.
const MAX_EXTENSIONS: u8 = 29;

/// The checks of one transfer. The first is halfway to its deadline, so that a fast one needs none.
#[derive(Debug)]
pub struct Progress {
    timeout: Duration,
    deadline: Instant,
    /// The count of bytes at the last check.
    moved: Option<u64>,
    extensions: u8,
}

impl Progress {
    /// Also returns the time of the first check.
    pub fn new(now: Instant, timeout: Duration) -> (Self, Instant) {
        let halfway = now.saturating_add(timeout.checked_div(2).unwrap_or_default());
        (Self { timeout, deadline: now.saturating_add(timeout), moved: None, extensions: 0 }, halfway)
    }

    /// Takes the current count of bytes. Returns the time of the next check, or `None` after a timeout.
    pub fn check(&mut self, now: Instant, moved: Option<u64>, has_backlog: bool) -> Option<Instant> {
        let before = core::mem::replace(&mut self.moved, moved);
        if now >= self.deadline {
            let is_moving = has_backlog || moved?.saturating_sub(before?) >= MIN_PROGRESS;
            if !is_moving || self.extensions >= MAX_EXTENSIONS {
                return None;
            }
            self.extensions = self.extensions.saturating_add(1);
            self.deadline = now.saturating_add(self.timeout);
        }
        Some(self.deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trickle_gets_no_extension_and_a_slow_line_a_limited_number() {
        for (step, minutes) in [(MIN_PROGRESS - 1, 1), (MIN_PROGRESS, 30)] {
            let (mut progress, mut now) = Progress::new(Instant::EPOCH, Duration::from_secs(60));
            let mut moved = 0;
            while let Some(next) = progress.check(now, Some(moved), false) {
                now = next;
                moved += step;
            }
            assert_eq!(now.saturating_duration_since(Instant::EPOCH).as_secs(), minutes * 60);
        }
    }
}
