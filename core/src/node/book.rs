//! The address book: known peers and their addresses.

mod addrs;
mod entry;
mod learning;
mod limits;
mod restore;
#[cfg(test)]
mod tests;

use alloc::{boxed::Box, vec::Vec};

use self::entry::{Clocks, Entry, Moment, metadata_cost, without_peer};
pub use self::{
    limits::{ADDR_COST, BookLimits, METADATA_COST, PEER_COST},
    restore::Restored,
};
use super::{Backoff, Intent, KnownPeer, WallTime, store::dirty::Changed};
use crate::{
    Instant, Multiaddr, PeerId,
    collections::{OrdMap, OrdSet},
};

/// Known peers with their addresses and the application's metadata.
///
/// * The book never exceeds its [`BookLimits`]. To make room, it evicts the least recently seen peer, or on a tie the
///   one with the smaller id. Peers for which the application has added an address or metadata are evicted last, so
///   that churn among other peers cannot push them out. [`add_addr`](Book::add_addr) describes how a peer's addresses
///   are evicted.
/// * A peer is never evicted while it is protected, persistent or pinned. Code that is connected to a peer or dials it
///   holds a pin. Pins are counted, and need no entry in the book.
/// * A failed operation changes nothing. A `now` that runs backwards counts as the last one.
/// * Every operation except [`snapshot`](Book::snapshot) and [`restore`](Book::restore) takes O(log n) in the number of
///   peers. Adding data can evict several peers, so its bound is amortized.
#[derive(Clone, Debug)]
#[doc(alias("peerstore", "AddrBook", "address book"))]
pub struct Book {
    limits: BookLimits,
    /// The latest time seen.
    now: Instant,
    peers: OrdMap<PeerId, Entry>,
    /// Pins by peer, never zero. Bounded by the dials and connections of the code that pins.
    pins: OrdMap<PeerId, u32>,
    /// Exactly the peers that can be evicted, in order of eviction.
    evictable: OrdSet<(Rank, PeerId)>,
    /// Bytes charged for all peers. `kept_bytes` is the share of peers that cannot be evicted.
    bytes: usize,
    kept_bytes: usize,
    persistent: usize,
    kept: usize,
    evictions: u64,
    revision: u64,
    pub(super) changed: Changed<PeerId>,
}

/// Why an operation on [`Book`] was refused. The book is unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BookError {
    /// The book is full, and all other peers are protected, persistent, connected or being dialed.
    #[error("the address book is full, and none of its {peers} peers can be evicted; {}", self.advice())]
    Full {
        /// Number of peers in the book.
        peers: usize,
    },
    /// The peer has the maximum number of addresses, all from better sources or earlier in the user's list.
    #[error("the peer already has {limit} addresses that rank above this one")]
    TooManyAddrs {
        /// [`BookLimits::max_addrs`].
        limit: usize,
    },
    /// The address belongs to another peer.
    #[error("{addr} belongs to another peer")]
    OtherPeer {
        /// The address.
        addr: Multiaddr,
        /// The peer whose id the address ends in.
        other: PeerId,
    },
    /// The address consists only of a peer id.
    #[error("{addr} only names a peer: {}", self.advice())]
    NoAddr {
        /// The address.
        addr: Multiaddr,
    },
    /// The node cannot dial the address; see [`Node::set_dialable`](super::Node::set_dialable).
    #[error("{addr} cannot be dialed: there is no transport for it")]
    NoTransport {
        /// The address.
        addr: Multiaddr,
    },
    /// The metadata of the peer would exceed the limit on bytes.
    #[error("the peer's metadata would take {bytes} bytes; the limit is {limit}")]
    MetadataTooLong {
        /// Total length that the keys and values would have, in bytes.
        bytes: usize,
        /// [`BookLimits::max_metadata_bytes`].
        limit: usize,
    },
    /// The metadata of the peer has the maximum number of keys.
    #[error("the peer's metadata already has {limit} keys")]
    TooManyKeys {
        /// [`BookLimits::max_metadata_keys`].
        limit: usize,
    },
    /// The peer is not in the book; add it first.
    #[error("the peer is not in the address book")]
    UnknownPeer,
}

crate::error_hints!(BookError {
    Self::Full { .. } => "remove one or raise the limit",
    Self::NoAddr { .. } => "put a host and a port before it",
});

/// The result of adding an address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AddrAdded {
    /// The address was already known. It keeps the more trusted of the two provenances.
    Known,
    /// The address is new.
    New {
        /// The address that was removed to make room.
        evicted: Option<Multiaddr>,
    },
}

/// Whether the application has added data for a peer, and when it was last seen. The smallest rank is evicted first.
type Rank = (bool, Moment);

