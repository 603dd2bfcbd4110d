//! Addresses that the node can dial.

use alloc::vec::Vec;
use core::time::Duration;

use super::{Event, Node, Provenance, book::AddrAdded, book::BookError};
use crate::{
    Multiaddr, PeerId,
    multiaddr::{Transport, Transports, notation::over_other_transport},
};

impl Node {
    /// Sets the filter for addresses that the driver can dial. By default, all addresses pass.
    ///
    /// Peers announce many addresses for transports that this node does not support. These are dropped so that they do
    /// not displace useful ones. If such an address comes from the user, the node emits [`Event::AddrRefused`].
    /// Addresses already in the book are not affected.
    pub fn set_dialable(&mut self, is_dialable: fn(&Multiaddr) -> bool) {
        self.is_dialable = is_dialable;
    }

    /// Also dials a TCP address that the user has given over QUIC on the same port, and the reverse.
    ///
    /// The fallback starts after `delay`, or once the address has failed. Its own failure is not reported, and delays
    /// the report of a closed port by a second. Default: off.
    pub fn set_transport_fallback(&mut self, delay: Duration) {
        self.fallback_delay = Some(delay);
    }

    /// The fallback of an address that the user has given. A circuit has none, but the dial of its relay does.
    pub(super) fn fallback_for(&self, given: &Multiaddr) -> Option<Multiaddr> {
        if self.fallback_delay.is_none() || given.is_circuit() {
            return None;
        }
        over_other_transport(given).filter(|other| self.can_dial(other))
    }

    /// Declares that the scheduler can dial QUIC, so that the QUIC addresses of peers are learned.
    #[doc(hidden)]
    pub fn enable_quic(&mut self) {
        self.transports.set(Transport::Quic, true);
        self.note_several_sockets();
    }

    /// The transports whose addresses the node learns from peers.
    #[doc(hidden)]
    pub fn transports(&self) -> Transports {
        self.transports
    }

    /// Whether an address that may come from a peer can be dialed. The filter alone would not do: by default it passes
    /// everything, and an event loop that was written for TCP expects nothing else.
    pub(super) fn can_dial(&self, addr: &Multiaddr) -> bool {
        (self.is_dialable)(addr)
            && (self.transports.contains(Transport::Quic) || addr.transport() != Some(Transport::Quic))
    }

    /// Adds the addresses that the user has listed for a peer, to be dialed in that order. Returns true if one of them
    /// is new.
    pub(super) fn add_listed(&mut self, id: PeerId, addrs: &[Multiaddr]) -> bool {
        let mut has_new = false;
        let mut listed: Vec<Multiaddr> = Vec::new();
        for addr in addrs {
            let added = if (self.is_dialable)(addr) {
                let added = self.book.add_addr_after(&listed, id, addr, Provenance::Manual, self.now);
                self.noted(added)
            } else {
                Err(BookError::NoTransport { addr: addr.clone() })
            };
            match added {
                Ok(added) => {
                    has_new |= matches!(added, AddrAdded::New { .. });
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
    /// address.
    pub(super) fn take_addr(&mut self, id: PeerId, addr: &Multiaddr, provenance: Provenance) -> Result<(), BookError> {
        if self.can_dial(addr) || (provenance == Provenance::Manual && (self.is_dialable)(addr)) {
            let added = self.book.add_addr(id, addr, provenance, self.now);
            return self.noted(added).map(drop);
        }
        if provenance == Provenance::Manual {
            let added = self.book.add_peer(id, self.now);
            self.noted(added)?;
            let error = BookError::NoTransport { addr: addr.clone() };
            self.tell(Event::AddrRefused { peer: id, addr: addr.clone(), error });
        }
        Ok(())
    }
}
