//! Records what goes wrong: penalties for peers, and lost messages for the application.

use core::time::Duration;

use septa_core::{PeerId, log};

use super::{Gossip, count};
use crate::gossip::{
    Event, Loss,
    state::{keys::TopicKey, peer_set::Slot, penalty::Penalty, topic::Losses},
};

/// A loss has ended after this time without a dropped message.
const QUIET: Duration = Duration::from_secs(60);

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

    pub(super) fn report_loss_at(&mut self, key: TopicKey, slot: Slot, cause: Loss) {
        if let Some(peer) = self.peers.get(slot) {
            self.report_loss(key, peer.id, cause);
        }
    }

    pub(super) fn report_loss(&mut self, key: TopicKey, peer: PeerId, cause: Loss) {
        let Some(topic) = self.topics.get_mut(&key) else { return };
        let latest = Losses { cause, count: 1, last_peer: peer, last_at: self.now };
        if let Some(known) = topic.losses.iter_mut().find(|known| known.cause == cause) {
            *known = Losses { count: known.count.saturating_add(1), ..latest };
        } else {
            topic.losses.push(latest);
            log!(WARN, "losing messages", topic = topic.name, peer = peer, cause = cause);
            self.events.push_back(Event::LossBegan { topic: topic.name.clone(), cause, peer });
        }
    }

    pub(super) fn end_losses(&mut self) {
        for topic in self.topics.values_mut() {
            let ended = topic.losses.extract_if(.., |losses| losses.last_at.saturating_add(QUIET) <= self.now);
            for Losses { cause, count, .. } in ended {
                log!(INFO, "no longer losing messages", topic = topic.name, lost = count, cause = cause);
                self.events.push_back(Event::LossEnded { topic: topic.name.clone(), cause, count });
            }
        }
    }
}
