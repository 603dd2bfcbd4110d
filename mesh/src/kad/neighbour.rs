//! The state of Kademlia for one connected peer.

use alloc::vec::Vec;

use septa_core::{
    Multiaddr, ProtocolId, Role,
    machine::Arrival,
    node::{Prefix, Scope},
    protocol::identify::RemoteInfo,
};

use super::{Contact, key::Point};
use crate::ip_group::public_network;

#[derive(Debug)]
pub(super) struct Neighbour {
    pub(super) contact: Contact,
    pub(super) point: Point,
    /// The narrowest scope of addresses that the peer can name and is told.
    pub(super) scope: Scope,
    /// Taken from the connection, because a peer can claim any address.
    pub(super) group: Option<Prefix>,
    /// Whether the connection crosses a NAT at this end: the peer's address is public, and the local one is not.
    pub(super) crosses_nat: bool,
    /// True until the peer shows otherwise: rust-libp2p can run Kademlia without identify.
    pub(super) may_serve: bool,
    dialed_at: Option<Multiaddr>,
}

impl Neighbour {
    pub(super) fn new(connection_info: &Arrival) -> Self {
        let scope = connection_info.scope();
        let dialed_at = (connection_info.role == Role::Dialer).then(|| connection_info.remote.clone());
        let is_local_private =
            connection_info.local.as_ref().and_then(Scope::of).is_some_and(|own| own < Scope::Global);
        Self {
            contact: Contact::new(connection_info.id, Vec::from_iter(dialed_at.clone()), scope),
            point: Point::of(connection_info.id.as_bytes()),
            scope,
            group: public_network(&connection_info.remote),
            crosses_nat: is_local_private && Scope::Global.allows(&connection_info.remote),
            may_serve: true,
            dialed_at,
        }
    }

    pub(super) fn update(&mut self, info: &RemoteInfo, protocol: &ProtocolId) {
        let addrs = self.dialed_at.iter().chain(info.addrs()).cloned().collect();
        self.contact = Contact::new(self.contact.id, addrs, self.scope);
        self.may_serve = info.info().protocols.is_empty() || info.info().protocols.contains(protocol);
    }

    /// Whether the peer may be a server that others can dial.
    pub(super) fn is_routable(&self) -> bool {
        self.may_serve && !self.contact.addrs.is_empty()
    }
}
