//! What a node allows the relays that its user has chosen, and the peers that it relays for.

use crate::{
    ConnectionId, PeerId,
    node::{Circuit, Node, Route, Scope, connections::entry::Entry},
};

impl Node {
    /// Lets the connections of a peer carry this many circuits beside their other streams. `septa-nat` calls this.
    ///
    /// It is for the peers that a relay has on its list. The hard cap of the memory pool still bounds their data.
    pub fn allow_circuits(&mut self, peer: PeerId, max: usize) {
        self.relaying.get_or_insert_default().members.insert(peer, u16::try_from(max).unwrap_or(u16::MAX));
    }

    /// The number of circuits for which an open connection needs further streams.
    pub(in crate::node) fn max_circuits(&self, id: ConnectionId) -> u16 {
        let entry = self.connections.get(&id).filter(|entry| entry.is_present() && !entry.is_relayed);
        let Some(peer) = entry.and_then(|entry| entry.peer) else { return 0 };
        if self.is_own_relay(&peer) {
            return u16::try_from(self.config.max_connections).unwrap_or(u16::MAX);
        }
        self.relaying.as_ref().and_then(|relaying| relaying.members.get(&peer).copied()).unwrap_or(0)
    }

    /// Whether the relay of a circuit is meant to bring a crowd. It applies the limits for each network itself.
    pub(in crate::node) fn is_front_door(&self, circuit: &Circuit) -> bool {
        circuit.limit.is_none() && self.is_own_relay(&circuit.relay)
    }

    /// Whether the peer of a new circuit can name private addresses, although its relay has not said where it is.
    ///
    /// The user must have chosen the relay, and it must be in a private network only. That is not enough, because a
    /// relay can dial a stranger, who then asks it for a circuit. So the application must have chosen the peer, too.
    pub(super) fn is_neighbour(&self, entry: &Entry, relay: PeerId, peer: PeerId) -> bool {
        let route = entry.attempt.map(|attempt| self.route(attempt));
        let is_given = matches!(route, Some(Route::Circuit { is_manual: true, .. }));

        let is_private = self.connection_to(&relay).and_then(|id| self.scope_of(id)) == Some(Scope::Network)
            && self.book.dial_addrs(&relay).all(|addr| Scope::of(addr) != Some(Scope::Global));
        let is_dialed = route.is_some() && self.peers.get(&peer).is_some_and(|known| known.is_sought);
        let is_listed = self.config.allow_list.as_ref().is_some_and(|allowed| allowed.contains(&peer));

        (is_given || self.is_own_relay(&relay))
            && is_private
            && (is_given || is_dialed || is_listed || self.is_kept(&peer))
    }
}
