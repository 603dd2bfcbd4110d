//! The cache entries of one instance: versioned, expiring, and within a memory limit.

mod entry;
mod policy;
mod table;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::fmt;

use septa_core::Instant;
use siphasher::sip::SipHasher13;

pub use self::entry::Record;
use self::{
    entry::{Entry, Handle, KeyHash},
    policy::{HANDLE_BYTES, MAX_READS, Policy, SMALL_SHARE},
    table::{SEGMENTS_PER_SHARD, Table},
};
use crate::{
    clock::Stamp,
    placement::{SEGMENTS, Segment},
};

/// The lowest memory limit. An empty store needs about a third of it.
pub const MIN_BYTES: usize = 64 << 10;

/// The outcome of [`Store::put`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Put {
    /// The record is now the key's current version.
    Stored,
    /// The store holds this version or a higher one, and is unchanged.
    Superseded,
    /// The record needs more than half of the memory, or its key has 64 KiB or more. Any older version was dropped.
    TooLarge,
}

/// The counters of a [`Store`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct StoreStats {
    /// Records held, including removals and expired records that are not freed yet.
    pub entries: usize,
    /// Memory in use for keys, values, tables and queues.
    pub bytes: usize,
    /// Records dropped before their expiry to make room.
    pub evictions: u64,
    /// Records freed after their expiry.
    pub expirations: u64,
}

/// The entries of a segment that [`Store::next`] has yet to visit. It takes 16 bytes for each, outside the limit.
#[derive(Clone, Default, Debug)]
pub struct Walk(Vec<Handle>);

/// A map from keys to their highest version, which evicts entries to stay within a memory limit.
///
/// The limit covers keys, values and all bookkeeping. Room is made before allocating, so it also holds during a call.
/// Every call must pass the same segment for the same key.
pub struct Store {
    hasher: SipHasher13,
    table: Table,
    policy: Policy,
    max_bytes: usize,
    serial: u32,
    /// A segment of the shard to sweep next.
    next_sweep: usize,
    evictions: u64,
    expirations: u64,
}

impl Store {
    /// Creates an empty store. A limit below [`MIN_BYTES`] is raised to that.
    ///
    /// `hash_key` must be random, or outsiders who choose keys can make them collide (hash flooding).
    pub fn new(max_bytes: usize, hash_key: [u8; 16]) -> Self {
        let max_bytes = max_bytes.max(MIN_BYTES);
        Self {
            hasher: SipHasher13::new_with_key(&hash_key),
            table: Table::new(),
            policy: Policy::new(max_bytes),
            max_bytes,
            serial: 0,
            next_sweep: 0,
            evictions: 0,
            expirations: 0,
        }
    }

