//! The time that a datagram takes between two hosts.

use std::time::Duration;

use septa_core::Instant;

use super::{Network, State};
use crate::{ids::HostId, link::LinkOptions, plan::FaultKind};

/// The bytes that a line queues at least, before it drops datagrams. A first flight of QUIC must fit.
const MIN_DATAGRAM_QUEUE: usize = 16 * 1024;

impl Network {
    /// When a datagram of `len` bytes that is sent now arrives. `None` if a cut, a stall or a full line loses it.
    pub(crate) fn datagram_arrival(&self, from: HostId, to: HostId, len: usize) -> Option<Instant> {
        if from == to {
            return Some(self.now());
        }

        let waits = self.lock(|state| {
            if let Some(stall) = state.stalls.iter().find(|stall| stall.cuts_udp(from, to)) {
                self.sink.fired_between(stall.why.kind, from, to);
                return None;
            }
            if state.is_cut {
                return None;
            }
            state.queue_datagram(self.now(), (from, to), len)
        })?;
        Some(self.draw_arrival(from, to).saturating_add(waits))
    }

    /// The most bytes that a line holds, in its queue and in flight. Zero if it has no bandwidth.
    pub(crate) fn bytes_on_line(&self) -> usize {
        let LinkOptions { bandwidth, capacity, latency, .. } = self.lock(|state| state.common.options);
        bandwidth.map_or(0, |bandwidth| capacity.saturating_add((bandwidth as f64 * latency.as_secs_f64()) as usize))
    }

    /// Draws a number less than `below`, for the faults of datagrams.
    pub(crate) fn draw(&self, below: u64) -> u64 {
        self.lock(|state| state.rng.next_u64()) % below.max(1)
    }
}

impl State {
    /// Returns the time until a datagram has left. `None` if the queue of the line is full.
    fn queue_datagram(&mut self, now: Instant, (from, to): (HostId, HostId), len: usize) -> Option<Duration> {
        let LinkOptions { bandwidth, capacity, .. } = self.common.options;
        let throttle = self.throttle(from, to);
        let capacity = if throttle.is_some() { MIN_DATAGRAM_QUEUE } else { capacity.max(MIN_DATAGRAM_QUEUE) };
        let Some(bandwidth) = throttle.map(|throttle| throttle.bandwidth).or(bandwidth) else {
            return Some(Duration::ZERO);
        };

        let time_of = |len: usize| Duration::from_nanos((len as u64).saturating_mul(1_000_000_000) / bandwidth.max(1));
        let free = self.lines_free.entry((from, to)).or_insert(now);
        let waits = free.saturating_duration_since(now);
        if waits > time_of(capacity) {
            return None;
        }

        *free = now.saturating_add(waits + time_of(len));
        if let Some(throttle) = throttle {
            self.common.sink.fired_between(FaultKind::SlowLink, from, to);
            *free = throttle.until.min(*free);
        }
        Some(free.saturating_duration_since(now))
    }
}
