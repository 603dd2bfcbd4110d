//! The state of peer exchange for one connected peer.

use alloc::vec::Vec;

use septa_core::{
    Instant, Multiaddr, ProtocolId, Role, SignedPeerRecord,
    machine::Arrival,
    node::{Scope, leading_ip},
    protocol::identify::RemoteInfo,
};

use super::wire::{Offer, is_signed};

#[derive(Debug)]
pub(super) struct Neighbour {
    remote: Multiaddr,
    protocols: Vec<ProtocolId>,
    record: Option<SignedPeerRecord>,
    /// The last address at which this node has reached the peer.
    pub(super) confirmed: Option<Multiaddr>,
    pub(super) next_response: Instant,
    pub(super) next_dial_back: Instant,
}

impl Neighbour {
    pub(super) fn new(now: Instant, connection_info: &Arrival) -> Self {
        Self {
            remote: connection_info.remote.clone(),
            protocols: Vec::new(),
            record: None,
            confirmed: (connection_info.role == Role::Dialer).then(|| connection_info.remote.clone()),
            next_response: now,
            next_dial_back: now,
        }
    }

    pub(super) fn update(&mut self, info: &RemoteInfo) {
        self.protocols.clone_from(&info.info().protocols);
        self.record = info.peer_record().cloned();
    }

    /// The narrowest scope of addresses that the peer can name and is told.
    pub(super) fn scope(&self) -> Scope {
        Scope::of(&self.remote).unwrap_or(Scope::Global)
    }

    pub(super) fn serves(&self, protocol: Option<&ProtocolId>) -> bool {
        protocol.is_none_or(|protocol| self.protocols.contains(protocol))
    }

    /// The peer's entry in a response to a requester of `scope`. A signature proves no address, so it needs a dial,
    /// too.
    pub(super) fn offer(&self, scope: Scope) -> Option<Offer<'_>> {
        let (record, addr) = (self.record.as_ref()?, self.confirmed.as_ref()?);
        // Not every requester has QUIC. The dial has proved the IP, so a TCP port on it aims at no victim.
        let is_twin = |other: &&Multiaddr| other.socket_addr().is_some() && leading_ip(other) == leading_ip(addr);
        let offered = record.addrs().iter().find(is_twin).filter(|_| addr.socket_addr().is_none()).unwrap_or(addr);
        (scope.allows(addr) && is_signed(record, addr))
            .then(|| Offer { record: record.envelope(), addr: offered.as_bytes() })
    }

    /// The signed addresses on the IP that the peer has connected from. With others, it could aim dials at a victim.
    pub(super) fn dial_back_addrs(&self) -> Vec<&Multiaddr> {
        let is_own = |addr: &&Multiaddr| Scope::of(addr).is_some() && leading_ip(addr) == leading_ip(&self.remote);
        let mut addrs: Vec<_> = self.record.iter().flat_map(SignedPeerRecord::addrs).filter(is_own).collect();
        // This node may lack QUIC.
        if addrs.iter().any(|addr| addr.socket_addr().is_some()) {
            addrs.retain(|addr| addr.socket_addr().is_some());
        }
        addrs
    }
}
