//! The closing state of a pipe.

use septa_core::Instant;

/// The progress of FIN, close and reset. An open pipe does not allocate it.
#[derive(Default)]
pub(super) struct Ending {
    /// When the writer's FIN arrives.
    pub(super) end: Option<Instant>,
    /// When the reader's end learns that the connection is reset.
    pub(super) reset: Option<Instant>,
    /// When the reader's end learns that the other socket is closed.
    pub(super) closed: Option<Instant>,
    /// A plain socket has taken in the FIN.
    pub(super) is_end_received: bool,
    /// A read has failed with the reset. A later stall does not undo that.
    pub(super) has_failed: bool,
    /// Writes of the reader's end fail. A later stall does not undo that.
    pub(super) is_write_broken: bool,
}

impl Ending {
    /// When the reader's end learns of a close or reset.
    pub(super) fn hangup_arrival(&self) -> Option<Instant> {
        [self.reset, self.closed].into_iter().flatten().min()
    }

    /// The reader's end has learned of the reset.
    pub(super) fn is_reset(&self, is_stalled: bool, now: Instant) -> bool {
        self.reset.is_some_and(|at| self.has_failed || (at <= now && !is_stalled))
    }
}
