//! The peers that were found: how long they are kept, and which one is dialed next.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{cmp::Reverse, net::IpAddr, time::Duration};

use septa_core::{Instant, Multiaddr, PeerId, SeedStream};

use super::{
    config::{Config, MAX_ADDRS},
    packet::Claim,
};

/// Number of unread events at which answers are ignored. Stops a flood from filling memory while the caller is slow.
pub(super) const MAX_EVENTS: usize = 1024;
/// Minimum time between two dials. Stops invented peers from turning the node into a port scanner.
const DIAL_INTERVAL: Duration = Duration::from_millis(50);
/// The head start of the peer with the lower ID. Otherwise both would dial, and one connection would be closed again.
const HEAD_START: Duration = Duration::from_millis(500);
/// The wait after a dial starts at one second and doubles this many times.
const MAX_DOUBLINGS: u32 = 6;

/// A change for the address book.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// An address was announced. It is valid until [`Expired`](Self::Expired) reports it.
    Found {
        /// The peer that the announcement names.
        peer: PeerId,
        /// The address, without the peer.
        addr: Multiaddr,
    },
    /// An address was withdrawn, displaced or not announced again in time.
    Expired {
        /// The peer that the announcement named.
        peer: PeerId,
        /// The address, without the peer.
        addr: Multiaddr,
    },
}

#[derive(Debug)]
pub(super) struct Peers {
    config: Config,
    local: PeerId,
    entries: BTreeMap<PeerId, Entry>,
    /// The number of entries that each sender has created.
    shares: BTreeMap<IpAddr, usize>,
    dialing: BTreeSet<PeerId>,
    events: VecDeque<Event>,
    /// No address expires before this.
    next_expiry: Instant,
    /// No address is to be dialed before this.
    next_dial: Instant,
    paused_until: Instant,
}

#[derive(Debug)]
struct Entry {
    sender: IpAddr,
    /// Random, so that the nodes of a large network do not all dial the same peers.
    rank: u64,
    addrs: Vec<Address>,
}

#[derive(Debug)]
struct Address {
    addr: Multiaddr,
    heard: Instant,
    until: Instant,
    /// Each announcement allows one dial, so a peer that has left is not dialed again.
    is_fresh: bool,
    dials: u32,
    dial_from: Instant,
}

impl Address {
    fn expired(&self, peer: PeerId) -> Event {
        Event::Expired { peer, addr: self.addr.clone() }
    }
}

impl Peers {
    pub(super) fn new(config: Config, local: PeerId) -> Self {
        Self {
            config,
            local,
            entries: BTreeMap::new(),
            shares: BTreeMap::new(),
            dialing: BTreeSet::new(),
            events: VecDeque::new(),
            next_expiry: Instant::NEVER,
            next_dial: Instant::NEVER,
            paused_until: Instant::EPOCH,
        }
    }

    pub(super) fn handle_claim(&mut self, now: Instant, sender: IpAddr, claim: &Claim, rng: &mut SeedStream) {
        let Claim { peer, ttl, .. } = *claim;
        let addr = claim.transport.at(claim.addr);
        if peer == self.local || self.events.len() >= MAX_EVENTS {
            return;
        }
        if ttl.is_zero() {
            return self.remove(peer, |known| known.addr == addr);
        }

        if !self.entries.contains_key(&peer) && self.make_room(sender) {
            self.shares.insert(sender, self.share(sender).saturating_add(1));
            self.entries.insert(peer, Entry { sender, rank: rng.next_u64(), addrs: Vec::new() });
        }

        let Some(Entry { addrs, .. }) = self.entries.get_mut(&peer) else { return };
        let until = now.saturating_add(ttl);
        if let Some(known) = addrs.iter_mut().find(|known| known.addr == addr) {
            known.heard = now;
            known.until = until;
            known.is_fresh = true;
        } else {
            let dial_from = if self.local < peer { now } else { now.saturating_add(HEAD_START) };
            let new = Address { addr: addr.clone(), heard: now, until, is_fresh: true, dials: 0, dial_from };
            if addrs.len() < MAX_ADDRS {
                addrs.push(new);
            } else {
                // A peer that restarts has a new port each time, so the newest addresses win.
                let older = addrs.iter_mut().filter(|known| known.heard < now);
                let Some(oldest) = older.min_by_key(|known| known.heard) else { return };
                self.events.push_back(core::mem::replace(oldest, new).expired(peer));
            }

            septa_core::log!(DEBUG, "found a peer by mDNS", peer = peer, addr = addr);
            self.events.push_back(Event::Found { peer, addr });
        }

        self.next_expiry = self.next_expiry.min(until);
        self.next_dial = now;
    }

