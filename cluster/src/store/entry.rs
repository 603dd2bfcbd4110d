//! An entry as callers see it, and as it is stored.

use alloc::boxed::Box;

use septa_core::Instant;

use crate::{
    clock::Stamp,
    placement::{SEGMENTS, Segment},
};

/// An allowance for the allocator's header and rounding, for each entry's data.
const ALLOCATOR_OVERHEAD: usize = 16;

/// A version of a key: a value, or a removal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Record<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value. `None` is a removal, which keeps older versions out until it expires or is evicted.
    pub value: Option<&'a [u8]>,
    /// Decides between records of one key: the higher version wins.
    pub version: Stamp,
    /// The first instant at which the record is no longer returned.
    pub expires: Instant,
}

impl Record<'_> {
    /// Returns the memory that the key and the value need.
    pub(super) fn bytes(&self) -> usize {
        self.key.len().saturating_add(self.value.map_or(0, <[u8]>::len)).saturating_add(ALLOCATOR_OVERHEAD)
    }
}

/// The hash of a key, with its segment in the middle bits, which a hash table does not use.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct KeyHash(pub(super) u64);

impl KeyHash {
    const SEGMENT_SHIFT: u32 = 32;
    const SEGMENT_MASK: u64 = (SEGMENTS as u64 - 1) << Self::SEGMENT_SHIFT;

    pub(super) fn new(segment: Segment, hash: u64) -> Self {
        Self(hash & !Self::SEGMENT_MASK | u64::from(segment.number()) << Self::SEGMENT_SHIFT)
    }

    pub(super) fn segment_index(self) -> usize {
        ((self.0 & Self::SEGMENT_MASK) >> Self::SEGMENT_SHIFT) as usize
    }
}

/// Refers to an entry across overwrites. It dangles once the entry is dropped, even if the key is inserted again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Handle {
    pub(super) hash: KeyHash,
    pub(super) serial: u32,
}

/// The fields that a lookup needs are adjacent, so that they often share a cache line.
#[repr(C)]
pub(super) struct Entry {
    /// The key, then the value. A copy, because a slice of a network buffer would keep all of that buffer alive.
    data: Box<[u8]>,
    pub(super) hash: KeyHash,
    serial: u32,
    key_len: u16,
    is_removal: bool,
    /// Recent reads. Each saves the entry from one eviction.
    pub(super) reads: u8,
    pub(super) expires: Instant,
    pub(super) version: Stamp,
}

impl Entry {
    /// Copies a record whose key is at most `u16::MAX` bytes long.
    pub(super) fn new(Handle { hash, serial }: Handle, Record { key, value, version, expires }: Record<'_>) -> Self {
        let data = [key, value.unwrap_or_default()].concat().into();
        Self { hash, serial, data, key_len: key.len() as u16, is_removal: value.is_none(), version, expires, reads: 0 }
    }

    /// Replaces the record by another of the same key.
    pub(super) fn overwrite(&mut self, record: Record<'_>) {
        // Freed first, so that both values never count against the limit.
        self.data = Box::default();
        *self = Self { reads: self.reads, ..Self::new(self.handle(), record) };
    }

    pub(super) fn handle(&self) -> Handle {
        Handle { hash: self.hash, serial: self.serial }
    }

    #[inline]
    pub(super) fn record(&self) -> Record<'_> {
        let (key, value) = self.data.split_at_checked(self.key_len.into()).unwrap_or_default();
        Record { key, value: (!self.is_removal).then_some(value), version: self.version, expires: self.expires }
    }

    #[inline]
    pub(super) fn has_key(&self, hash: KeyHash, key: &[u8]) -> bool {
        self.hash == hash && usize::from(self.key_len) == key.len() && self.data.starts_with(key)
    }

    pub(super) fn bytes(&self) -> usize {
        self.record().bytes()
    }
}
