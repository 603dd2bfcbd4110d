//! Counts the neighbours that have all of some content.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::{
    fetch::Open,
    wire::{Part, Query},
};
use crate::hash::ContentId;

/// Maximum number of waiting and open requests, and of known copies. Bounds the memory of counting.
pub(super) const MAX_COUNTED: usize = 4096;
const TIMEOUT: Duration = Duration::from_secs(10);
/// Length of a round, in which each neighbour is asked once.
const ROUND: Duration = Duration::from_millis(250);

#[derive(Default, Debug)]
pub(super) struct CopyCounter {
    unasked: VecDeque<(ContentId, PeerId)>,
    /// The waiting and the open requests.
    pending: BTreeSet<(ContentId, PeerId)>,
    /// The oldest first.
    copies: VecDeque<(ContentId, PeerId)>,
    /// The end of each running round. Only the application begins rounds.
    rounds: BTreeMap<ContentId, Instant>,
}

impl CopyCounter {
    pub(super) fn begin_round(&mut self, now: Instant, id: ContentId) {
        self.rounds.insert(id, now.saturating_add(ROUND));
    }

    pub(super) fn has_round(&self, id: &ContentId) -> bool {
        self.rounds.contains_key(id)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.rounds.values().copied().min()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.rounds.retain(|_, end| now < *end);
    }

    pub(super) fn push(&mut self, id: ContentId, peer: PeerId) {
        if self.pending.len() < MAX_COUNTED && self.pending.insert((id, peer)) {
            self.unasked.push_back((id, peer));
        }
    }

    pub(super) fn ask(&mut self, now: Instant) -> Option<Open> {
        let (content, peer) = self.unasked.pop_front()?;
        // Only the header of the response is needed, so this asks about page 1. For page 0, a peer would also send the
        // whole content if it is small.
        let query = Query { content, part: Part::Have(1), wants_peers: false, insists: false, proof: None };
        Some(Open { peer, query, is_blinded: true, layout: None, since: now, timeout: TIMEOUT, depth: 0 })
    }

    pub(super) fn record(&mut self, id: ContentId, peer: PeerId, has_copy: bool) {
        self.pending.remove(&(id, peer));
        self.copies.retain(|copy| *copy != (id, peer));
        self.copies.extend(has_copy.then_some((id, peer)));
        if self.copies.len() > MAX_COUNTED {
            self.copies.pop_front();
        }
    }

    pub(super) fn providers(&self, id: ContentId) -> impl Iterator<Item = PeerId> {
        self.copies.iter().filter(move |(other, _)| *other == id).map(|(_, peer)| *peer)
    }
}
