//! The application's commands for scores and explicit peers.

use septa_core::{AddressError, Instant, InvalidConfig, PeerId, ToMultiaddr};

use super::Mesh;
use crate::gossip::TopicScoring;

impl Mesh {
    /// Returns a peer's score, which is 0 for an unknown peer; `None` without [scoring](super::MeshBuilder::scoring).
    #[doc(alias = "peer_score")]
    pub fn score(&self, peer: &PeerId) -> Option<f64> {
        self.gossip().score(peer)
    }

    /// Sets the [parameters by which peers are scored](crate::gossip::Gossip::set_topic_scoring) on a topic.
    ///
    /// # Errors
    /// Scoring is off, the topic's name is invalid, or a parameter is out of its range. Nothing has changed.
    #[doc(alias("set_topic_params", "SetScoreParams"))]
    pub fn set_topic_scoring(&mut self, now: Instant, topic: &str, scoring: TopicScoring) -> Result<(), InvalidConfig> {
        self.gate.inner_mut().set_topic_scoring(now, topic, scoring)
    }

    /// Sets the [application's score](crate::gossip::Gossip::set_application_score) of a peer, connected or not.
    ///
    /// # Errors
    /// Scoring is off, or the value is not finite. Nothing has changed.
    pub fn set_application_score(&mut self, now: Instant, peer: &PeerId, score: f64) -> Result<(), InvalidConfig> {
        self.gate.inner_mut().set_application_score(now, peer, score)
    }

    /// Keeps the peer at `address` connected, and sends it every message of its topics. Returns its id.
    ///
    /// For a peer that dials this node, or whose address is in the book, its id alone is enough.
    /// The peer should do the same; see [explicit peers](crate::gossip::Gossip::add_explicit_peer).
    ///
    /// # Errors
    /// The address is invalid, or does not end in `/p2p/PEER_ID`. Nothing has changed.
    #[doc(alias("WithDirectPeers", "directPeers"))]
    pub fn add_explicit_peer(&mut self, now: Instant, address: impl ToMultiaddr) -> Result<PeerId, AddressError> {
        self.gate.inner_mut().add_explicit_peer(now, address)
    }

    /// Makes an explicit peer an ordinary one. Its connection stays open. Returns false if it was not explicit.
    pub fn remove_explicit_peer(&mut self, peer: &PeerId) -> bool {
        self.gate.inner_mut().remove_explicit_peer(peer)
    }
}
