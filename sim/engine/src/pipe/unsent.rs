//! `TCP_NOTSENT_LOWAT`: a limit on the bytes that wait for a link's bandwidth.

use std::task::{Context, Poll};

use septa_core::Instant;

use super::{Pipe, set_alarm};
use crate::schedule::AlarmId;

#[derive(Default)]
pub(super) struct UnsentLimit {
    bytes: u32,
    /// Wakes the writer. It may have fired already.
    alarm: Option<AlarmId>,
}

impl Pipe {
    pub(crate) fn set_unsent_limit(&mut self, bytes: u32) {
        self.unsent_limit.get_or_insert_default().bytes = bytes;
    }

    pub(crate) fn forget_unsent_limit(&mut self) {
        if let Some(id) = self.unsent_limit.take().and_then(|limit| limit.alarm) {
            self.common.schedule.stop(id);
        }
    }

    /// Pending while the limit is reached. As on Linux, the writer is woken when half of it is left.
    pub(super) fn poll_unsent(&mut self, cx: &Context<'_>, now: Instant) -> Poll<()> {
        let (Some(bandwidth), Some(limit)) = (self.bandwidth(), &mut self.unsent_limit) else {
            return Poll::Ready(());
        };
        let limit_nanos = u64::from(limit.bytes) * 1_000_000_000 / bandwidth.max(1);
        if self.line_free.as_nanos().saturating_sub(now.as_nanos()) <= limit_nanos {
            return Poll::Ready(());
        }

        let half_left = Instant::from_nanos(self.line_free.as_nanos() - limit_nanos / 2);
        set_alarm(&self.common.schedule, &mut limit.alarm, cx.waker(), half_left);
        Poll::Pending
    }
}
