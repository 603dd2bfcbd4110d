//! Tracks one operation for many peers, with limited parallelism and a result for each.

use alloc::collections::VecDeque;

use crate::{PeerId, collections::OrdMap};

/// Tracks an operation for each of a set of peers, and limits how many run at once.
///
/// The caller runs the operations and enforces any timeout. A peer goes from waiting to running
/// ([`next_to_start`](Self::next_to_start)) to done ([`finish`](Self::finish)). [`give_up`](Self::give_up) moves all
/// peers to done. `R` is the result for one peer.
#[derive(Debug)]
pub struct Broadcast<R> {
    waiting: VecDeque<PeerId>,
    peers: OrdMap<PeerId, Progress<R>>,
    under_way: usize,
    done: usize,
    max_parallel: usize,
}

#[derive(Debug)]
enum Progress<R> {
    Waiting,
    UnderWay,
    Done(R),
}

impl<R> Broadcast<R> {
    /// Creates a broadcast to `peers` in the given order, ignoring duplicates. At least one runs at a time.
    ///
    /// `max_parallel` stops a large set from occupying memory and connections for all its peers at once.
    pub fn new(peers: impl IntoIterator<Item = PeerId>, max_parallel: usize) -> Self {
        let mut broadcast = Self {
            waiting: VecDeque::new(),
            peers: OrdMap::new(),
            under_way: 0,
            done: 0,
            max_parallel: max_parallel.max(1),
        };
        for peer in peers {
            if broadcast.peers.insert(peer, Progress::Waiting).is_none() {
                broadcast.waiting.push_back(peer);
            }
        }
        broadcast
    }

    /// Returns the next peer to start. `None` while the maximum is running, or if no peer is left.
    #[must_use]
    pub fn next_to_start(&mut self) -> Option<PeerId> {
        while self.under_way < self.max_parallel
            && let Some(peer) = self.waiting.pop_front()
        {
            if let Some(progress @ Progress::Waiting) = self.peers.get_mut(&peer) {
                *progress = Progress::UnderWay;
                self.under_way = self.under_way.saturating_add(1);
                return Some(peer);
            }
        }
        None
    }

    /// Records the result for a running peer. Returns false and changes nothing if it was not running.
    pub fn finish(&mut self, peer: PeerId, result: R) -> bool {
        let Some(progress @ Progress::UnderWay) = self.peers.get_mut(&peer) else { return false };
        *progress = Progress::Done(result);
        self.under_way = self.under_way.saturating_sub(1);
        self.done = self.done.saturating_add(1);
        true
    }

    /// Completes every unfinished peer with `result`. No more are started, and late results are ignored.
    pub fn give_up(&mut self, mut result: impl FnMut(PeerId) -> R) {
        self.waiting = VecDeque::new();
        self.under_way = 0;
        self.done = self.peers.len();
        for (peer, progress) in &mut self.peers {
            if !matches!(progress, Progress::Done(_)) {
                *progress = Progress::Done(result(*peer));
            }
        }
    }

    /// Whether there is a result for each peer.
    pub fn is_done(&self) -> bool {
        self.done == self.peers.len()
    }

    /// Returns the number of running operations.
    pub fn under_way(&self) -> usize {
        self.under_way
    }

    /// Returns the results so far, ordered by peer ID.
    pub fn results(&self) -> impl Iterator<Item = (PeerId, &R)> {
        self.peers.iter().filter_map(|(peer, progress)| match progress {
            Progress::Done(result) => Some((*peer, result)),
            Progress::Waiting | Progress::UnderWay => None,
        })
    }

    /// Returns the results, ordered by peer ID. Unfinished peers are omitted.
    pub fn into_results(self) -> impl Iterator<Item = (PeerId, R)> {
        self.peers.into_iter().filter_map(|(peer, progress)| match progress {
            Progress::Done(result) => Some((peer, result)),
            Progress::Waiting | Progress::UnderWay => None,
        })
    }
}
