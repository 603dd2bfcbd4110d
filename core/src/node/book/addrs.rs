//! The addresses of a peer: which are kept, and the results of dialing them.

use alloc::vec::Vec;

use super::{
    AddrAdded, Book, BookError,
    entry::{Address, Entry, Place, without_peer},
};
use crate::{Instant, Multiaddr, PeerId, collections::OrdSet, node::Provenance};

impl Book {
    /// Adds an address, and its peer if it is new. A `/p2p` suffix with the id of `peer` is dropped.
    ///
    /// If the peer has the maximum number of addresses, the new one replaces the address that would be dialed last
    /// among those from the same or a less trusted source. A peer can therefore not displace an address that the user
    /// typed.
    pub fn add_addr(
        &mut self,
        peer: PeerId,
        addr: &Multiaddr,
        provenance: Provenance,
        now: Instant,
    ) -> Result<AddrAdded, BookError> {
        self.add_addr_after(&[], peer, addr, provenance, now)
    }

    /// [Adds](Self::add_addr) an address that comes after `listed` in the user's list. It is dialed after those
    /// addresses and displaces none of them. The addresses in `listed` have no `/p2p` suffix.
    pub(in crate::node) fn add_addr_after(
        &mut self,
        listed: &[Multiaddr],
        peer: PeerId,
        addr: &Multiaddr,
        provenance: Provenance,
        now: Instant,
    ) -> Result<AddrAdded, BookError> {
        self.advance(now);
        let entry = self.peers.get(&peer);
        let place = if provenance == Provenance::Manual { entry.map_or(0, Entry::next_place) } else { 0 };
        let address = Address::new(without_peer(addr, &peer)?, provenance, place);
        let max_addrs = self.limits.max_addrs;
        let room = entry.map_or(Ok(Place::Free), |entry| entry.place(&address.addr, provenance, listed, max_addrs))?;
        let displaced = match room {
            Place::Known(index) => {
                self.edit(&peer, |entry| {
                    let before = entry.addrs.iter().filter(|known| listed.contains(&known.addr));
                    let before = before.map(|known| known.place).max();
                    let Some(known) = entry.addrs.get_mut(index) else { return };
                    let stays = known.is_manual() && before.is_none_or(|before| known.place > before);
                    if provenance == Provenance::Manual && !stays {
                        known.place = place;
                    }
                    known.provenance = known.provenance.max(provenance);
                });
                return Ok(AddrAdded::Known);
            }
            Place::Free => None,
            Place::InsteadOf(index) => Some(index),
        };
        let freed = displaced.and_then(|index| entry?.addrs.get(index)).map_or(0, Address::cost);
        self.reserve(peer, address.cost().saturating_sub(freed))?;
        let evicted = self.edit(&peer, |entry| {
            let evicted = displaced.map(|index| entry.addrs.swap_remove(index).addr);
            entry.addrs.push(address);
            evicted
        });
        Ok(AddrAdded::New { evicted: evicted.flatten() })
    }

    /// Whether the user has given this address of a peer. It has no `/p2p` suffix.
    pub(in crate::node) fn is_manual(&self, peer: &PeerId, addr: &Multiaddr) -> bool {
        let mut addrs = self.peers.get(peer).into_iter().flat_map(|entry| &entry.addrs);
        addrs.any(|known| known.addr == *addr && known.is_manual())
    }

    /// Whether the best address of a peer has worked when it was last dialed.
    pub(in crate::node) fn has_working_addr(&self, peer: &PeerId) -> bool {
        let best = self.peers.get(peer).and_then(|entry| entry.addrs.iter().min_by(|a, b| a.compare(b)));
        best.is_some_and(|best| best.last_success.is_some() && best.failures == 0)
    }

    /// How often every address of a peer has failed in a row.
    pub(in crate::node) fn failures(&self, peer: &PeerId) -> u32 {
        self.peers.get(peer).and_then(|entry| entry.addrs.iter().map(|address| address.failures).min()).unwrap_or(0)
    }

    /// Removes an address. Returns false if it was not known.
    pub fn remove_addr(&mut self, peer: &PeerId, addr: &Multiaddr) -> bool {
        let Ok(addr) = without_peer(addr, peer) else { return false };
        let removed = self.edit(peer, |entry| {
            let before = entry.addrs.len();
            entry.addrs.retain(|known| known.addr != addr);
            entry.addrs.len() < before
        });
        removed.unwrap_or(false)
    }

