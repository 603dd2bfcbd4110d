//! The application's commands for scores and explicit peers.

use septa_core::{AddressError, InvalidConfig, PeerId, ToMultiaddr};
use septa_mesh::gossip::TopicScoring;

use super::Mesh;

impl Mesh {
    /// Returns a peer's score, which is 0 for an unknown peer; `None` without [scoring](super::MeshBuilder::scoring).
    #[doc(alias = "peer_score")]
    pub fn score(&self, peer: &PeerId) -> Option<f64> {
        self.inspect(|gossip| gossip.score(peer))
    }

    /// Sets the [parameters by which peers are scored](septa_mesh::gossip::Gossip::set_topic_scoring) on a topic.
    ///
    /// # Errors
    /// Scoring is off, the topic's name is invalid, or a parameter is out of its range. Nothing has changed.
    #[doc(alias("set_topic_params", "SetScoreParams"))]
    pub fn set_topic_scoring(&self, topic: &str, scoring: TopicScoring) -> Result<(), InvalidConfig> {
        self.0.machine.with(|mesh, now| mesh.set_topic_scoring(now, topic, scoring))
    }

    /// Sets the [application's score](septa_mesh::gossip::Gossip::set_application_score) of a peer, connected or not.
    ///
    /// # Errors
    /// Scoring is off, or the value is not finite. Nothing has changed.
    pub fn set_application_score(&self, peer: &PeerId, score: f64) -> Result<(), InvalidConfig> {
        self.0.machine.with(|mesh, now| mesh.set_application_score(now, peer, score))
    }

    /// Keeps the peer at `address` connected, and sends it every message of its topics. Returns its id.
    ///
    /// For a peer that dials this node, or whose address is in the book, its id alone is enough.
    /// The peer should do the same; see [explicit peers](septa_mesh::gossip::Gossip::add_explicit_peer).
    ///
    /// # Errors
    /// The address is invalid, or does not end in `/p2p/PEER_ID`. Nothing has changed.
    #[doc(alias("WithDirectPeers", "directPeers"))]
    pub fn add_explicit_peer(&self, address: impl ToMultiaddr) -> Result<PeerId, AddressError> {
        // The conversion can be the application's code, which must not run under the lock.
        let parsed = address.to_multiaddr()?;
        if parsed.peer_id().is_none() || parsed.without_peer().is_some() {
            self.0.node.peer_at(&address)?;
        }
        self.0.machine.with(|mesh, now| mesh.add_explicit_peer(now, parsed))
    }

    /// Makes an explicit peer an ordinary one. Its connection stays open. Returns false if it was not explicit.
    pub fn remove_explicit_peer(&self, peer: &PeerId) -> bool {
        self.0.machine.with(|mesh, _| mesh.remove_explicit_peer(peer))
    }
}