/// The contribution of an entry to the totals and the index of the book.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Accounting {
    cost: usize,
    /// Its rank for eviction, if it can be evicted.
    evictable: Option<Rank>,
    is_persistent: bool,
    is_kept: bool,
}

impl Book {
    /// Creates an empty book. With limits that fail [`BookLimits::validate`], the book refuses additions.
    pub fn new(limits: BookLimits) -> Self {
        Self {
            limits,
            now: Instant::EPOCH,
            peers: OrdMap::new(),
            pins: OrdMap::new(),
            evictable: OrdSet::new(),
            bytes: 0,
            kept_bytes: 0,
            persistent: 0,
            kept: 0,
            evictions: 0,
            revision: 0,
            changed: Changed::new(limits.max_peers),
        }
    }

    /// Number of peers in the book.
    pub fn len(&self) -> usize {
        self.peers.len()
    }

    /// Whether the book has no peers.
    pub fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }

    /// Number of [`Persistent`](Intent::Persistent) peers.
    pub fn persistent(&self) -> usize {
        self.persistent
    }

    /// Number of persistent or protected peers.
    pub(super) fn kept(&self) -> usize {
        self.kept
    }

    /// Number of pinned peers.
    #[cfg(test)]
    pub(super) fn pins(&self) -> usize {
        self.pins.len()
    }

    /// Bytes charged for all peers, at most [`BookLimits::max_bytes`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Number of peers that were evicted to make room since the book was created.
    pub fn evictions(&self) -> u64 {
        self.evictions
    }

    /// A counter that increases with every change to the content of a [`snapshot`](Self::snapshot).
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether the peer is in the book.
    pub fn contains(&self, peer: &PeerId) -> bool {
        self.peers.contains_key(peer)
    }

    /// The peers, ordered by id.
    pub fn peers(&self) -> impl Iterator<Item = &PeerId> {
        self.peers.keys()
    }

    /// Returns a copy of everything known about a peer.
    pub fn get(&self, peer: &PeerId, now: Instant, wall: WallTime) -> Option<KnownPeer> {
        self.peers.get(peer).map(|entry| entry.to_known(*peer, self.clocks(now, wall)))
    }

    /// Returns the metadata that the application has stored under `key`.
    pub fn metadata(&self, peer: &PeerId, key: &str) -> Option<&[u8]> {
        self.peers.get(peer)?.metadata.get(key).map(Vec::as_slice)
    }

    /// Returns the application's intent for a peer.
    pub fn intent(&self, peer: &PeerId) -> Option<Intent> {
        self.peers.get(peer).map(|entry| entry.intent)
    }

    /// Returns the peer's backoff override, if it has one. Overrides are not part of snapshots.
    pub fn backoff(&self, peer: &PeerId) -> Option<&Backoff> {
        self.peers.get(peer)?.backoff.as_deref()
    }

    /// Whether the peer is in the book and protected.
    pub fn is_protected(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| entry.protected)
    }

    /// Returns the addresses at which to dial a peer, best first.
    ///
    /// Addresses are ordered by most recent success, then most trusted source, then fewest failures, then position in
    /// the user's list. There are at most [`BookLimits::max_addrs`], and none for an unknown peer.
    pub fn dial_addrs(&self, peer: &PeerId) -> impl Iterator<Item = &Multiaddr> {
        self.peers.get(peer).map(Entry::ranked).unwrap_or_default().into_iter().map(|address| &address.addr)
    }

    /// Adds a peer, which counts as seen now. A peer that is in the book already is unchanged.
    pub fn add_peer(&mut self, peer: PeerId, now: Instant) -> Result<(), BookError> {
        self.advance(now);
        self.reserve(peer, 0)
    }

    /// Removes a peer, even if it is protected or pinned; its pins stay. Returns false if it was not in the book.
    pub fn remove(&mut self, peer: &PeerId) -> bool {
        let Some(entry) = self.peers.remove(peer) else { return false };
        self.revise(*peer);
        self.unaccount(*peer, self.accounting(peer, &entry));
        true
    }

    /// Records that the peer was seen at `now`. Ignored if it is not in the book.
    pub fn seen(&mut self, peer: &PeerId, now: Instant) {
        let last_seen = self.advance(now);
        self.edit(peer, |entry| entry.last_seen = last_seen);
    }

    /// Stores `value` under `key`. An empty value deletes the key.
    pub fn set_metadata(&mut self, peer: &PeerId, key: &str, value: &[u8]) -> Result<(), BookError> {
        let entry = self.peers.get(peer).ok_or(BookError::UnknownPeer)?;
        if value.is_empty() {
            self.edit(peer, |entry| entry.metadata.remove(key));
            return Ok(());
        }
        let old = entry.metadata.get(key);
        let (old_bytes, freed) =
            old.map_or((0, 0), |old| (key.len().saturating_add(old.len()), metadata_cost(key, old)));
        let bytes = entry.metadata_bytes().saturating_sub(old_bytes);
        let bytes = bytes.saturating_add(key.len()).saturating_add(value.len());
        if bytes > self.limits.max_metadata_bytes {
            return Err(BookError::MetadataTooLong { bytes, limit: self.limits.max_metadata_bytes });
        }
        if old.is_none() && entry.metadata.len() >= self.limits.max_metadata_keys {
            return Err(BookError::TooManyKeys { limit: self.limits.max_metadata_keys });
        }
        self.reserve(*peer, metadata_cost(key, value).saturating_sub(freed))?;
        self.edit(peer, |entry| entry.metadata.insert(key.into(), value.into()));
        Ok(())
    }

    /// Sets whether a peer is protected from eviction.
    pub fn set_protected(&mut self, peer: &PeerId, protected: bool) -> Result<(), BookError> {
        self.edit(peer, |entry| entry.protected = protected).ok_or(BookError::UnknownPeer)
    }

    /// Sets the application's intent for a peer.
    pub fn set_intent(&mut self, peer: &PeerId, intent: Intent) -> Result<(), BookError> {
        self.edit(peer, |entry| entry.intent = intent).ok_or(BookError::UnknownPeer)
    }

    /// Overrides the backoff for one peer; `None` removes the override.
    pub fn set_backoff(&mut self, peer: &PeerId, backoff: Option<Backoff>) -> Result<(), BookError> {
        let known = self.peers.get_mut(peer).ok_or(BookError::UnknownPeer)?;
        known.backoff = backoff.map(Box::new);
        Ok(())
    }

    pub(super) fn is_redialable(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| entry.is_redialable == Some(true))
    }

    /// Whether the application has disconnected the peer or cancelled its dials, since it last connected.
    pub(super) fn is_dismissed(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| entry.is_redialable == Some(false))
    }

    pub(super) fn end_dismissal(&mut self, peer: &PeerId) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.is_redialable.take_if(|is_redialable| !*is_redialable);
        }
    }

    pub(super) fn set_redialable(&mut self, peer: &PeerId, is_redialable: bool) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.is_redialable = Some(is_redialable);
            entry.is_given_up = false;
        }
    }

    pub(super) fn give_up(&mut self, peer: &PeerId) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.is_given_up = true;
        }
    }

    pub(super) fn standing(&self, peer: &PeerId) -> super::Standing {
        let Some(entry) = self.peers.get(peer) else { return super::Standing::default() };
        let is_dismissed = entry.is_redialable == Some(false);
        super::Standing {
            is_kept: entry.intent == Intent::Persistent && !is_dismissed,
            resists_eviction: entry.is_kept(),
            has_connected: entry.is_redialable == Some(true),
            is_dismissed,
            is_given_up: entry.is_given_up,
            ..super::Standing::default()
        }
    }

    pub(super) fn has_failed_punch(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| entry.has_failed_punch)
    }

    pub(super) fn set_failed_punch(&mut self, peer: &PeerId, has_failed: bool) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.has_failed_punch = has_failed;
        }
    }

    pub(super) fn has_shut_down(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| entry.has_shut_down)
    }

    pub(super) fn set_shut_down(&mut self, peer: &PeerId, has_shut_down: bool) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.has_shut_down = has_shut_down;
        }
    }

    /// Protects a peer from eviction until a matching [`unpin`](Book::unpin). The peer need not be in the book yet.
    pub fn pin(&mut self, peer: PeerId) {
        self.change_pins(peer, |count| count.saturating_add(1));
    }

    /// Removes one pin. Ignored if there is none.
    pub fn unpin(&mut self, peer: &PeerId) {
        self.change_pins(*peer, |count| count.saturating_sub(1));
    }

    /// Returns a copy of all peers, ordered by id. O(n).
    pub fn snapshot(&self, now: Instant, wall: WallTime) -> Vec<KnownPeer> {
        let clocks = self.clocks(now, wall);
        self.peers.iter().map(|(peer, entry)| entry.to_known(*peer, clocks)).collect()
    }

    fn clocks(&self, now: Instant, wall: WallTime) -> Clocks {
        Clocks { now: self.now.max(now), wall }
    }

    fn advance(&mut self, now: Instant) -> Moment {
        self.now = self.now.max(now);
        Moment::at(self.now)
    }

    /// Makes room for `bytes` more bytes in a peer's entry, and adds the peer if it is new.
    fn reserve(&mut self, peer: PeerId, bytes: usize) -> Result<(), BookError> {
        if self.contains(&peer) {
            return self.make_room(&peer, 0, bytes);
        }
        self.make_room(&peer, 1, bytes.saturating_add(PEER_COST))?;
        self.insert(peer, Entry::new(Moment::at(self.now)));
        Ok(())
    }

    /// Evicts peers other than `peer` until `peers` and `bytes` more fit. Evicts none if that is impossible.
    fn make_room(&mut self, peer: &PeerId, peers: usize, bytes: usize) -> Result<(), BookError> {
        let full = BookError::Full { peers: self.len() };
        let own = self.peers.get(peer).map(|entry| self.accounting(peer, entry));
        let own_bytes = own.filter(|own| own.evictable.is_some()).map_or(0, |own| own.cost);
        let kept_bytes = self.kept_bytes.saturating_add(own_bytes);
        let kept_peers = self.len().saturating_sub(self.evictable.len());
        if kept_peers.saturating_add(peers) > self.limits.max_peers
            || kept_bytes.saturating_add(bytes) > self.limits.max_bytes
        {
            return Err(full);
        }
        while !self.has_room(peers, bytes) {
            let mut candidates = self.evictable.iter().map(|(_, candidate)| *candidate);
            let victim = candidates.find(|candidate| candidate != peer).ok_or_else(|| full.clone())?;
            self.remove(&victim);
            self.evictions = self.evictions.saturating_add(1);
        }
        Ok(())
    }

    fn has_room(&self, peers: usize, bytes: usize) -> bool {
        self.len().saturating_add(peers) <= self.limits.max_peers
            && self.bytes.saturating_add(bytes) <= self.limits.max_bytes
    }

    /// Changes an entry. Every change goes through here, so that the index and the totals stay correct.
    fn edit<R>(&mut self, peer: &PeerId, change: impl FnOnce(&mut Entry) -> R) -> Option<R> {
        let before = self.accounting(peer, self.peers.get(peer)?);
        let answer = change(self.peers.get_mut(peer)?);
        let after = self.accounting(peer, self.peers.get(peer)?);
        if before != after {
            self.unaccount(*peer, before);
            self.account(*peer, after);
        }
        self.revise(*peer);
        Some(answer)
    }

    fn revise(&mut self, peer: PeerId) {
        self.revision = self.revision.saturating_add(1);
        self.changed.note(peer);
    }

    fn insert(&mut self, peer: PeerId, entry: Entry) {
        self.revise(peer);
        self.account(peer, self.accounting(&peer, &entry));
        self.peers.insert(peer, entry);
    }

    fn change_pins(&mut self, peer: PeerId, change: impl FnOnce(u32) -> u32) {
        let before = self.peers.get(&peer).map(|entry| self.accounting(&peer, entry));
        match change(self.pins.get(&peer).copied().unwrap_or(0)) {
            0 => self.pins.remove(&peer),
            count => self.pins.insert(peer, count),
        };
        let after = self.peers.get(&peer).map(|entry| self.accounting(&peer, entry));
        if let (Some(before), Some(after)) = (before, after) {
            self.unaccount(peer, before);
            self.account(peer, after);
        }
    }

    fn accounting(&self, peer: &PeerId, entry: &Entry) -> Accounting {
        let evictable = !entry.is_kept() && !self.pins.contains_key(peer);
        let is_persistent = entry.intent == Intent::Persistent;
        let rank = (entry.has_user_data(), entry.last_seen);
        let is_kept = entry.is_kept();
        Accounting { cost: entry.cost(), evictable: evictable.then_some(rank), is_persistent, is_kept }
    }

    fn account(&mut self, peer: PeerId, accounting: Accounting) {
        self.bytes = self.bytes.saturating_add(accounting.cost);
        self.persistent = self.persistent.saturating_add(usize::from(accounting.is_persistent));
        self.kept = self.kept.saturating_add(usize::from(accounting.is_kept));
        match accounting.evictable {
            Some(rank) => _ = self.evictable.insert((rank, peer)),
            None => self.kept_bytes = self.kept_bytes.saturating_add(accounting.cost),
        }
    }

    fn unaccount(&mut self, peer: PeerId, accounting: Accounting) {
        self.bytes = self.bytes.saturating_sub(accounting.cost);
        self.persistent = self.persistent.saturating_sub(usize::from(accounting.is_persistent));
        self.kept = self.kept.saturating_sub(usize::from(accounting.is_kept));
        match accounting.evictable {
            Some(rank) => _ = self.evictable.remove(&(rank, peer)),
            None => self.kept_bytes = self.kept_bytes.saturating_sub(accounting.cost),
        }
    }
}
