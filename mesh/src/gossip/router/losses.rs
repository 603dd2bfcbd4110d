//! Reports to the application when a topic starts and stops losing messages.

use core::time::Duration;

use septa_core::{PeerId, log};

use super::Gossip;
use crate::gossip::{
    Event, Loss,
    state::{keys::TopicKey, peer_set::Slot, topic::Losses},
};

/// A loss has ended after this time without a dropped message.
const QUIET: Duration = Duration::from_secs(60);

impl Gossip {
    pub(super) fn report_loss_at(&mut self, key: TopicKey, slot: Slot, cause: Loss) {
        if let Some(peer) = self.peers.get(slot) {
            self.report_loss(key, peer.id, cause);
        }
    }

    pub(super) fn report_loss(&mut self, key: TopicKey, peer: PeerId, cause: Loss) {
        let Some(topic) = self.topics.get_mut(&key) else { return };
        if let (Loss::SlowValidator, Some(senders)) = (cause, &mut self.unjudged_senders) {
            senders.insert(peer);
        }

        topic.dropped.count(super::metrics::label(cause));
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
