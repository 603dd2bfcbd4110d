//! Reports to the application when a topic starts and stops losing messages.

use alloc::{collections::BTreeMap, sync::Arc};
use core::time::Duration;

use septa_core::{
    Instant, PeerId, log,
    machine::Wish,
    node::{MAX_MERGED_PEERS, UndeliveredCause},
};

use super::Gossip;
use crate::gossip::{
    Event, Loss,
    state::{keys::TopicKey, peer_set::Slot},
};

/// A loss has ended after this time without a dropped message.
const QUIET: Duration = Duration::from_secs(60);

/// The messages of one topic that were dropped for one cause.
pub(super) struct Losses {
    pub(super) cause: Loss,
    pub(super) count: u64,
    pub(super) last_peer: PeerId,
    last_at: Instant,
    /// The subscribers that an event has named, each with the time of its last loss.
    named: BTreeMap<PeerId, Instant>,
}

impl Gossip {
    pub(super) fn report_loss_at(&mut self, key: TopicKey, slot: Slot, cause: Loss) {
        if let Some(peer) = self.peers.get(slot) {
            self.report_loss(key, peer.id, cause);
        }
    }

    /// Reports a received message that was dropped. Any peer can cause that, so only the first is named.
    pub(super) fn report_loss(&mut self, key: TopicKey, peer: PeerId, cause: Loss) {
        let Some(name) = self.topics.get(&key).map(|topic| topic.name.clone()) else { return };
        if let (Loss::SlowValidator, Some(senders)) = (cause, &mut self.unjudged_senders) {
            senders.insert(peer);
        }
        if self.count_loss(&name, peer, cause).is_some_and(|losses| losses.count == 1) {
            self.events.push_back(Event::LossBegan { topic: name, cause, peer });
        }
    }

    /// Reports a message that a subscriber misses. Each subscriber is named, and the topic need not be joined.
    pub(super) fn report_missed(&mut self, name: &Arc<str>, peer: PeerId, cause: Loss) {
        super::count(&mut self.stats.dropped, 1);
        let now = self.now;
        let Some(losses) = self.count_loss(name, peer, cause) else { return };
        if losses.named.len() >= MAX_MERGED_PEERS && !losses.named.contains_key(&peer) {
            // The forgotten subscriber is named again at its next loss.
            losses.named.pop_first();
        }
        if losses.named.insert(peer, now).is_none() {
            self.events.push_back(Event::LossBegan { topic: name.clone(), cause, peer });
        }
    }

    fn count_loss(&mut self, name: &Arc<str>, peer: PeerId, cause: Loss) -> Option<&mut Losses> {
        if let Some(topic) = self.topics.get_mut(&self.keys.topic(&**name)) {
            topic.dropped.count(super::metrics::label(cause));
        }

        let causes = self.losses.entry(name.clone()).or_default();
        if causes.iter().all(|losses| losses.cause != cause) {
            log!(WARN, "losing messages", topic = name, peer = peer, cause = cause);
            causes.push(Losses { cause, count: 0, last_peer: peer, last_at: self.now, named: BTreeMap::new() });
        }
        let losses = causes.iter_mut().find(|losses| losses.cause == cause)?;
        losses.count = losses.count.saturating_add(1);
        losses.last_peer = peer;
        losses.last_at = self.now;
        Some(losses)
    }

    /// Runs at each heartbeat.
    pub(super) fn end_losses(&mut self) {
        let has_ended = |last_at: Instant| last_at.saturating_add(QUIET) <= self.now;
        for (name, causes) in &mut self.losses {
            for Losses { cause, count, .. } in causes.extract_if(.., |losses| has_ended(losses.last_at)) {
                log!(INFO, "no longer losing messages", topic = name, lost = count, cause = cause);
                self.events.push_back(Event::LossEnded { topic: name.clone(), cause, count });
            }
            for losses in causes {
                losses.named.retain(|_, last_at| !has_ended(*last_at));
            }
        }
        self.losses.retain(|_, causes| !causes.is_empty());
    }

    /// Tells the node of the messages that were dropped while the mesh ends, which makes its shutdown fail.
    pub(super) fn next_undelivered(&mut self) -> Option<Wish> {
        let (peer, messages) = self.undelivered.pop_first()?;
        Some(Wish::ReportLoss { peer: Some(peer), messages, cause: UndeliveredCause::NotTaken })
    }
}
