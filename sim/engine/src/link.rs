//! How the links between simulated hosts behave.

use std::{
    sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use septa_core::Instant;
use serde::{Deserialize, Serialize};

use crate::{ids::HostId, rng::LazyRng};

/// The maximum number of bytes that one read or write transfers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
    /// The maximum random delay that is added to the latency of each write. It reorders datagrams, but never the
    /// data of TCP. Default: 0 s.
    pub jitter: Duration,
    /// Bytes per second in each direction; 0 counts as 1, and `None` is unlimited.
    ///
    /// Writes queue for the link, and each arrives as a whole when its last byte does. Throughput is also limited to
    /// one [`capacity`](Self::capacity) per [`latency`](Self::latency). Datagrams have a queue of their own, of one
    /// capacity and at least 16 KiB, beyond which they are lost. Default: none.
    pub bandwidth: Option<u64>,
    /// Resets both directions once either has carried this many bytes. Default: none.
    pub reset_after: Option<u64>,
}

impl LinkOptions {
    pub(crate) fn draw_jitter(&self, rng: &mut LazyRng) -> Duration {
        match u64::try_from(self.jitter.as_nanos()).unwrap_or(u64::MAX) {
            0 => Duration::ZERO,
            most => Duration::from_nanos(rng.next_u64() % most.saturating_add(1).max(1)),
        }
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

/// The limit of a [slow link](crate::plan::PathFault::SlowLink).
#[derive(Clone, Copy)]
pub(crate) struct Throttle {
    /// Bytes per second.
    pub(crate) bandwidth: u64,
    /// The end of the fault. Data that is still queued then leaves at once.
    pub(crate) until: Instant,
}

/// The state of [uneven links](crate::plan::Fault::UnevenLinks).
///
/// No link gets slower than the plan says, so a scenario can derive its time limits from the plan.
#[derive(Default)]
pub(crate) struct Unevenness {
    active: AtomicU32,
    salt: AtomicU64,
    has_changed: AtomicBool,
}

impl Unevenness {
    pub(crate) fn begin(&self, salt: u64) {
        self.active.fetch_add(1, Relaxed);
        self.salt.store(salt, Relaxed);
        self.has_changed.store(false, Relaxed);
    }

    pub(crate) fn end(&self) {
        self.active.fetch_sub(1, Relaxed);
    }

    /// Returns the latency of a direction, and whether it is the first that the fault has changed.
    pub(crate) fn latency(&self, most: Duration, from: HostId, to: HostId) -> (Duration, bool) {
        if self.active.load(Relaxed) == 0 {
            return (most, false);
        }
        // A hash needs no table of all pairs. The constants are those of SplitMix64.
        let mut hash = self.salt.load(Relaxed) ^ (u64::from(from) << 32 | u64::from(to));
        for factor in [0xbf58_476d_1ce4_e5b9_u64, 0x94d0_49bb_1331_11eb] {
            hash = (hash ^ hash >> 30).wrapping_mul(factor);
        }
        let root = (hash >> 58) as u32 + 1;
        let latency = most / 64 * (root * root).div_ceil(64);
        (latency, latency != most && !self.has_changed.swap(true, Relaxed))
    }
}
