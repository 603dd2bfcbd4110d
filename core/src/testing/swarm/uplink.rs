//! The upload bandwidth of a node, which all of its links share.

use core::{num::NonZeroU64, time::Duration};

use crate::Instant;

/// Bytes that a node's sockets take ahead of the wire. A machine can no longer reorder or cancel them.
const SEND_BUFFER: u64 = 64 * 1024;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

pub(super) struct Uplink {
    bytes_per_second: NonZeroU64,
    /// When the last byte in the buffer leaves.
    idle_at: Instant,
}

impl Uplink {
    pub(super) fn new(bytes_per_second: NonZeroU64) -> Self {
        Self { bytes_per_second, idle_at: Instant::EPOCH }
    }

    /// Buffers `len` bytes, and returns the time until the last of them has left.
    pub(super) fn send(&mut self, now: Instant, len: usize) -> Duration {
        self.idle_at = self.idle_at.max(now).saturating_add(time_for(len as u64, self.bytes_per_second));
        self.idle_at.saturating_duration_since(now)
    }

    /// The time until the buffer has room; zero if it has room now.
    pub(super) fn wait(&self, now: Instant) -> Duration {
        self.idle_at.saturating_duration_since(now).saturating_sub(time_for(SEND_BUFFER, self.bytes_per_second))
    }
}

pub(super) fn time_for(len: u64, bytes_per_second: NonZeroU64) -> Duration {
    Duration::from_nanos(len * NANOS_PER_SECOND / bytes_per_second)
}
