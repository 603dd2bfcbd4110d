//! The peers that a node is connected to, and the contents of its address book.

use septa_core::{
    PeerId,
    node::{KnownPeer, PeerState},
};

use super::{Node, persister::wall_time};

/// # Known peers
impl Node {
    /// The peers with an open connection that is not closing, in the order of their IDs.
    ///
    /// With an application handshake, this includes peers that have not completed it: they are
    /// [connected](PeerState::Connected), but not [established](PeerState::Established).
    pub fn connected_peers(&self) -> Vec<PeerId> {
        let is_connected = |state| matches!(state, PeerState::Connected | PeerState::Established);
        self.shared.with_lock(|state| {
            state.core.tracked().filter(|(_, state)| is_connected(*state)).map(|(peer, _)| peer).collect()
        })
    }

    /// Returns the entry of a peer in the address book. `None` if it has none.
    ///
    /// It holds the addresses in the order in which they would be dialed, with their sources and results, the peer's
    /// metadata and intent, and when it was last seen. [`peer_info`](Self::peer_info) returns what the node is doing
    /// about the peer.
    pub fn known_peer(&self, peer: &PeerId) -> Option<KnownPeer> {
        let now = self.shared.now();
        let wall = wall_time(&self.shared);
        self.shared.with_lock(|state| state.core.book().get(peer, now, wall))
    }
}
