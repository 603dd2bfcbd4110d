//! The memory that all sessions of a node share.

use core::{fmt, sync::atomic::Ordering::Relaxed};

use crate::{
    buf::BLOCK_LEN,
    heap::Scale,
    sync::{Arc, AtomicUsize},
};

/// Bytes that a session can always queue for sending. The pool counts in steps of this size, so small messages do not
/// touch it.
pub(super) const SEND_RESERVE: usize = 64 * 1024;
/// Bytes that a stream can always queue for sending.
pub(crate) const STREAM_SEND_RESERVE: usize = 1024;

/// The limits of a [`MemoryPool`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemoryLimits {
    /// Maximum number of bytes by which all receive windows together can grow beyond
    /// [`INITIAL_WINDOW`](super::INITIAL_WINDOW). Stops remotes with long round trips, real or faked, from getting more
    /// credit than the node has memory. At the limit, windows stop growing. Default: 256 MiB.
    pub window_loans: usize,
    /// Maximum number of bytes in blocks of unread data, for all streams together.
    ///
    /// Windows grant more credit than a node normally holds at once. This stops remotes that fill them all, on many
    /// connections, while the application does not read.
    ///
    /// At the limit, a session that receives more resets its stream with the most unread bytes, with code 0x1002. Above
    /// 7/8 of the limit, so does any session that holds more than the limit divided by the number of sessions. Threads
    /// that receive concurrently can exceed the limit by the input of one call each. Unread data of a closed connection
    /// counts until the application releases it, but is never dropped.
    ///
    /// A further quarter of this limit bounds the data that is queued for sending. Beyond it, writers wait earlier than
    /// at their [`send_quota`](super::Config::send_quota): each session can queue 64 KiB, and each stream at least 1 KiB.
    /// Another quarter bounds the unacknowledged data of each QUIC socket. Neither drops any data. Default: 512 MiB.
    pub hard_cap: usize,
}

impl Default for MemoryLimits {
    fn default() -> Self {
        Self { window_loans: 256 * 1024 * 1024, hard_cap: 512 * 1024 * 1024 }
    }
}

/// The memory that all sessions of a node share.
///
/// It accounts for the growth of windows, for unread data and for unsent data. A session returns its share stream by
/// stream, and the rest when it is dropped.
///
/// This is a handle: clones refer to the same pool, including those in a cloned [`Config`](super::Config). The sessions
/// can run on different threads.
#[derive(Clone)]
pub struct MemoryPool(Arc<Pool>);

struct Pool {
    limits: MemoryLimits,
    /// Set on a host with a bounded heap.
    scale: Option<Scale>,
    lent: AtomicUsize,
    used: AtomicUsize,
    /// The size of all send queues, in whole steps of [`SEND_RESERVE`] for each session.
    unsent_steps: AtomicUsize,
    sessions: AtomicUsize,
    responses: ResponseTotals,
}

/// The unsent responses of all protocols of a node.
#[derive(Default)]
pub(crate) struct ResponseTotals {
    pub(crate) bytes: AtomicUsize,
    /// The number of protocols that have any.
    pub(crate) protocols: AtomicUsize,
}

impl MemoryPool {
    /// Creates an empty pool.
    pub fn new(limits: MemoryLimits) -> Self {
        Self::with_scale(limits, None)
    }

    /// Creates the pool of a host with a bounded heap. It lends nothing, and its sessions use small blocks and windows.
    pub(crate) fn of_bounded_host(scale: Scale) -> Self {
        Self::with_scale(MemoryLimits { window_loans: 0, ..MemoryLimits::default() }, Some(scale))
    }

    fn with_scale(limits: MemoryLimits, scale: Option<Scale>) -> Self {
        let zero = AtomicUsize::default;
        let responses = ResponseTotals::default();
        Self(Arc::new(Pool {
            limits,
            scale,
            lent: zero(),
            used: zero(),
            unsent_steps: zero(),
            sessions: zero(),
            responses,
        }))
    }

    pub(crate) fn responses(&self) -> &ResponseTotals {
        &self.0.responses
    }

    /// The scale of the host's limits, if its heap is bounded.
    pub(crate) fn scale(&self) -> Option<Scale> {
        self.0.scale
    }

    /// Returns the limits of the pool.
    pub fn limits(&self) -> MemoryLimits {
        self.0.limits
    }

    /// Bytes that windows have borrowed, at most [`MemoryLimits::window_loans`].
    pub fn lent(&self) -> usize {
        self.0.lent.load(Relaxed)
    }

    /// Bytes that blocks of received and unread data occupy; see [`MemoryLimits::hard_cap`].
    pub fn used(&self) -> usize {
        self.0.used.load(Relaxed)
    }

    /// Whether less than an eighth of the hard cap is free.
    fn is_short(&self) -> bool {
        let cap = self.0.limits.hard_cap;
        self.used() > cap.saturating_sub(cap / 8)
    }

    /// Bytes that each session can keep when memory is short.
    fn fair_share(&self) -> usize {
        self.0.limits.hard_cap.checked_div(self.0.sessions.load(Relaxed)).unwrap_or_default()
    }

    fn lend(&self, bytes: usize) -> bool {
        let fits = |lent: usize| lent.checked_add(bytes).filter(|sum| *sum <= self.0.limits.window_loans);
        self.0.lent.try_update(Relaxed, Relaxed, fits).is_ok()
    }
}

