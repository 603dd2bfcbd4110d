//! Restores a book from stored peers.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{Book, BookLimits, Clocks, Entry, KnownPeer, Moment, entry::Address, without_peer};
use crate::{
    Instant,
    node::{Intent, Provenance, WallTime},
};

/// Counts of the entries that were restored into a book and of those that were dropped.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Restored {
    /// Peers that were restored.
    pub peers: usize,
    /// Peers that did not fit the limits.
    pub peers_left_out: usize,
    /// Addresses of restored peers that were dropped because of the limit.
    pub addrs_left_out: usize,
    /// Metadata entries of restored peers that were dropped because of the limits.
    pub metadata_left_out: usize,
    /// Invalid entries: a duplicate peer or address, an address that belongs to another peer or consists only of a
    /// peer id, metadata without a value.
    pub invalid: usize,
}

impl Book {
    /// Creates a book from the result of [`snapshot`](Book::snapshot), and reports what could not be used.
    ///
    /// Times in the future count as now. If not everything fits the limits, peers are kept in this order:
    ///
    /// 1. protected and persistent peers
    /// 2. peers for which the application has added data
    /// 3. the most recently seen peers, or on a tie those with the smaller id
    ///
    /// Each peer keeps the addresses that would be dialed first and the metadata keys that sort first. Never fails,
    /// whatever `peers` contains. Takes O(n log n).
    pub fn restore(limits: BookLimits, peers: Vec<KnownPeer>, now: Instant, wall: WallTime) -> (Self, Restored) {
        let mut book = Self::new(limits);
        book.advance(now);
        let clocks = Clocks { now, wall };
        let mut restored = Restored::default();
        let mut entries: Vec<_> =
            peers.into_iter().map(|known| (known.peer, Moment::from_wall(known.last_seen, clocks), known)).collect();
        // The sort is stable: if a peer occurs twice with the same rank, the first one counts.
        entries.sort_by_key(|(peer, last_seen, known)| {
            (!is_kept(known), !has_user_data(known), Reverse(*last_seen), *peer)
        });
        for (peer, last_seen, known) in entries {
            if book.contains(&peer) {
                restored.invalid = restored.invalid.saturating_add(1);
                continue;
            }
            let (entry, report) = book.entry_from(known, last_seen, clocks);
            if book.has_room(1, entry.cost()) {
                book.insert(peer, entry);
                restored.add(report);
            } else {
                restored.peers_left_out = restored.peers_left_out.saturating_add(1);
                restored.invalid = restored.invalid.saturating_add(report.invalid);
            }
        }
        (book, restored)
    }

    fn entry_from(&self, known: KnownPeer, last_seen: Moment, clocks: Clocks) -> (Entry, Restored) {
        let mut report = Restored { peers: 1, ..Restored::default() };
        let mut entry = Entry::new(last_seen);
        entry.protected = known.protected;
        entry.intent = known.intent;

        let mut addrs: Vec<Address> = Vec::new();
        for (place, stored) in (0..).zip(known.addrs) {
            match without_peer(&stored.addr, &known.peer) {
                Ok(addr) => addrs.push(Address {
                    addr,
                    provenance: stored.provenance,
                    // Stored times are whole seconds, so within a second only the position tells which came last.
                    last_success: stored.last_success.map(|then| Moment::from_wall(then, clocks).nanos_earlier(place)),
                    failures: stored.failures,
                    place: if stored.provenance == Provenance::Manual { place } else { 0 },
                }),
                Err(_) => report.invalid = report.invalid.saturating_add(1),
            }
        }

        addrs.sort_unstable_by(Address::compare);
        for address in addrs {
            if entry.addr_mut(&address.addr).is_some() {
                report.invalid = report.invalid.saturating_add(1);
            } else if entry.addrs.len() < self.limits.max_addrs {
                entry.addrs.push(address);
            } else {
                report.addrs_left_out = report.addrs_left_out.saturating_add(1);
            }
        }

        let mut bytes: usize = 0;
        for (key, value) in known.metadata {
            let after = bytes.saturating_add(key.len()).saturating_add(value.len());
            if value.is_empty() {
                report.invalid = report.invalid.saturating_add(1);
            } else if after <= self.limits.max_metadata_bytes && entry.metadata.len() < self.limits.max_metadata_keys {
                bytes = after;
                entry.metadata.insert(key, value);
            } else {
                report.metadata_left_out = report.metadata_left_out.saturating_add(1);
            }
        }
        (entry, report)
    }
}

impl Restored {
    fn add(&mut self, other: Self) {
        self.peers = self.peers.saturating_add(other.peers);
        self.addrs_left_out = self.addrs_left_out.saturating_add(other.addrs_left_out);
        self.metadata_left_out = self.metadata_left_out.saturating_add(other.metadata_left_out);
        self.invalid = self.invalid.saturating_add(other.invalid);
    }
}

fn is_kept(known: &KnownPeer) -> bool {
    known.protected || known.intent == Intent::Persistent
}

fn has_user_data(known: &KnownPeer) -> bool {
    !known.metadata.is_empty() || known.addrs.iter().any(|stored| stored.provenance == Provenance::Manual)
}
