//! Gives penalty points to peers that misbehave. They stand in for the peer scoring of gossipsub 1.1.

use septa_core::PeerId;

use super::{Gossip, count};
use crate::gossip::state::{peer_set::Slot, penalty::Penalty};

impl Gossip {
    pub(super) fn points(&self, slot: Slot) -> u32 {
        self.peers.get(slot).map_or(0, |peer| peer.penalty.points(self.now))
    }

    pub(super) fn is_ignored(&self, slot: Slot) -> bool {
        self.points(slot) >= self.config.ignore_penalty
    }

    pub(super) fn penalise(&mut self, slot: Slot, points: u32) {
        let penalty = self.raise(self.points(slot), points);
        if let Some(peer) = self.peers.get_mut(slot) {
            peer.penalty = penalty;
        }
    }

    /// Penalises a peer that may have disconnected.
    pub(super) fn penalise_by_id(&mut self, id: PeerId, points: u32) {
        if let Some((slot, _)) = self.peers.find(&id) {
            return self.penalise(slot, points);
        }
        let before = self.departed.take(&id).points(self.now);
        let penalty = self.raise(before, points);
        self.departed.keep(self.now, id, penalty);
    }

    fn raise(&mut self, before: u32, points: u32) -> Penalty {
        count(&mut self.stats.penalties, (points > 0).into());
        Penalty::new(self.now, before.saturating_add(points).min(self.config.ignore_penalty.saturating_mul(2)))
    }
}
