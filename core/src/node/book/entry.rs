//! One peer's entry in the address book.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::{
    cmp::{Ordering, Reverse},
    time::Duration,
};

use super::{
    BookError,
    limits::{ADDR_COST, METADATA_COST, PEER_COST},
};
use crate::{
    Instant, Multiaddr, PeerId,
    collections::{OrdMap, sort_by_key},
    node::{Backoff, Intent, KnownAddr, KnownPeer, Provenance, WallTime},
};

/// A point in time on the driver's clock, in nanoseconds, negative before its epoch. Most restored times are from
/// before this process started, where [`Instant`] cannot reach.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Moment(i64);

/// The same point in time on both clocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clocks {
    pub(super) now: Instant,
    pub(super) wall: WallTime,
}

impl Moment {
    pub(super) fn at(instant: Instant) -> Self {
        Self(i64::try_from(instant.as_nanos()).unwrap_or(i64::MAX))
    }

    /// A time in the future counts as now, so a wrong clock cannot make a peer the last to be evicted.
    pub(super) fn from_wall(then: WallTime, clocks: Clocks) -> Self {
        let age = clocks.wall.saturating_duration_since(then).as_nanos();
        Self(Self::at(clocks.now).0.saturating_sub(i64::try_from(age).unwrap_or(i64::MAX)))
    }

    pub(super) fn nanos_earlier(self, nanos: u32) -> Self {
        Self(self.0.saturating_sub(nanos.into()))
    }

    pub(super) fn to_wall(self, clocks: Clocks) -> WallTime {
        let age = Self::at(clocks.now).0.saturating_sub(self.0);
        let age = Duration::from_nanos(u64::try_from(age).unwrap_or(0));
        let secs = i64::try_from(age.as_secs()).unwrap_or(i64::MAX);
        WallTime::from_secs(clocks.wall.as_secs().saturating_sub(secs))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Address {
    pub(super) addr: Multiaddr,
    pub(super) provenance: Provenance,
    pub(super) last_success: Option<Moment>,
    pub(super) failures: u32,
    /// Position in the user's list, if the address is from there; otherwise 0.
    pub(super) place: u32,
}

impl Address {
    pub(super) fn new(addr: Multiaddr, provenance: Provenance, place: u32) -> Self {
        Self { addr, provenance, last_success: None, failures: 0, place }
    }

    /// The smallest rank is dialed first. The address itself comes last, so that the order is total.
    fn rank(&self) -> (Reverse<Option<Moment>>, Reverse<Provenance>, u32, u32, &Multiaddr) {
        (Reverse(self.last_success), Reverse(self.provenance), self.failures, self.place, &self.addr)
    }

    pub(super) fn is_manual(&self) -> bool {
        self.provenance == Provenance::Manual
    }

    /// Whether its last dial has failed, and the user has not given it.
    pub(super) fn is_dead(&self) -> bool {
        self.failures > 0 && !self.is_manual()
    }

    /// Whether neither the peer, the user nor a dial has confirmed it.
    pub(super) fn is_hearsay(&self) -> bool {
        self.provenance < Provenance::Identify && self.last_success.is_none()
    }

    /// The order in which addresses are dialed.
    pub(super) fn compare(&self, other: &Self) -> Ordering {
        self.rank().cmp(&other.rank())
    }

    pub(super) fn cost(&self) -> usize {
        ADDR_COST.saturating_add(self.addr.as_bytes().len())
    }
}

/// Where a new address is stored.
pub(super) enum Place {
    /// It is known already, at this index.
    Known(usize),
    /// There is room for it.
    Free,
    /// It replaces the worse address at this index.
    InsteadOf(usize),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) addrs: Vec<Address>,
    pub(super) metadata: OrdMap<String, Vec<u8>>,
    pub(super) protected: bool,
    pub(super) intent: Intent,
    pub(super) last_seen: Moment,
    /// Boxed, since few peers have one. [`PEER_COST`] includes it.
    pub(super) backoff: Option<Box<Backoff>>,
    /// True once the peer has connected, and false once the application has disconnected it. Not stored.
    pub(super) is_redialable: Option<bool>,
    /// The peer's last connection ended because the peer shut down. Not stored.
    pub(super) has_shut_down: bool,
    /// A call has waited for the peer in vain since it last connected. Not stored.
    pub(super) is_given_up: bool,
    /// The last circuit to the peer has stayed relayed. Not stored.
    pub(super) has_failed_punch: bool,
}

impl Entry {
    pub(super) fn new(last_seen: Moment) -> Self {
        Self {
            addrs: Vec::new(),
            metadata: OrdMap::new(),
            protected: false,
            intent: Intent::default(),
            last_seen,
            backoff: None,
            is_redialable: None,
            has_shut_down: false,
            is_given_up: false,
            has_failed_punch: false,
        }
    }

