//! The time that the bytes of a pipe take on the link.

use std::time::Duration;

use septa_core::Instant;

use super::Pipe;
use crate::{link::Throttle, plan::FaultKind};

/// The payload of a TCP segment on Ethernet.
const SEGMENT_LEN: usize = 1448;

impl Pipe {
    /// Sets or removes the limit for the data that is written from now on.
    pub(crate) fn throttle(&mut self, throttle: Option<Throttle>) {
        if throttle.is_some() || self.faults.is_some() {
            self.faults.get_or_insert_default().throttle = throttle;
        }
    }

    /// Draws the maximum length of a write. A write arrives as a whole, so a long one would make a slow link silent.
    pub(super) fn draw_write_limit(&mut self) -> usize {
        let limit = self.common.options.write_cut.limit(&mut self.rng);
        if self.active_throttle().is_some() { limit.min(SEGMENT_LEN) } else { limit }
    }

    /// Queues `count` bytes on the link, and returns their arrival time.
    pub(super) fn occupy_line(&mut self, now: Instant, count: usize) -> Instant {
        let start = self.line_free.max(now);
        let sent_at = |bandwidth: u64| {
            let nanos = (count as u128 * 1_000_000_000).div_ceil(u128::from(bandwidth.max(1)));
            start.saturating_add(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
        };

        self.line_free = self.common.options.bandwidth.map_or(start, sent_at);
        if let Some(throttle) = self.active_throttle().filter(|_| count > 0) {
            self.line_free = self.line_free.max(sent_at(throttle.bandwidth).min(throttle.until));
            self.common.sink.fired_between(FaultKind::SlowLink, self.from, self.to);
        }

        let arrives = self.line_free.saturating_add(self.common.draw_latency(self.from, self.to, &mut self.rng));
        self.last_arrival = self.last_arrival.max(arrives);
        self.last_arrival
    }

    /// The current rate of the link in bytes per second, unless it has no limit.
    pub(super) fn bandwidth(&self) -> Option<u64> {
        let throttled = self.active_throttle().map(|throttle| throttle.bandwidth);
        throttled.into_iter().chain(self.common.options.bandwidth).min()
    }

    fn active_throttle(&self) -> Option<Throttle> {
        self.faults.as_ref()?.throttle
    }
}