    /// Removes the failed addresses that a peer no longer announces. A past success would rank them first for ever.
    pub(in crate::node) fn remove_superseded(&mut self, peer: &PeerId, announced: &[Multiaddr]) {
        let is_announced =
            |known: &Address| announced.iter().any(|addr| addr.without_peer().as_ref() == Some(&known.addr));
        let is_superseded = |known: &Address| known.is_dead() && !is_announced(known);
        // An edit would count as a change to store.
        if self.peers.get(peer).is_some_and(|entry| entry.addrs.iter().any(is_superseded)) {
            self.edit(peer, |entry| entry.addrs.retain(|known| !is_superseded(known)));
        }
    }

    /// Removes a failed or outdated address if `new` needs its place, whatever their sources.
    ///
    /// The better half stays, or a stranger could replace all addresses of a peer during an outage.
    pub(in crate::node) fn make_room_for_addr(&mut self, peer: &PeerId, new: &Multiaddr) {
        let max = self.limits.max_addrs;
        let Some(entry) = self.peers.get(peer).filter(|entry| entry.addrs.len() >= max) else { return };
        if !without_peer(new, peer).is_ok_and(|new| entry.addrs.iter().all(|known| known.addr != new)) {
            return;
        }

        // A silent address never fails if a newer one wins the race. A success in the worse half is outdated, because
        // every address of the better half has worked since.
        let gives_way = |known: &&Address| known.is_dead() || (known.last_success.is_some() && !known.is_manual());
        let worst = entry.ranked().into_iter().skip(max.div_ceil(2)).rfind(gives_way);
        if let Some(worst) = worst.map(|known| known.addr.clone()) {
            self.remove_addr(peer, &worst);
        }
    }

    /// Removes an address that is only hearsay, and its peer if nothing else is known about it.
    pub(in crate::node) fn withdraw_addr(&mut self, peer: &PeerId, addr: &Multiaddr) {
        let (Some(entry), Ok(addr)) = (self.peers.get(peer), without_peer(addr, peer)) else { return };
        if !entry.addrs.iter().any(|known| known.addr == addr && known.is_hearsay()) {
            return;
        }
        if entry.addrs.len() == 1 && !entry.has_user_data() && self.accounting(peer, entry).evictable.is_some() {
            self.remove(peer);
        } else {
            self.remove_addr(peer, &addr);
        }
    }

    /// Returns the `max` wanted peers that a dial is most likely to reach, best first.
    pub(in crate::node) fn best_peers(&self, max: usize, is_wanted: impl Fn(&PeerId) -> bool) -> Vec<PeerId> {
        let mut best = OrdSet::new();
        for (peer, entry) in &self.peers {
            // Dials count first: an attacker can connect with any number of identities, and so be seen last.
            let reached = entry.addrs.iter().filter(|known| !known.is_hearsay()).map(|known| known.last_success).max();
            best.extend(reached.filter(|_| is_wanted(peer)).map(|reached| (reached, entry.last_seen, peer)));
            if best.len() > max {
                best.pop_first();
            }
        }
        best.into_iter().rev().map(|(.., peer)| *peer).collect()
    }

    /// Records a successful dial of `addr`. Marks the peer as seen even if the address is unknown.
    pub fn dial_succeeded(&mut self, peer: &PeerId, addr: &Multiaddr, now: Instant) {
        let last_seen = self.advance(now);
        let addr = without_peer(addr, peer);
        self.edit(peer, |entry| {
            entry.last_seen = last_seen;
            if let Some(address) = addr.ok().and_then(|addr| entry.addr_mut(&addr)) {
                address.last_success = Some(last_seen);
                address.failures = 0;
            }
        });
    }

    /// Records a failed dial of `addr`. Ignored if the address is unknown.
    pub fn dial_failed(&mut self, peer: &PeerId, addr: &Multiaddr) {
        let Ok(addr) = without_peer(addr, peer) else { return };
        self.edit(peer, |entry| {
            if let Some(address) = entry.addr_mut(&addr) {
                address.failures = address.failures.saturating_add(1);
            }
        });
    }
}
