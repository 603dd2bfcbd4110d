//! The hash tables that hold the entries, and the count of their memory.

use alloc::boxed::Box;
use core::mem;

use hashbrown::HashTable;

use super::entry::{Entry, Handle, KeyHash, Record};
use crate::{clock::Stamp, placement::SEGMENTS};

/// A resize needs the old and the new table at once. With many tables, it takes little memory and time.
const SHARDS: usize = 256;
pub(super) const SEGMENTS_PER_SHARD: usize = SEGMENTS / SHARDS;

#[derive(Default)]
struct Shard {
    entries: HashTable<Entry>,
    /// The highest version that was dropped.
    forgotten: Option<Stamp>,
}

impl Shard {
    /// Returns the number of buckets to resize to before an insertion, if the table is full or mostly empty.
    fn resize_to(&self) -> Option<usize> {
        let len = self.entries.len();
        let buckets = len.saturating_add(len / 3).saturating_add(4).next_power_of_two();
        (len == self.entries.capacity() || buckets <= self.entries.num_buckets() / 4).then_some(buckets)
    }
}

struct Shards(Box<[Shard]>);

#[expect(clippy::indexing_slicing, reason = "a segment's index is below SEGMENTS")]
impl Shards {
    #[inline]
    fn of(&self, segment: usize) -> &Shard {
        &self.0[segment / SEGMENTS_PER_SHARD]
    }

    #[inline]
    fn of_mut(&mut self, segment: usize) -> &mut Shard {
        &mut self.0[segment / SEGMENTS_PER_SHARD]
    }
}

/// Entries by key and by handle. Neighbouring segments share a shard.
pub(super) struct Table {
    shards: Shards,
    len: usize,
    bytes: usize,
}

impl Table {
    pub(super) fn new() -> Self {
        let shards = Shards((0..SHARDS).map(|_| Shard::default()).collect());
        Self { shards, len: 0, bytes: size_of::<[Shard; SHARDS]>() }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn forgotten(&self, segment: usize) -> Option<Stamp> {
        self.shards.of(segment).forgotten
    }

    pub(super) fn forget(&mut self, segment: usize, version: Stamp) {
        let shard = self.shards.of_mut(segment);
        shard.forgotten = shard.forgotten.max(Some(version));
    }

    pub(super) fn find(&self, hash: KeyHash, key: &[u8]) -> Option<&Entry> {
        self.shards.of(hash.segment_index()).entries.find(hash.0, |entry| entry.has_key(hash, key))
    }

    #[inline]
    pub(super) fn find_mut(&mut self, hash: KeyHash, key: &[u8]) -> Option<&mut Entry> {
        self.shards.of_mut(hash.segment_index()).entries.find_mut(hash.0, |entry| entry.has_key(hash, key))
    }

    pub(super) fn get(&self, handle: Handle) -> Option<&Entry> {
        self.shards.of(handle.hash.segment_index()).entries.find(handle.hash.0, |entry| entry.handle() == handle)
    }

    pub(super) fn get_mut(&mut self, handle: Handle) -> Option<&mut Entry> {
        let shard = self.shards.of_mut(handle.hash.segment_index());
        shard.entries.find_mut(handle.hash.0, |entry| entry.handle() == handle)
    }

    pub(super) fn segment(&self, segment: usize) -> impl Iterator<Item = &Entry> {
        self.shards.of(segment).entries.iter().filter(move |entry| entry.hash.segment_index() == segment)
    }

    /// Returns the most that [`insert`](Self::insert) allocates for a new table.
    pub(super) fn growth(&self, hash: KeyHash) -> usize {
        // hashbrown has a control byte for each bucket, and repeats at most 16 of them.
        let bytes = |buckets: usize| buckets.saturating_mul(const { size_of::<Entry>() + 1 }).saturating_add(16);
        self.shards.of(hash.segment_index()).resize_to().map_or(0, bytes)
    }

    /// Inserts an entry whose key is absent.
    pub(super) fn insert(&mut self, entry: Entry) {
        let shard = self.shards.of_mut(entry.hash.segment_index());
        // On its own, hashbrown never shrinks, and doubles a half-full table after enough removals.
        if let Some(buckets) = shard.resize_to() {
            let old = mem::replace(&mut shard.entries, HashTable::with_capacity(buckets / 2));
            self.bytes = self.bytes.saturating_sub(old.allocation_size());
            self.bytes = self.bytes.saturating_add(shard.entries.allocation_size());
            for entry in old {
                shard.entries.insert_unique(entry.hash.0, entry, |entry| entry.hash.0);
            }
        }
        self.len = self.len.saturating_add(1);
        self.bytes = self.bytes.saturating_add(entry.bytes());
        shard.entries.insert_unique(entry.hash.0, entry, |entry| entry.hash.0);
    }

    pub(super) fn overwrite(&mut self, handle: Handle, record: Record<'_>) {
        let Some(entry) = self.get_mut(handle) else { return };
        let freed = entry.bytes();
        entry.overwrite(record);
        self.bytes = self.bytes.saturating_sub(freed).saturating_add(record.bytes());
    }

    pub(super) fn remove(&mut self, handle: Handle) {
        let segment = handle.hash.segment_index();
        let found = self.shards.of_mut(segment).entries.find_entry(handle.hash.0, |entry| entry.handle() == handle);
        let Ok(found) = found else { return };
        let (entry, _) = found.remove();
        self.forget(segment, entry.version);
        self.release(segment, 1, entry.bytes());
    }

    /// Removes the entries that `unwanted` selects from the whole shard of `segment`, and returns their number.
    pub(super) fn remove_if(&mut self, segment: usize, mut unwanted: impl FnMut(&Entry) -> bool) -> usize {
        let shard = self.shards.of_mut(segment);
        let mut count = 0_usize;
        let mut bytes = 0_usize;
        for entry in shard.entries.extract_if(|entry| unwanted(entry)) {
            shard.forgotten = shard.forgotten.max(Some(entry.version));
            count = count.saturating_add(1);
            bytes = bytes.saturating_add(entry.bytes());
        }

        self.release(segment, count, bytes);
        count
    }

    /// Accounts for removed entries, and frees their table if it is empty.
    fn release(&mut self, segment: usize, count: usize, bytes: usize) {
        let entries = &mut self.shards.of_mut(segment).entries;
        let table = if entries.is_empty() { mem::take(entries).allocation_size() } else { 0 };
        self.len = self.len.saturating_sub(count);
        self.bytes = self.bytes.saturating_sub(bytes).saturating_sub(table);
    }
}
