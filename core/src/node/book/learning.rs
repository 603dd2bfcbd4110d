//! Learns addresses from identify messages and from discovery.

use alloc::vec::Vec;

use crate::{
    ConnectionId, Instant, Multiaddr, PeerId,
    multiaddr::Transport,
    node::{Endpoints, Node, Path, Provenance, Scope, leading_ip},
    protocol::identify::{ClaimedRecord, Received},
};

impl Node {
    /// Adds the addresses that a connection's peer announced to the address book.
    ///
    /// Signed addresses rank above unsigned ones. Only those with a literal IP and a transport of this node are used,
    /// and circuits through such addresses if they are [enabled](Self::enable_circuits). Those with a narrower
    /// scope than the connection's remote address are dropped, so that a peer cannot make this node dial into its own
    /// machine or private network.
    ///
    /// An address whose last dial has failed is removed if the peer no longer announces it, unless the user has given it.
    ///
    /// Does nothing if `connection` is closing, because the peer may have been removed or banned since it was asked.
    pub fn identified(&mut self, now: Instant, connection: ConnectionId, received: &Received) {
        self.advance(now);
        // A duplicate counts too: if the peer has moved, only that one has the new addresses.
        let Some(entry) = self.connections.get(&connection).filter(|entry| entry.is_present()) else { return };
        let (Some(peer), Some(scope)) = (entry.peer, self.scope_of(connection)) else { return };
        let (addrs, provenance) = match &received.peer_record {
            ClaimedRecord::Valid(record) => (record.addrs(), Provenance::PeerRecord),
            _ => (received.info.listen_addrs.as_slice(), Provenance::Identify),
        };
        // A push can leave the addresses out, and a peer behind a NAT may announce none that this node can use.
        if addrs.iter().any(|addr| self.is_plausible(addr, scope)) {
            self.book.remove_superseded(&peer, addrs);
        }

        let was_known = self.book.contains(&peer);
        for addr in addrs {
            if self.is_plausible(addr, scope) {
                // Fails if the book is full, which is harmless here.
                let _ = self.add_addr(now, peer, addr, provenance);
            }
        }
        if !was_known {
            self.book.set_redialable(&peer, true);
        }
    }

    /// Adds an address of `peer` that another peer, `source`, has announced.
    ///
    /// Applies the filter of [`identified`](Self::identified): the address is dropped if its scope is narrower than
    /// that of the connection to `source`. If `source` is not connected, only a global address is added. Addresses of
    /// this node itself, and those for which the book has no room, are dropped too.
    pub fn add_addr_from(&mut self, now: Instant, source: &PeerId, peer: PeerId, addr: &Multiaddr) {
        let scope = self.connection_to(source).and_then(|id| self.scope_of(id)).unwrap_or(Scope::Global);
        if self.is_plausible(addr, scope) && peer != self.local {
            let _ = self.add_addr(now, peer, addr, Provenance::Exchange);
            self.extend_dial(peer, addr, false);
        }
    }

    /// Removes an address that discovery has added, unless the peer, the user or a dial has confirmed it since.
    ///
    /// A peer about which nothing else is known leaves the book with it.
    pub fn withdraw_addr(&mut self, now: Instant, peer: &PeerId, addr: &Multiaddr) {
        self.advance(now);
        self.book.withdraw_addr(peer, addr);
    }

    /// Returns at most `max` peers of the book that are worth dialing, in time linear in its size.
    ///
    /// The most recently reached come first, then the most recently seen. Left out are banned and
    /// [tracked](Self::tracked) peers, and those whose addresses are only hearsay.
    pub fn dial_candidates(&self, max: usize) -> Vec<PeerId> {
        self.book.best_peers(max, |peer| *peer != self.local && !self.peers.contains(peer) && !self.is_banned_id(peer))
    }

    /// Returns the number of connections to a peer, including those that are opening or closing.
    pub fn connection_count(&self, peer: &PeerId) -> usize {
        self.peers.get(peer).map_or(0, |peer| peer.connections.len())
    }

    /// Returns the addresses of both ends of a connection.
    pub fn endpoints(&self, connection: ConnectionId) -> Option<&Endpoints> {
        self.connections.get(&connection).map(|entry| &entry.endpoints)
    }