impl Default for MemoryPool {
    /// Creates a new pool with the default limits.
    fn default() -> Self {
        Self::new(MemoryLimits::default())
    }
}

/// Two handles are equal if they are the same pool.
impl PartialEq for MemoryPool {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for MemoryPool {}

impl fmt::Debug for MemoryPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryPool")
            .field("limits", &self.limits())
            .field("lent", &self.lent())
            .field("used", &self.used())
            .finish()
    }
}

/// One session's usage of the pool, which is returned when the account is dropped.
#[derive(Debug)]
pub(crate) struct Account {
    pool: MemoryPool,
    lent: usize,
    used: usize,
    /// Bytes that the send queues occupy.
    unsent: usize,
}

impl Account {
    pub(crate) fn new(pool: MemoryPool) -> Self {
        pool.0.sessions.fetch_add(1, Relaxed);
        Self { pool, lent: 0, used: 0, unsent: 0 }
    }

    /// Borrows all of `bytes` or nothing. Fails if the session would exceed `limit`, or if memory is short.
    #[must_use]
    pub(crate) fn borrow(&mut self, bytes: usize, limit: usize) -> bool {
        let Some(lent) = self.lent.checked_add(bytes).filter(|lent| *lent <= limit) else { return false };
        let borrowed = !self.pool.is_short() && self.pool.lend(bytes);
        if borrowed {
            self.lent = lent;
        }
        borrowed
    }

    pub(crate) fn give_back(&mut self, bytes: usize) {
        let bytes = bytes.min(self.lent);
        self.lent = self.lent.saturating_sub(bytes);
        self.pool.0.lent.fetch_sub(bytes, Relaxed);
    }

    /// The blocks of a queue occupied `before` bytes and now occupy `after`.
    pub(crate) fn recount(&mut self, before: usize, after: usize) {
        let used = &self.pool.0.used;
        if after > before {
            let more = after.saturating_sub(before);
            self.used = self.used.saturating_add(more);
            used.fetch_add(more, Relaxed);
        } else if after < before {
            let less = before.saturating_sub(after).min(self.used);
            self.used = self.used.saturating_sub(less);
            used.fetch_sub(less, Relaxed);
        }
    }

    /// Records that a send queue occupied `before` bytes and now occupies `after`.
    #[inline]
    pub(crate) fn recount_unsent(&mut self, before: usize, after: usize) {
        let old_steps = self.unsent / SEND_RESERVE;
        self.unsent = self.unsent.saturating_add(after).saturating_sub(before);
        let new_steps = self.unsent / SEND_RESERVE;

        if new_steps > old_steps {
            self.pool.0.unsent_steps.fetch_add(new_steps.saturating_sub(old_steps), Relaxed);
        } else if new_steps < old_steps {
            self.pool.0.unsent_steps.fetch_sub(old_steps.saturating_sub(new_steps), Relaxed);
        }
    }

    /// Whether the send queues of all sessions fill their quarter of the hard cap.
    #[inline]
    pub(crate) fn are_send_queues_full(&self) -> bool {
        self.pool.0.unsent_steps.load(Relaxed).saturating_mul(SEND_RESERVE) >= self.pool.limits().hard_cap / 4
    }

    /// Returns the quota of a stream that has `queued` bytes and is about to add `more`.
    ///
    /// An empty queue always has room. So a blocked writer waits only for its own stream, never for another session.
    #[inline]
    pub(crate) fn send_quota(&self, configured: usize, queued: usize, more: usize) -> usize {
        let room = SEND_RESERVE.saturating_sub(self.unsent);
        if more <= room || !self.are_send_queues_full() {
            return configured;
        }
        queued.saturating_add(room).max(STREAM_SEND_RESERVE).min(configured)
    }

    /// Returns the length to which a send queue must fall before its writer is woken.
    #[inline]
    pub(crate) fn send_low_mark(&self, configured: usize) -> usize {
        self.send_quota(configured, 0, 1) / 2
    }

    /// Whether new send blocks must be small. Otherwise each stream could hold a full block beyond the reserve.
    #[inline]
    pub(crate) fn needs_small_blocks(&self) -> bool {
        self.unsent >= SEND_RESERVE && self.are_send_queues_full()
    }

    /// Whether blocks for `more` bytes fit under the hard cap.
    pub(crate) fn has_room(&self, more: usize) -> bool {
        self.pool.used().saturating_add(more).saturating_add(BLOCK_LEN) <= self.pool.limits().hard_cap
    }

    /// Whether the pool has lent more than half of what it can.
    pub(crate) fn is_half_lent(&self) -> bool {
        self.pool.lent() > self.pool.limits().window_loans / 2
    }

    /// Whether memory is short and this session exceeds its share.
    pub(super) fn is_above_share(&self) -> bool {
        self.pool.is_short() && self.used > self.pool.fair_share()
    }

    /// Bytes that the blocks of the session occupy.
    pub(crate) fn used(&self) -> usize {
        self.used
    }

    #[cfg(test)]
    pub(super) fn unsent(&self) -> usize {
        self.unsent
    }

    #[cfg(test)]
    pub(super) fn lent(&self) -> usize {
        self.lent
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.give_back(self.lent);
        self.recount(self.used, 0);
        self.recount_unsent(self.unsent, 0);
        self.pool.0.sessions.fetch_sub(1, Relaxed);
    }
}
