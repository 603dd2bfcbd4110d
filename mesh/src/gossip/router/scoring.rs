//! Connects the router to peer scoring, if that is on.

use alloc::boxed::Box;
use core::mem;

use septa_core::{Instant, InvalidConfig, PeerId};

use super::{Gossip, membership::is_valid_topic};
use crate::gossip::{
    Scoring, TopicScoring,
    error::invalid,
    score::{Conduct, Scores, Threshold},
    state::{
        keys::TopicKey,
        peer_set::{PeerSet, Slot},
    },
    wire,
};

impl Gossip {
    /// Switches on the peer scoring of gossipsub 1.1. Call it before the machine runs.
    ///
    /// An offence that lowers the score earns no [penalty](Self::penalty). Invalid messages on topics without
    /// parameters still do.
    ///
    /// # Errors
    /// A parameter is out of its range.
    #[doc(alias = "with_peer_score")]
    pub fn with_scoring(mut self, mut scoring: Scoring) -> Result<Self, InvalidConfig> {
        scoring.validate()?;
        let topics = mem::take(&mut scoring.topics);
        self.scorer = Some(Box::new(Scores::new(self.now, scoring)));
        for (topic, parameters) in topics {
            self.set_topic_scoring(self.now, &topic, parameters)?;
        }
        Ok(self)
    }

    /// Sets the parameters by which peers are scored on a topic, which need not be joined.
    ///
    /// The peers keep their counts, up to the new caps. The parameters stay until the topic's weight is set to 0.
    ///
    /// # Errors
    /// Scoring is off, the topic's name is invalid, or a parameter is out of its range. Nothing has changed.
    #[doc(alias("set_topic_params", "SetScoreParams"))]
    pub fn set_topic_scoring(&mut self, now: Instant, topic: &str, scoring: TopicScoring) -> Result<(), InvalidConfig> {
        self.advance(now);
        if !is_valid_topic(topic) {
            return Err(invalid("a topic's name must have 1 to 256 bytes"));
        }
        scoring.validate()?;

        let key = self.keys.topic(topic);
        self.scores()?.set_topic(key, scoring);
        for slot in self.mesh_of(key).iter() {
            self.observe(slot, Conduct::JoinedMesh(key));
        }
        Ok(())
    }

    /// Sets the application's score of a peer (P5), which counts [`Scoring::app_specific_weight`] times.
    ///
    /// The peer need not be connected. The value does not decay, and survives reconnecting. Of more than 4,096
    /// disconnected peers, those whose scores are nearest to 0 are forgotten.
    ///
    /// # Errors
    /// Scoring is off, or the value is not finite. Nothing has changed.
    #[doc(alias = "AppSpecificScore")]
    pub fn set_application_score(&mut self, now: Instant, peer: &PeerId, score: f64) -> Result<(), InvalidConfig> {
        self.advance(now);
        if !score.is_finite() {
            return Err(invalid("an application's score must be a finite number"));
        }
        self.scores()?.set_application_score(now, *peer, score);
        Ok(())
    }

    /// Returns a peer's score, which is 0 for an unknown peer; `None` if scoring is off.
    #[doc(alias = "peer_score")]
    pub fn score(&self, peer: &PeerId) -> Option<f64> {
        Some(self.scorer.as_ref()?.table().score_of(peer))
    }

    fn scores(&mut self) -> Result<&mut Scores, InvalidConfig> {
        let scorer = self.scorer.as_mut().ok_or(invalid("scoring is off; set `scoring` on the mesh's builder"))?;
        Ok(scorer.table_mut())
    }

    pub(super) fn observe(&mut self, slot: Slot, conduct: Conduct<'_>) {
        if let Some(scorer) = &mut self.scorer {
            scorer.observe(self.now, slot, conduct);
        }
    }

    /// Credits the peers that have sent a valid message before its verdict, of which `first` was the first.
    pub(super) fn credit_senders(&mut self, topic: TopicKey, senders: &PeerSet, first: &PeerId) {
        let Some(scorer) = &mut self.scorer else { return };
        for slot in senders.iter() {
            let is_first = self.peers.get(slot).is_some_and(|peer| peer.id == *first);
            scorer.credit(self.now, slot, topic, (!is_first).then_some(self.now));
        }
    }

    /// Releases the peer from its promise of a message that this node has refused, and so does not count as seen.
    pub(super) fn release_promise(&mut self, slot: Slot, message: &wire::Message<'_>) {
        if self.scorer.is_some()
            && let Ok(topic) = str::from_utf8(message.topic)
            && let Some((id, _)) = self.identify(topic, message.origin(), message.data)
        {
            self.observe(slot, Conduct::Answered(id));
        }
    }

    /// Penalises the peers whose offered messages have not arrived from any peer. Runs at each heartbeat.
    pub(super) fn settle_promises(&mut self) {
        let Some(scorer) = &mut self.scorer else { return };
        scorer.settle_promises(self.now, &|slot, topic, id| {
            let could_arrive =
                self.topics.contains_key(&topic) && !self.paused.contains(slot) && !self.held_up.contains_key(&slot);
            could_arrive && self.seen.get(id).is_none()
        });
    }

    /// Adds better peers to a poor mesh. Stops sybils from keeping a mesh by doing just enough for a score of 0.
    pub(super) fn graft_opportunistically(&mut self, key: TopicKey) {
        let (Some(scorer), Some(topic)) = (&self.scorer, self.topics.get(&key)) else { return };
        let Some((median, count)) = scorer.opportunity(self.heartbeat_count, &topic.mesh) else { return };
        let better = self.candidates(key).filter(|slot| scorer.score(*slot) > median).collect();
        self.graft_some(key, better, count);
    }

    /// Whether the peer's penalty or its score denies it the right that `threshold` stands for.
    pub(super) fn is_below(&self, slot: Slot, threshold: Threshold) -> bool {
        let max_points = match threshold {
            Threshold::Mesh | Threshold::PeerExchange => self.config.prune_penalty,
            Threshold::Gossip | Threshold::Publish | Threshold::Graylist => self.config.ignore_penalty,
        };
        let has_low_score = || self.scorer.as_ref().is_some_and(|scorer| scorer.is_below(slot, threshold));
        (self.points(slot) >= max_points || has_low_score()) && !self.explicit.slots.contains(slot)
    }
}
