//! How a simulated TCP connection behaves.

use std::time::Duration;

use crate::rng::LazyRng;

/// The maximum number of bytes that one read or write transfers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cut {
    /// All bytes that are available or that fit.
    Whole,
    /// At most this many; 0 counts as 1.
    Fixed(usize),
    /// A random limit for each call, from 1 to this number.
    Random(usize),
}

impl Cut {
    pub(crate) fn limit(self, rng: &mut LazyRng) -> usize {
        match self {
            Self::Whole => usize::MAX,
            Self::Fixed(limit) => limit.max(1),
            Self::Random(limit) => {
                let drawn = rng.next_u64() % (limit.max(1) as u64);
                usize::try_from(drawn).unwrap_or(0) + 1
            }
        }
    }
}

/// The behaviour of both directions of each new connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkOptions {
    /// Bytes that one direction holds, in flight or unread; 0 counts as 1. Writes block when it is full. Default: 64
    /// KiB.
    pub capacity: usize,
    /// The size limit of each read. Small reads take more steps. Default: [`Cut::Whole`].
    pub read_cut: Cut,
    /// The size limit of each write. Small writes take more steps. Default: [`Cut::Whole`].
    pub write_cut: Cut,
    /// The one-way delay. A dial takes a round trip. Default: 0 s.
    pub latency: Duration,
    /// The maximum random delay that is added to the latency of each write. Data is never reordered. Default: 0 s.
    pub jitter: Duration,
    /// Bytes per second in each direction; 0 counts as 1, and `None` is unlimited.
    ///
    /// Writes queue for the link, and each arrives as a whole when its last byte does. Throughput is also limited to
    /// one [`capacity`](Self::capacity) per [`latency`](Self::latency). Default: none.
    pub bandwidth: Option<u64>,
    /// Resets both directions once either has carried this many bytes. Default: none.
    pub reset_after: Option<u64>,
}

impl LinkOptions {
    /// Returns the latency plus a random jitter.
    pub(crate) fn draw_latency(&self, rng: &mut LazyRng) -> Duration {
        let jitter = match u64::try_from(self.jitter.as_nanos()).unwrap_or(u64::MAX) {
            0 => Duration::ZERO,
            most => Duration::from_nanos(rng.next_u64() % most.saturating_add(1).max(1)),
        };
        self.latency.saturating_add(jitter)
    }
}

impl Default for LinkOptions {
    fn default() -> Self {
        Self {
            capacity: 64 * 1024,
            read_cut: Cut::Whole,
            write_cut: Cut::Whole,
            latency: Duration::ZERO,
            jitter: Duration::ZERO,
            bandwidth: None,
            reset_after: None,
        }
    }
}
