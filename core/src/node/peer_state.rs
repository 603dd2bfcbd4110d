//! Derives the state of a peer from its connections and its dial state.

use super::{
    Node,
    connections::Entry,
    peer::Peer,
    transition::{DialState, Presence},
};
use crate::PeerId;

/// The state of a peer, derived from its connections and its dial state; see [`Node`].
///
/// If several states apply, the order of precedence is established, connected, connecting, draining, then the rest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum PeerState {
    /// There is no connection, and none is being made.
    Disconnected,
    /// A connection is being made, by either end.
    Connecting,
    /// A connection is open, but the application's handshake is not done, or it is a [restricted](super::Circuit) circuit.
    Connected,
    /// A connection is open and ready for streams.
    Established,
    /// The node is waiting before it dials again.
    Backoff,
    /// The application handshake has failed, and no connection is made until the cooldown ends.
    Cooldown,
    /// The connections are being closed.
    Draining,
}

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

    pub(super) fn derive(&self, peer: &Peer) -> PeerState {
        let has = |wanted: fn(&Entry) -> bool| peer.connections.iter().filter_map(|id| self.connection(id)).any(wanted);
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

    pub(super) fn presence(&self, id: &PeerId) -> Presence {
        let connections = self.peers.get(id).map(|peer| peer.connections.as_slice()).unwrap_or_default();
        let entries = || connections.iter().filter_map(|id| self.connection(id));
        if entries().any(Entry::is_present) {
            Presence::Present
        } else if entries().any(|entry| entry.is_leaving() && entry.since().is_some()) {
            Presence::Leaving
        } else {
            Presence::Absent
        }
    }
}
