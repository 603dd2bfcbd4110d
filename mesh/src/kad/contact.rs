//! Peers with their addresses.

use alloc::vec::Vec;

use septa_core::{
    Multiaddr, PeerId,
    multiaddr::Transports,
    node::{Scope, leading_ip},
};

/// Maximum number of addresses of a contact. Bounds the dials that one entry of a response can cause.
pub(super) const MAX_ADDRS: usize = 16;
/// Maximum length of a contact's addresses together. Stops peers from filling memory with long ones.
const MAX_ADDRS_LEN: usize = 1024;

/// A peer and its addresses. Only a dial proves an address.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias("AddrInfo", "PeerInfo"))]
pub struct Contact {
    /// The peer.
    pub id: PeerId,
    /// At most 16 addresses without `/p2p`, those for TCP first. A provider can have none.
    pub addrs: Vec<Multiaddr>,
}

impl Contact {
    /// Keeps those of `claimed` that a peer of `scope` can name and that fit the limits.
    pub(super) fn new(id: PeerId, mut claimed: Vec<Multiaddr>, scope: Scope) -> Self {
        // Other transports are kept for the peers that can dial them, but must not displace those of this node.
        claimed.sort_by_key(|addr| (addr.socket_addr().is_none(), !has_ip(addr) && !is_name(addr)));
        let mut addrs = Vec::with_capacity(claimed.len().min(MAX_ADDRS));
        let mut room = MAX_ADDRS_LEN;
        for addr in claimed.iter().filter_map(Multiaddr::without_peer) {
            if let Some(left) = room.checked_sub(addr.as_bytes().len())
                && addrs.len() < MAX_ADDRS
                && reaches(&addr, scope)
                && !addrs.contains(&addr)
            {
                room = left;
                addrs.push(addr);
            }
        }
        Self { id, addrs }
    }

    /// The addresses that may be of use to a node with these transports.
    pub(super) fn usable(&self, transports: Transports) -> impl Iterator<Item = &Multiaddr> {
        self.addrs.iter().filter(move |addr| transports.allows(addr))
    }

    /// Whether such a node can dial the peer once its addresses are in the book.
    pub(super) fn has_ip(&self, transports: Transports) -> bool {
        self.usable(transports).any(has_ip)
    }
}

/// Works like [`Scope::allows`] for any transport. Names pass: their scope is checked when they are dialed.
pub(super) fn reaches(addr: &Multiaddr, scope: Scope) -> bool {
    scope.allows(addr) || leading_ip(addr).is_none_or(|ip| scope.allows(&Multiaddr::from_socket_addr((ip, 1).into())))
}

/// Whether `addr` is a location with a literal IP, or a circuit through one. Only these can enter the node's book.
pub(super) fn has_ip(addr: &Multiaddr) -> bool {
    Scope::of(addr).or_else(|| Scope::of(&addr.relay_addr()?)).is_some()
}

/// Whether `addr` is a location with a DNS name, or a circuit through one. A name could lead anywhere.
pub(super) fn is_name(addr: &Multiaddr) -> bool {
    let relay = addr.relay_addr().and_then(|relay| relay.without_peer());
    let addr = relay.as_ref().unwrap_or(addr);
    addr.location().is_some() && addr.socket().is_none()
}
