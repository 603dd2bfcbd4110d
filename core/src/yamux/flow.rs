//! Credit in both directions (yamux spec, flow control). Only body bytes count.

use core::time::Duration;

use super::{INITIAL_WINDOW, Violation};
use crate::{Instant, heap::MIN_WINDOW};

/// The credit that the remote has granted.
#[derive(Debug)]
pub(super) struct SendWindow(u32);

impl SendWindow {
    pub(super) fn new(credit: u32) -> Self {
        Self(credit)
    }

    pub(super) fn credit(&self) -> u32 {
        self.0
    }

    /// Applies a window update. Credit beyond 32 bits is a violation and changes nothing.
    ///
    /// After our FIN, credit only shows that the remote reads, so an overflow is ignored.
    pub(super) fn grant(&mut self, delta: u32, fin_sent: bool) -> Result<(), Violation> {
        if fin_sent {
            self.0 = self.0.saturating_add(delta);
        } else {
            self.0 = self.0.checked_add(delta).ok_or(Violation::WindowOverflow)?;
        }
        Ok(())
    }

    pub(super) fn spend(&mut self, body: u32) {
        self.0 = self.0.saturating_sub(body);
    }
}

/// The credit granted to the remote.
///
/// Invariant: `credit + received and not consumed + consumed = target`. If the remote has no credit and the application
/// has read everything, `consumed` therefore equals the target. An update is then always due, because it never waits
/// for more than half the target.
#[derive(Debug)]
pub(super) struct ReceiveWindow {
    target: u32,
    credit: u32,
    consumed: u32,
    /// Whether the remote may have started with a small window, and so needs its credit back early.
    is_small: bool,
    pace: Pace,
}

/// How fast the application consumes.
#[derive(Debug)]
struct Pace {
    since: Instant,
    consumed: u32,
}

impl ReceiveWindow {
    pub(super) fn new(now: Instant, is_small: bool) -> Self {
        let pace = Pace { since: now, consumed: 0 };
        Self { target: INITIAL_WINDOW, credit: INITIAL_WINDOW, consumed: 0, is_small, pace }
    }

    pub(super) fn credit(&self) -> u32 {
        self.credit
    }

    pub(super) fn target(&self) -> u32 {
        self.target
    }

    /// Bytes by which the window has grown.
    pub(super) fn extra(&self) -> usize {
        usize::try_from(self.target.saturating_sub(INITIAL_WINDOW)).unwrap_or(usize::MAX)
    }

    pub(super) fn consumed(&self) -> u32 {
        self.consumed
    }

    /// Deducts a body of this length from the credit. Returns false and changes nothing if it exceeds the credit.
    #[must_use]
    pub(super) fn receive(&mut self, body: u32) -> bool {
        match self.credit.checked_sub(body) {
            Some(rest) => {
                self.credit = rest;
                true
            }
            None => false,
        }
    }

    pub(super) fn consume(&mut self, bytes: usize) {
        let outstanding = self.credit.saturating_add(self.consumed);
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.target.saturating_sub(outstanding));
        self.consumed = self.consumed.saturating_add(bytes);
        self.pace.consumed = self.pace.consumed.saturating_add(bytes);
    }

    /// Whether enough was consumed for an update: half an initial window, or an eighth of the current one if that is
    /// more.
    ///
    /// A lower threshold would waste frames. A higher one would stall the sender for part of each round trip, because
    /// the window must cover both the data in flight and the credit withheld here.
    pub(super) fn update_due(&self) -> bool {
        self.consumed >= if self.is_small { MIN_WINDOW / 2 } else { (self.target / 8).max(INITIAL_WINDOW / 2) }
    }

    /// Grants what was consumed and returns the delta.
    pub(super) fn grant(&mut self) -> u32 {
        let delta = core::mem::take(&mut self.consumed);
        self.credit = self.credit.saturating_add(delta);
        delta
    }

    /// Returns how long the application took to read half a window, or `None` if it has read less.
    pub(super) fn measure_pace(&mut self, now: Instant) -> Option<Duration> {
        if self.pace.consumed < self.target / 2 {
            return None;
        }
        let took = now.saturating_duration_since(self.pace.since);
        self.pace = Pace { since: now, consumed: 0 };
        Some(took)
    }

    /// Makes the window larger. The next [`grant`](Self::grant) tells the remote.
    pub(super) fn grow(&mut self, extra: u32) {
        self.target = self.target.saturating_add(extra);
        self.consumed = self.consumed.saturating_add(extra);
    }

    /// Shrinks the window to its initial size and returns the difference. Called once all input has ended and was read.
    pub(super) fn give_up_extra(&mut self) -> usize {
        let extra = self.extra();
        self.target = self.target.min(INITIAL_WINDOW);
        extra
    }
}