    /// Bytes that count towards [`BookLimits::max_bytes`](super::BookLimits::max_bytes).
    pub(super) fn cost(&self) -> usize {
        let addrs = self.addrs.iter().map(Address::cost);
        let metadata = self.metadata.iter().map(|(key, value)| metadata_cost(key, value));
        addrs.chain(metadata).fold(PEER_COST, usize::saturating_add)
    }

    /// Whether the application has excluded the peer from eviction.
    pub(super) fn is_kept(&self) -> bool {
        self.protected || self.intent == Intent::Persistent
    }

    /// Whether the application has added an address or metadata.
    pub(super) fn has_user_data(&self) -> bool {
        !self.metadata.is_empty() || self.addrs.iter().any(Address::is_manual)
    }

    pub(super) fn addr_mut(&mut self, addr: &Multiaddr) -> Option<&mut Address> {
        self.addrs.iter_mut().find(|known| known.addr == *addr)
    }

    pub(super) fn ranked(&self) -> Vec<&Address> {
        let mut ranked: Vec<_> = self.addrs.iter().collect();
        sort_by_key(&mut ranked, |&address| address.rank());
        ranked
    }

    /// The position after all others in the user's list.
    pub(super) fn next_place(&self) -> u32 {
        self.addrs
            .iter()
            .filter(|known| known.is_manual())
            .map(|known| known.place.saturating_add(1))
            .max()
            .unwrap_or(0)
    }

    /// Decides where a new address is stored. It never displaces one of `listed` or one from a better source, so a
    /// peer cannot push out an address that the user typed.
    pub(super) fn place(
        &self,
        addr: &Multiaddr,
        provenance: Provenance,
        listed: &[Multiaddr],
        max_addrs: usize,
    ) -> Result<Place, BookError> {
        if let Some(index) = self.addrs.iter().position(|known| known.addr == *addr) {
            return Ok(Place::Known(index));
        }
        if self.addrs.len() < max_addrs {
            return Ok(Place::Free);
        }
        let worst = self
            .addrs
            .iter()
            .enumerate()
            .filter(|(_, known)| known.provenance <= provenance && !listed.contains(&known.addr))
            .max_by(|(_, left), (_, right)| left.compare(right));
        worst.map(|(index, _)| Place::InsteadOf(index)).ok_or(BookError::TooManyAddrs { limit: max_addrs })
    }

    /// Total length of keys and values, in bytes.
    pub(super) fn metadata_bytes(&self) -> usize {
        self.metadata
            .iter()
            .fold(0, |sum: usize, (key, value)| sum.saturating_add(key.len()).saturating_add(value.len()))
    }

    pub(super) fn to_known(&self, peer: PeerId, clocks: Clocks) -> KnownPeer {
        let known_addr = |address: &Address| KnownAddr {
            addr: address.addr.clone(),
            provenance: address.provenance,
            last_success: address.last_success.map(|moment| moment.to_wall(clocks)),
            failures: address.failures,
        };
        KnownPeer {
            peer,
            addrs: self.ranked().into_iter().map(known_addr).collect(),
            metadata: self.metadata.clone().into_iter().collect(),
            protected: self.protected,
            intent: self.intent,
            last_seen: self.last_seen.to_wall(clocks),
        }
    }
}

/// Bytes charged for one metadata entry.
pub(super) fn metadata_cost(key: &str, value: &[u8]) -> usize {
    METADATA_COST.saturating_add(key.len()).saturating_add(value.len())
}

/// Returns the address as the book stores it, without `peer` at its end.
pub(super) fn without_peer(addr: &Multiaddr, peer: &PeerId) -> Result<Multiaddr, BookError> {
    match addr.peer_id() {
        Some(other) if other != *peer => Err(BookError::OtherPeer { addr: addr.clone(), other }),
        _ => addr.without_peer().ok_or_else(|| BookError::NoAddr { addr: addr.clone() }),
    }
}
