//! The budget of unsent responses. Its limits follow from the node's [`hard_cap`](crate::yamux::MemoryLimits::hard_cap).
//!
//! | unsent responses | beyond | effect |
//! |---|---|---|
//! | of a peer | 1/8 | none of its requests is taken |
//! | of the node | 1/4 | requests are taken only of peers that have next to none |
//! | of the node | 3/4 | the peer with the most loses them |

use alloc::collections::VecDeque;
use core::{sync::atomic::Ordering::Relaxed, time::Duration};

use bytes::Bytes;

use crate::{Instant, PeerId, collections::OrdMap, yamux::MemoryPool};

/// Unsent bytes that never stop a peer. It is also the step in which the node's total is updated.
const RESERVE: usize = 64 * 1024;
/// Time between two looks at the node's total, which other protocols raise without telling this one.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The unsent responses of one protocol.
pub(super) struct Responses {
    pool: MemoryPool,
    /// The node's total beyond which responses are lost.
    cap: usize,
    /// The bytes of each peer that has any.
    peers: OrdMap<PeerId, usize>,
    /// The number of long responses that share each buffer. A response to many peers takes its memory only once.
    buffers: OrdMap<BufferId, usize>,
    /// The memory that all responses occupy.
    used: usize,
    /// The part of `used` that is in the node's total.
    published: usize,
    pub(super) recheck_at: Option<Instant>,
}

/// The address and the length of a buffer that is in use. Only equality matters.
type BufferId = (usize, usize);

/// What one stream is charged with.
#[derive(Default)]
pub(super) struct Unsent {
    bytes: usize,
    /// Its long responses, oldest first. Holding them keeps their addresses unique.
    long: VecDeque<Bytes>,
    long_bytes: usize,
}

/// Whether a peer's requests are taken, after its responses have changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    Unchanged,
    Free,
    Paused,
}

impl Responses {
    pub(super) fn new(pool: MemoryPool, max_response_len: usize) -> Self {
        // A low `hard_cap` must not make the longest response impossible.
        let cap = (pool.limits().hard_cap / 4).saturating_mul(3).max(max_response_len.saturating_mul(2));
        Self { pool, cap, peers: OrdMap::new(), buffers: OrdMap::new(), used: 0, published: 0, recheck_at: None }
    }

    /// Notes the buffer of a response that is about to be queued without a copy.
    #[inline]
    pub(super) fn add_buffer(&mut self, unsent: &mut Unsent, body: &Bytes) {
        if body.len() < RESERVE {
            return;
        }
        let count = self.buffers.entry(id_of(body)).or_default();
        *count = count.saturating_add(1);
        if *count == 1 {
            self.used = self.used.saturating_add(body.len());
        }

        self.used = self.used.saturating_sub(unsent.short_bytes());
        unsent.long.push_back(body.clone());
        unsent.long_bytes = unsent.long_bytes.saturating_add(body.len());
        self.used = self.used.saturating_add(unsent.short_bytes());
    }

    /// Charges a stream with the `bytes` that it has not written.
    #[inline]
    pub(super) fn update(&mut self, peer: PeerId, unsent: &mut Unsent, bytes: usize) -> Pace {
        if bytes == unsent.bytes && unsent.long.is_empty() {
            return Pace::Unchanged;
        }

        let of_peer = self.peers.entry(peer).or_default();
        let before = *of_peer;
        let after = before.saturating_sub(unsent.bytes).saturating_add(bytes);
        *of_peer = after;
        if after == 0 {
            self.peers.remove(&peer);
        }

        self.used = self.used.saturating_sub(unsent.short_bytes());
        unsent.bytes = bytes;
        while let Some(written) = unsent.pop_written() {
            self.release_buffer(&written);
        }
        self.used = self.used.saturating_add(unsent.short_bytes());
        if self.used.abs_diff(self.published) >= RESERVE || (self.used == 0 && self.published > 0) {
            self.publish(self.used);
        }

        if before.max(after) < RESERVE { Pace::Unchanged } else { self.pace(after) }
    }

    /// Returns the peer that has to lose its responses, if the node is beyond its cap.
    #[inline]
    pub(super) fn peer_to_shed(&self) -> Option<PeerId> {
        if self.published == 0 || self.total() <= self.cap {
            return None;
        }
        // At least one protocol is above its share, and only such ones shed.
        let share = self.cap.checked_div(self.pool.responses().protocols.load(Relaxed))?;
        let (peer, _) = self.peers.iter().max_by_key(|(_, bytes)| **bytes).filter(|_| self.used > share)?;
        Some(*peer)
    }

    /// Schedules a look at the total if this protocol may have to shed.
    #[inline]
    pub(super) fn schedule_recheck(&mut self, now: Instant) {
        self.recheck_at = (self.used > self.cap / 16).then(|| now.saturating_add(RECHECK_INTERVAL));
    }

    fn pace(&self, of_peer: usize) -> Pace {
        let hard_cap = self.pool.limits().hard_cap;
        let is_too_much = of_peer >= hard_cap / 8 || self.total() >= hard_cap / 4;
        if of_peer >= RESERVE && is_too_much { Pace::Paused } else { Pace::Free }
    }

    fn total(&self) -> usize {
        self.pool.responses().bytes.load(Relaxed)
    }

    fn release_buffer(&mut self, body: &Bytes) {
        let Some(count) = self.buffers.get_mut(&id_of(body)) else { return };
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.buffers.remove(&id_of(body));
            self.used = self.used.saturating_sub(body.len());
        }
    }

    fn publish(&mut self, used: usize) {
        let totals = self.pool.responses();
        if used > self.published {
            totals.bytes.fetch_add(used.abs_diff(self.published), Relaxed);
        } else {
            totals.bytes.fetch_sub(used.abs_diff(self.published), Relaxed);
        }

        match (self.published, used) {
            (0, 1..) => _ = totals.protocols.fetch_add(1, Relaxed),
            (1.., 0) => _ = totals.protocols.fetch_sub(1, Relaxed),
            _ => {}
        }
        self.published = used;
    }
}

impl Drop for Responses {
    fn drop(&mut self) {
        self.publish(0);
    }
}

impl Unsent {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the bytes that no buffer accounts for.
    fn short_bytes(&self) -> usize {
        self.bytes.saturating_sub(self.long_bytes)
    }

    /// Takes the oldest long response if the later ones account for all that is left.
    fn pop_written(&mut self) -> Option<Bytes> {
        let later = self.long_bytes.saturating_sub(self.long.front()?.len());
        if self.bytes > later {
            return None;
        }
        self.long_bytes = later;
        self.long.pop_front()
    }
}

fn id_of(body: &Bytes) -> BufferId {
    (body.as_ptr().addr(), body.len())
}
