//! Derives the state of a peer from its connections and its dial state.

use super::{
    record::Peer,
    transition::{DialState, Presence},
};
use crate::{
    PeerId,
    node::{Node, PeerState, connections::entry::Entry},
};

impl Node {
    /// Iterates over the tracked peers and their states, in linear time.
    ///
    /// A peer is tracked while it is persistent, connected, being dialed, or in backoff or cooldown.
    pub fn tracked(&self) -> impl Iterator<Item = (PeerId, PeerState)> {
        self.peers.iter().map(|(id, peer)| (*id, self.derive(peer)))
    }

    /// Returns the state of a peer.
    pub fn state(&self, peer: &PeerId) -> PeerState {
        self.peers.get(peer).map_or(PeerState::Disconnected, |entry| self.derive(entry))
    }

    pub(in crate::node) fn derive(&self, peer: &Peer) -> PeerState {
        let has =
            |wanted: fn(&Entry) -> bool| peer.connections.iter().filter_map(|id| self.connections.get(id)).any(wanted);
        match peer.dial_state {
            _ if has(Entry::is_ready) => PeerState::Established,
            _ if has(Entry::is_present) => PeerState::Connected,
            DialState::Dialing => PeerState::Connecting,
            _ if has(Entry::is_arriving) => PeerState::Connecting,
            _ if has(Entry::is_leaving) => PeerState::Draining,
            DialState::Waiting => PeerState::Backoff,
            DialState::Cooldown => PeerState::Cooldown,
            DialState::Idle => PeerState::Disconnected,
        }
    }

    pub(in crate::node) fn presence(&self, id: &PeerId) -> Presence {
        let connections = self.peers.get(id).map(|peer| peer.connections.as_slice()).unwrap_or_default();
        let entries = || connections.iter().filter_map(|id| self.connections.get(id));
        if entries().any(Entry::is_present) {
            Presence::Present
        } else if entries().any(|entry| entry.is_leaving() && entry.since().is_some()) {
            Presence::Leaving
        } else {
            Presence::Absent
        }
    }
}
