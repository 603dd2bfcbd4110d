//! The three local stores behind one interface. Each takes borrowed bytes, as they come from the network.
#![allow(clippy::disallowed_types, reason = "the other stores seed their hashes at random, too")]

use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

use quick_cache::{DefaultHashBuilder, UnitWeighter};
use septa_cluster::{
    Stamp,
    placement::{Placement, Segment},
    store::{Record, Store},
};
use septa_core::Instant;

pub(crate) trait Subject {
    /// Returns the first byte of the value.
    fn read(&mut self, key: &[u8]) -> Option<u8>;
    fn write(&mut self, key: &[u8], value: &[u8]);
}

/// Septa's store. It takes the segment as an input, which a request has computed to find the owners.
pub(crate) struct Septa {
    store: Store,
    placement: Option<Placement>,
    version: u64,
}

impl Septa {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { store: Store::new(max_bytes, [7; 16]), placement: None, version: 0 }
    }

    /// Adds the cost of hashing the key to its segment to each operation.
    pub(crate) fn with_placement(self) -> Self {
        Self { placement: Some(Placement::new(b"bench")), ..self }
    }

    fn segment(&self, key: &[u8]) -> Segment {
        match &self.placement {
            Some(placement) => placement.segment(key),
            None => Segment::new(u16::from_le_bytes([key[0], key[1]]).wrapping_mul(0x9e37) >> 4).expect("12 bits"),
        }
    }

    pub(crate) fn entries(&self) -> usize {
        self.store.stats().entries
    }
}

impl Subject for Septa {
    fn read(&mut self, key: &[u8]) -> Option<u8> {
        Some(self.store.get(Instant::EPOCH, self.segment(key), key)?.value?[0])
    }

    fn write(&mut self, key: &[u8], value: &[u8]) {
        self.version += 1;
        let record = Record { key, value: Some(value), version: Stamp::new(self.version, 0), expires: Instant::NEVER };
        self.store.put(Instant::EPOCH, self.segment(key), record);
    }
}

pub(crate) type Quick<H = DefaultHashBuilder> = quick_cache::unsync::Cache<Box<[u8]>, Box<[u8]>, UnitWeighter, H>;

/// Uses the standard library's SipHash, to show how much of a difference is due to the hash.
pub(crate) fn quick_with_siphash(entries: usize) -> Quick<RandomState> {
    Quick::with(entries as u64, UnitWeighter, RandomState::new(), Default::default())
}

impl<H: BuildHasher> Subject for Quick<H> {
    fn read(&mut self, key: &[u8]) -> Option<u8> {
        Some(self.get(key)?[0])
    }

    fn write(&mut self, key: &[u8], value: &[u8]) {
        self.insert(key.into(), value.into());
    }
}

pub(crate) type Moka = moka::sync::Cache<Box<[u8]>, Arc<[u8]>>;

impl Subject for Moka {
    fn read(&mut self, key: &[u8]) -> Option<u8> {
        Some(self.get(key)?[0])
    }

    fn write(&mut self, key: &[u8], value: &[u8]) {
        self.insert(key.into(), value.into());
    }
}

/// Moka evicts in batches, and exceeds its capacity in between. This one evicts after each write, as the others do.
pub(crate) struct StrictMoka(pub(crate) Moka);

impl Subject for StrictMoka {
    fn read(&mut self, key: &[u8]) -> Option<u8> {
        self.0.read(key)
    }

    fn write(&mut self, key: &[u8], value: &[u8]) {
        self.0.write(key, value);
        self.0.run_pending_tasks();
    }
}
