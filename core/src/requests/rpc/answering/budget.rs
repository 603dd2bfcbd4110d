//! Accounts for the memory of requests that wait for the application.

use core::{mem, sync::atomic::Ordering};

use crate::sync::{Arc, AtomicUsize};

/// A limit on request bytes that several streams share. Clones refer to the same count.
///
/// The count is atomic, so a stream can charge it without access to the scheduler or to other streams.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Count>);

#[derive(Debug)]
struct Count {
    used: AtomicUsize,
    max: usize,
}

impl Budget {
    pub(super) fn new(max: usize) -> Self {
        Self(Arc::new(Count { used: AtomicUsize::new(0), max }))
    }

    /// Whether the count is below the limit. If so, another request is accepted, even one that crosses the limit.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.0.used.load(Ordering::SeqCst) < self.0.max
    }

    fn charge(&self, bytes: usize) {
        self.0.used.fetch_add(bytes, Ordering::SeqCst);
    }

    /// Returns true if this takes the count back below the limit.
    fn refund(&self, bytes: usize) -> bool {
        let used = self.0.used.fetch_sub(bytes, Ordering::SeqCst);
        used >= self.0.max && used.saturating_sub(bytes) < self.0.max
    }
}

/// The bytes that one stream has charged to up to two budgets. Dropping it refunds them.
#[derive(Debug)]
pub(super) struct Reservation {
    total: Option<Budget>,
    /// Shared by the exchanges of a peer; private to a multiplexed stream.
    peer: Option<Budget>,
    bytes: usize,
    frees_peer: bool,
}

/// Which budget, if any, stops a stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Available,
    PeerFull,
    TotalFull,
}

impl Reservation {
    pub(super) fn new(total: Option<Budget>, peer: Option<Budget>) -> Self {
        Self { total, peer, bytes: 0, frees_peer: false }
    }

    pub(super) fn room(&self) -> Room {
        let has_room = |budget: &Option<Budget>| budget.as_ref().is_none_or(Budget::has_room);
        match (has_room(&self.peer), has_room(&self.total)) {
            (true, true) => Room::Available,
            (false, _) => Room::PeerFull,
            (true, false) => Room::TotalFull,
        }
    }

    pub(super) fn resize(&mut self, bytes: usize) {
        let change = bytes.abs_diff(self.bytes);
        if bytes > self.bytes {
            for budget in self.peer.iter().chain(&self.total) {
                budget.charge(change);
            }
        } else if change > 0 {
            self.frees_peer |= self.peer.as_ref().is_some_and(|peer| peer.refund(change));
            if let Some(total) = &self.total {
                total.refund(change);
            }
        }
        self.bytes = bytes;
    }

    /// Whether a refund has taken the peer back below its limit since the last call.
    pub(super) fn take_frees_peer(&mut self) -> bool {
        mem::take(&mut self.frees_peer)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}
