//! Gives penalty points to peers that misbehave. An offence that peer scoring counts earns none.

use core::time::Duration;

use septa_core::PeerId;

use super::{Gossip, count};
use crate::gossip::{
    score::{Conduct, Threshold},
    state::{
        keys::TopicKey,
        peer_set::Slot,
        penalty::{self, Penalty},
    },
};

/// A GRAFT this soon after the PRUNE counts twice for the score, as in the other implementations.
const GRAFT_FLOOD_TIME: Duration = Duration::from_secs(10);

impl Gossip {
    pub(super) fn points(&self, slot: Slot) -> u32 {
        self.peers.get(slot).map_or(0, |peer| peer.penalty.points(self.now))
    }

    pub(super) fn is_ignored(&self, slot: Slot) -> bool {
        self.is_below(slot, Threshold::Graylist)
    }

    pub(super) fn penalise(&mut self, slot: Slot, points: u32) {
        let penalty = self.raise(self.points(slot), points);
        if let Some(peer) = self.peers.get_mut(slot) {
            peer.penalty = penalty;
        }
    }

    /// Penalises a GRAFT within a backoff, of which `rest` remains.
    pub(super) fn penalise_early_graft(&mut self, slot: Slot, rest: Duration) {
        if self.scorer.is_none() {
            return self.penalise(slot, penalty::EARLY_GRAFT);
        }
        let is_flood = rest.saturating_add(GRAFT_FLOOD_TIME) > self.config.prune_backoff;
        count(&mut self.stats.penalties, 1);
        self.observe(slot, Conduct::Misbehaved(if is_flood { 2 } else { 1 }));
    }

    /// Penalises a forged or rejected message.
    pub(super) fn penalise_message(&mut self, topic: TopicKey, slot: Slot, points: u32) {
        if !self.scorer.as_ref().is_some_and(|scorer| scorer.weighs_invalid(topic)) {
            return self.penalise(slot, points);
        }
        count(&mut self.stats.penalties, 1);
        self.observe(slot, Conduct::InvalidMessage(topic));
    }

    /// Penalises the message of a peer that may have disconnected.
    pub(super) fn penalise_by_id(&mut self, topic: TopicKey, id: PeerId, points: u32) {
        if let Some((slot, _)) = self.peers.find(&id) {
            return self.penalise_message(topic, slot, points);
        }
        if let Some(scorer) = self.scorer.as_mut().filter(|scorer| scorer.weighs_invalid(topic)) {
            count(&mut self.stats.penalties, 1);
            return scorer.blame_absent(self.now, id, topic);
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