    /// Sets the local address during a handshake. A UDP socket on every address learns its IP from the first response.
    #[doc(hidden)]
    pub fn set_local_addr(&mut self, connection: ConnectionId, local: Multiaddr) {
        if let Some(entry) = self.connections.get_mut(&connection).filter(|entry| entry.is_arriving()) {
            entry.endpoints.local = local;
        }
    }

    /// The scope of a connection's peer. At an address without one, the peer can be anywhere, and is trusted least.
    #[doc(hidden)]
    pub fn scope_of(&self, connection: ConnectionId) -> Option<Scope> {
        Some(match self.path(connection)? {
            Path::Relayed(circuit) => circuit.scope,
            Path::Direct => {
                let entry = self.connections.get(&connection)?;
                Scope::of(&entry.endpoints.remote).unwrap_or(Scope::Global).max(entry.min_scope)
            }
        })
    }

    /// Whether the node takes `addr` from a peer of `scope`.
    fn is_plausible(&self, addr: &Multiaddr, scope: Scope) -> bool {
        // A name could lead anywhere, but only its owner has the certificate, and a browser guards its own network.
        let is_certified_name = self.delegates_websocket()
            && addr.transport() == Some(Transport::SecureWebSocket)
            && leading_ip(addr).is_none()
            && (self.capabilities.dials_circuits || !addr.is_circuit());
        is_certified_name
            || (self.capabilities.transports.allows(addr) && is_in_scope(addr, scope, self.capabilities.dials_circuits))
    }
}

/// Whether `addr`, or its relay, has at least the scope of the peer that names it. Stops a peer from making this node
/// dial into its own machine or private network.
fn is_in_scope(addr: &Multiaddr, scope: Scope, dials_circuits: bool) -> bool {
    scope.allows(addr) || (dials_circuits && addr.relay_addr().is_some_and(|relay| scope.allows(&relay)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_neighbour_may_name_an_address_in_the_neighbourhood() {
        let addr = |text: &str| text.parse::<Multiaddr>().unwrap();
        let (far, near, here) =
            (addr("/ip4/203.0.113.9/tcp/9"), addr("/ip6/::ffff:192.168.1.9/tcp/9"), addr("/ip4/127.0.0.1/tcp/9"));
        for (claimed, expected) in [
            ("/ip4/198.51.100.1/tcp/1", [true, true, true]),
            ("/ip6/2001:db8::1/tcp/1", [true, true, true]),
            ("/ip4/10.0.0.1/tcp/1", [false, true, true]),
            ("/ip4/169.254.1.1/tcp/1", [false, true, true]),
            ("/ip4/100.127.0.1/tcp/1", [false, true, true]),
            ("/ip4/224.0.0.1/tcp/1", [false; 3]),
            ("/ip6/fd00::1/tcp/1", [false, true, true]),
            ("/ip6/fec0::1/tcp/1", [false, true, true]),
            ("/ip6/64:ff9b:1::a00:1/tcp/1", [false, true, true]),
            ("/ip4/240.0.0.1/tcp/1", [false, true, true]),
            ("/ip4/127.0.0.1/tcp/1", [false, false, true]),
            ("/ip6/::1/tcp/1", [false, false, true]),
            ("/ip6/::ffff:198.51.100.1/tcp/1", [true, true, true]),
            ("/ip6/::ffff:10.0.0.1/tcp/1", [false, true, true]),
            ("/ip6/::ffff:127.0.0.1/tcp/1", [false, false, true]),
            ("/ip6/::ffff:0.0.0.0/tcp/1", [false; 3]),
            ("/ip4/0.0.0.0/tcp/1", [false; 3]),
            ("/dns4/example.org/tcp/1", [false; 3]),
            ("/ip4/198.51.100.1/udp/1/quic-v1", [true; 3]),
            ("/ip4/10.0.0.1/udp/1/quic-v1", [false, true, true]),
            ("/ip4/198.51.100.1/udp/1/quic", [false; 3]),
            ("/ip4/198.51.100.1/tcp/1/ws", [true; 3]),
            ("/ip4/10.0.0.1/tcp/1/tls/sni/example.org/ws", [false, true, true]),
        ] {
            let found =
                [&far, &near, &here].map(|remote| is_in_scope(&addr(claimed), Scope::of(remote).unwrap(), true));
            assert_eq!(found, expected, "{claimed}");
        }
    }
}