    /// Returns the key's value or removal unless it has expired, and makes its eviction less likely.
    #[inline]
    pub fn get(&mut self, now: Instant, segment: Segment, key: &[u8]) -> Option<Record<'_>> {
        let entry = self.table.find_mut(self.hash(segment, key), key).filter(|entry| now < entry.expires)?;
        // Reading a popular key writes no memory.
        if entry.reads < MAX_READS {
            entry.reads = entry.reads.saturating_add(1);
        }
        Some(entry.record())
    }

    /// Returns the same as [`get`](Self::get), without an effect on eviction.
    pub fn peek(&self, now: Instant, segment: Segment, key: &[u8]) -> Option<Record<'_>> {
        self.table.find(self.hash(segment, key), key).filter(|entry| now < entry.expires).map(Entry::record)
    }

    /// Copies the record into the store, unless that holds the same version or a higher one, expired or not.
    pub fn put(&mut self, now: Instant, segment: Segment, record: Record<'_>) -> Put {
        let hash = self.hash(segment, record.key);
        // Looked up early, so that the processor waits for this memory and for the table's at the same time.
        let is_returning = self.policy.was_evicted_recently(hash);
        let held = self.table.find(hash, record.key);
        if held.is_some_and(|held| held.version >= record.version) {
            return Put::Superseded;
        }
        let mut held = held.map(|held| (held.handle(), held.bytes()));
        if record.bytes() > self.max_bytes / 2 || record.key.len() > u16::MAX.into() {
            if let Some((handle, _)) = held {
                self.table.remove(handle);
            }
            self.table.forget(segment.index(), record.version);
            return Put::TooLarge;
        }
        // While the store is filling, an entry displaces nothing and need not prove itself.
        let filling = self.room() > (self.max_bytes / SMALL_SHARE).saturating_add(record.bytes());
        loop {
            let needed = match held {
                Some((_, freed)) => record.bytes().saturating_sub(freed),
                None => record.bytes().saturating_add(HANDLE_BYTES).saturating_add(self.table.growth(hash)),
            };
            if needed <= self.room() {
                break;
            }
            // An empty store has room for every record that is not too large.
            let Some(evicted) = self.evict(now) else { break };
            held.take_if(|(handle, _)| *handle == evicted);
        }
        if let Some((handle, _)) = held {
            self.table.overwrite(handle, record);
        } else {
            self.serial = self.serial.wrapping_add(1);
            let handle = Handle { hash, serial: self.serial };
            self.policy.admit(handle, filling || is_returning);
            self.table.insert(Entry::new(handle, record));
        }
        Put::Stored
    }

    /// Returns an upper bound on the versions that the segment has lost to eviction, expiry or dropping.
    ///
    /// A slow load with a higher version cannot undo a write or a removal that the store no longer holds.
    pub fn forgotten(&self, segment: Segment) -> Option<Stamp> {
        self.table.forgotten(segment.index())
    }

    /// Starts a walk over the keys that the segment holds now. The store can change freely during the walk.
    pub fn walk(&self, segment: Segment) -> Walk {
        let mut handles: Vec<_> = self.table.segment(segment.index()).map(Entry::handle).collect();
        // The order within a table depends on the processor.
        handles.sort_unstable();
        Walk(handles)
    }

    /// Returns the current record of the walk's next key, skipping keys that expired or were dropped meanwhile.
    pub fn next(&self, now: Instant, walk: &mut Walk) -> Option<Record<'_>> {
        loop {
            if let Some(entry) = self.table.get(walk.0.pop()?).filter(|entry| now < entry.expires) {
                return Some(entry.record());
            }
        }
    }

    /// Returns whether the segment has no records, not even expired ones.
    pub fn is_empty(&self, segment: Segment) -> bool {
        self.table.segment(segment.index()).next().is_none()
    }

    /// Drops the records of the segment for which `keep` returns false. They are visited in no particular order.
    pub fn retain(&mut self, segment: Segment, mut keep: impl FnMut(Record<'_>) -> bool) {
        let segment = segment.index();
        self.table.remove_if(segment, |entry| entry.hash.segment_index() == segment && !keep(entry.record()));
        self.policy.prune(&self.table);
    }

    /// Drops all records of the segment.
    pub fn drop_segment(&mut self, segment: Segment) {
        self.retain(segment, |_| false);
    }

    /// Frees the expired records in the next 256th of the store.
    pub fn sweep(&mut self, now: Instant) {
        let expired = self.table.remove_if(self.next_sweep, |entry| entry.expires <= now);
        self.expirations = self.expirations.saturating_add(expired as u64);
        self.next_sweep = self.next_sweep.saturating_add(SEGMENTS_PER_SHARD) % SEGMENTS;
        self.policy.prune(&self.table);
    }

    /// Returns the counters.
    pub fn stats(&self) -> StoreStats {
        let bytes = self.table.bytes().saturating_add(self.policy.bytes());
        StoreStats { entries: self.table.len(), bytes, evictions: self.evictions, expirations: self.expirations }
    }

    #[inline]
    fn hash(&self, segment: Segment, key: &[u8]) -> KeyHash {
        KeyHash::new(segment, self.hasher.hash(key))
    }

    fn room(&self) -> usize {
        self.max_bytes.saturating_sub(self.stats().bytes).saturating_sub(self.policy.reserved_bytes())
    }

    fn evict(&mut self, now: Instant) -> Option<Handle> {
        let (handle, expires) = self.policy.pop_victim(now, &mut self.table)?;
        self.table.remove(handle);
        let counter = if expires <= now { &mut self.expirations } else { &mut self.evictions };
        *counter = counter.saturating_add(1);
        Some(handle)
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").field("stats", &self.stats()).finish_non_exhaustive()
    }
}