    fn share(&self, sender: IpAddr) -> usize {
        self.shares.get(&sender).copied().unwrap_or(0)
    }

    /// Returns whether `sender` can add a peer. A host that invents peers must not lock out the others.
    fn make_room(&mut self, sender: IpAddr) -> bool {
        if self.entries.len() >= self.config.max_peers
            && let Some((largest, share)) = self.shares.iter().max_by_key(|(_, share)| **share)
            && *share > self.share(sender).saturating_add(1)
            && let Some((victim, _)) = self.entries.iter().find(|(_, entry)| entry.sender == *largest)
        {
            self.remove(*victim, |_| true);
        }
        self.entries.len() < self.config.max_peers
    }

    /// Removes the selected addresses, and the peer with its last one.
    fn remove(&mut self, peer: PeerId, which: impl Fn(&Address) -> bool) {
        let Some(entry) = self.entries.get_mut(&peer) else { return };
        self.events.extend(entry.addrs.extract_if(.., |known| which(known)).map(|known| known.expired(peer)));
        if entry.addrs.is_empty() {
            let sender = entry.sender;
            self.entries.remove(&peer);
            match self.share(sender).saturating_sub(1) {
                0 => self.shares.remove(&sender),
                share => self.shares.insert(sender, share),
            };
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        if now < self.next_expiry {
            return;
        }
        let is_expired = |known: &Address| known.until <= now;
        let affected = self.entries.iter().filter(|(_, entry)| entry.addrs.iter().any(is_expired));
        for peer in affected.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.remove(peer, is_expired);
        }
        let addrs = self.entries.values().flat_map(|entry| &entry.addrs);
        self.next_expiry = addrs.map(|known| known.until).min().unwrap_or(Instant::NEVER);
    }

    pub(super) fn poll_dial(&mut self, now: Instant, is_connected: impl Fn(&PeerId) -> bool) -> Option<Multiaddr> {
        if now < self.dial_deadline() {
            return None;
        }

        self.next_dial = Instant::NEVER;
        self.paused_until = now.saturating_add(DIAL_INTERVAL);
        let mut connected = self.dialing.len();
        for (_, entry) in self.entries.iter_mut().filter(|(peer, _)| is_connected(peer)) {
            connected = connected.saturating_add(1);
            for known in entry.addrs.iter_mut().filter(|known| known.is_fresh) {
                known.is_fresh = false;
                known.dials = 0;
            }
        }

        if connected >= self.config.max_connected || self.dialing.len() >= self.config.max_dials {
            return None;
        }

        let mut candidates = Vec::new();
        for (peer, entry) in self.entries.iter_mut().filter(|(peer, _)| !self.dialing.contains(peer)) {
            // Peers from a host that announces many come last.
            let share = self.shares.get(&entry.sender);
            for known in entry.addrs.iter_mut().filter(|known| known.is_fresh) {
                self.next_dial = self.next_dial.min(known.dial_from);
                if known.dial_from <= now {
                    candidates.push(((share, known.dials, entry.rank, Reverse(known.heard)), *peer, known));
                }
            }
        }

        let (_, peer, known) = candidates.into_iter().min_by_key(|(order, ..)| *order)?;
        known.dial_from = now.saturating_add(Duration::from_secs(2_u64.pow(known.dials.min(MAX_DOUBLINGS))));
        known.is_fresh = false;
        known.dials = known.dials.saturating_add(1);
        self.dialing.insert(peer);
        known.addr.with_peer(peer).ok()
    }

    pub(super) fn handle_dialed(&mut self, now: Instant, addr: &Multiaddr) {
        if addr.peer_id().is_some_and(|peer| self.dialing.remove(&peer)) {
            self.next_dial = now;
        }
    }

    pub(super) fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    pub(super) fn deadline(&self) -> Instant {
        self.next_expiry.min(self.dial_deadline())
    }

    fn dial_deadline(&self) -> Instant {
        self.next_dial.max(self.paused_until)
    }
}
