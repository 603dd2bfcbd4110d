//! Decides when to dial the peers that a machine keeps.

use core::time::Duration;

use super::schedule::Deadlines;
use crate::{Instant, PeerId, collections::OrdMap, node::Backoff};

/// Minimum delay. A dial can fail without any time passing.
const MIN_DELAY: Duration = Duration::from_millis(250);
/// A peer that is lost this long after its last dial starts again with the shortest delay.
const STABLE_AFTER: Duration = Duration::from_secs(60);
/// An odd multiplier that spreads the clock's low bits, which serve as jitter, over all 64.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

/// One entry for each [`Wish::Keep`](crate::machine::Wish::Keep) in force.
#[derive(Default)]
pub(super) struct Kept {
    /// Failures in a row, and the time of the last dial.
    peers: OrdMap<PeerId, (u32, Instant)>,
    pub(super) dials: Deadlines<PeerId>,
}

impl Kept {
    pub(super) fn keep(&mut self, now: Instant, peer: PeerId) {
        self.peers.entry(peer).or_insert_with(|| {
            self.dials.set(peer, now);
            (0, now)
        });
    }

    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.peers.contains_key(peer)
    }

    pub(super) fn release(&mut self, peer: PeerId) {
        self.peers.remove(&peer);
        self.dials.stop(peer);
    }

    pub(super) fn end_backoffs(&mut self) {
        for (peer, (failures, _)) in self.peers.iter_mut() {
            *failures = 0;
            if self.dials.is_set(*peer) {
                self.dials.stop(*peer);
                self.dials.set(*peer, Instant::EPOCH);
            }
        }
    }

    pub(super) fn handle_absent(&mut self, now: Instant, peer: PeerId) {
        let Some((failures, dialed)) = self.peers.get_mut(&peer).filter(|_| !self.dials.is_set(peer)) else { return };
        *failures = if dialed.saturating_add(STABLE_AFTER) <= now { 1 } else { failures.saturating_add(1) };
        let delay = Backoff::default().delay(*failures, now.as_nanos().wrapping_mul(SPREAD));
        *dialed = now.saturating_add(delay.max(MIN_DELAY));
        self.dials.set(peer, *dialed);
    }
}
