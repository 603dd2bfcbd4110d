//! Addresses that the node can dial.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    Multiaddr, PeerId,
    multiaddr::{Transport, Transports, notation::over_other_transport},
    node::{
        Event, Node, Provenance,
        book::{AddrAdded, BookError},
    },
};

impl Node {
    /// Sets the filter for addresses that the driver can dial. By default, all addresses pass.
    ///
    /// Peers announce many addresses for transports that this node does not support. These are dropped so that they do
    /// not displace useful ones. If such an address comes from the user, the node emits [`Event::AddrRefused`].
    /// Addresses already in the book are not affected.
    pub fn set_dialable(&mut self, is_dialable: fn(&Multiaddr) -> bool) {
        self.capabilities.filter = is_dialable;
    }

    /// Declares that the event loop connects to names itself, as through a proxy. It is never asked to resolve one.
    ///
    /// The node then cannot check where a name leads, so it dials only the names that the application has given.
    pub fn delegate_names(&mut self) {
        self.capabilities.delegates_names = true;
    }

    /// Also dials a TCP address that the user has given over QUIC on the same port, and the reverse.
    ///
    /// The fallback starts after `delay`, or once the address has failed. Its own failure is not reported, and delays
    /// the report of a closed port by a second. Default: off.
    pub fn set_transport_fallback(&mut self, delay: Duration) {
        self.capabilities.fallback_delay = Some(delay);
    }

    /// The fallback of an address that the user has given. A circuit has none, but the dial of its relay does.
    pub(in crate::node) fn fallback_for(&self, given: &Multiaddr) -> Option<Multiaddr> {
        if self.capabilities.fallback_delay.is_none() || given.is_circuit() {
            return None;
        }
        over_other_transport(given).filter(|other| self.capabilities.can_dial(other))
    }

    /// Declares that the scheduler can dial QUIC, so that the QUIC addresses of peers are learned.
    #[doc(hidden)]
    pub fn enable_quic(&mut self) {
        self.capabilities.transports.set(Transport::Quic, true);
        self.note_several_sockets();
    }

    /// The transports whose addresses the node learns from peers.
    #[doc(hidden)]
    pub fn transports(&self) -> Transports {
        self.capabilities.transports
    }

    /// Adds the addresses that the user has listed for a peer, to be dialed in that order. Returns true if one of them
    /// is new.
    pub(in crate::node) fn add_listed(&mut self, id: PeerId, addrs: &[Multiaddr]) -> bool {
        let mut has_new = false;
        let mut listed: Vec<Multiaddr> = Vec::new();
        for addr in addrs {
            let added = if self.capabilities.passes_filter(addr) {
                let added = self.book.add_addr_after(&listed, id, addr, Provenance::Manual, self.now);
                self.noted(added)
            } else {
                Err(BookError::NoTransport { addr: addr.clone() })
            };
            match added {
                Ok(added) => {
                    has_new |= matches!(added, AddrAdded::New { .. });
                    self.extend_dial(id, addr, true);
                    if let Some(addr) = addr.without_peer()
                        && !listed.contains(&addr)
                    {
                        listed.push(addr);
                    }
                }
                // One useless address does not affect the others.
                Err(error) => self.tell(Event::AddrRefused { peer: id, addr: addr.clone(), error }),
            }
        }
        has_new
    }

    /// Adds one address of a peer. If it cannot be dialed, nothing is added, except the peer itself if the user gave the
    /// address. Returns true if the address is new.
    pub(in crate::node) fn take_addr(
        &mut self,
        id: PeerId,
        addr: &Multiaddr,
        provenance: Provenance,
    ) -> Result<bool, BookError> {
        if self.capabilities.can_dial(addr)
            || (provenance == Provenance::Manual && self.capabilities.passes_filter(addr))
        {
            self.book.make_room_for_addr(&id, addr);
            let added = self.book.add_addr(id, addr, provenance, self.now);
            return Ok(self.noted(added)? != AddrAdded::Known);
        }
        if provenance == Provenance::Manual {
            let added = self.book.add_peer(id, self.now);
            self.noted(added)?;
            let error = BookError::NoTransport { addr: addr.clone() };
            self.tell(Event::AddrRefused { peer: id, addr: addr.clone(), error });
        }
        Ok(false)
    }
}
