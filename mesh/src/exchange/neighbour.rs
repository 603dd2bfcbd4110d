//! The state of peer exchange for one connected peer.

use alloc::vec::Vec;

use septa_core::{
    Instant, Multiaddr, ProtocolId, Role, SignedPeerRecord,
    machine::Arrival,
    multiaddr::Transport,
    node::{Scope, leading_ip},
    protocol::identify::RemoteInfo,
};

use super::wire::{Offer, signed};

#[derive(Debug)]
pub(super) struct Neighbour {
    remote: Multiaddr,
    scope: Scope,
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
            scope: connection_info.scope(),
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
        self.scope
    }

    pub(super) fn serves(&self, protocol: Option<&ProtocolId>) -> bool {
        protocol.is_none_or(|protocol| self.protocols.contains(protocol))
    }

    /// Whether the peer runs a protocol in a closed group.
    pub(super) fn is_in_group(&self) -> bool {
        self.protocols.iter().any(is_of_group)
    }

    /// The address at which this node has reached the peer, if the peer has signed it. A signature alone proves none.
    pub(super) fn proven(&self) -> Option<&Multiaddr> {
        self.confirmed.as_ref().filter(|addr| self.record.as_ref().is_some_and(|it| signed(it, addr).is_some()))
    }

    /// The peer's entry in a response to `requester`.
    pub(super) fn offer(&self, requester: &Self) -> Option<Offer<'_>> {
        let record = self.record.as_ref()?;
        let addr = self.proven().filter(|addr| requester.scope.allows(addr))?;
        // Not every requester has QUIC, and one on a WebSocket may have nothing else. The dial has proved the IP, so
        // another port on it aims at no victim.
        let mut wanted =
            requester.remote.transport().filter(|it| it.is_websocket()).into_iter().chain([Transport::Tcp]);
        let twins = || [addr].into_iter().chain(record.addrs()).filter(|it| leading_ip(it) == leading_ip(addr));
        let twin = |transport| twins().find(|it| it.socket().is_some_and(|(own, _)| own == transport));
        Some(Offer { record: record.envelope(), addr: wanted.find_map(twin).unwrap_or(addr).as_bytes() })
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

pub(super) fn is_of_group(protocol: &ProtocolId) -> bool {
    protocol.as_str().starts_with(septa_core::group::PROTOCOL_PREFIX)
}
