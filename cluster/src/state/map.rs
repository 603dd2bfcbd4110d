//! The last-writer-wins map, with sums over its entries.

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use bytes::Bytes;
use sha2::{Digest, Sha256};
use siphasher::sip128::SipHasher;

use crate::clock::Stamp;

/// The hash of a key. It is cryptographic, because outsiders may choose keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Id(pub(super) [u8; 16]);

impl Id {
    pub(super) fn of_key(key: &str) -> Self {
        Self::hash(0, key)
    }

    pub(super) fn of_bucket(bucket: &str) -> Self {
        Self::hash(1, bucket)
    }

    fn hash(domain: u8, name: &str) -> Self {
        let hash = Sha256::new().chain_update([domain]).chain_update(name).finalize();
        Self(hash.first_chunk().copied().unwrap_or_default())
    }

    /// The leaf of the tree of sums that covers this key.
    pub(super) fn leaf(self) -> u8 {
        self.0[0]
    }
}

/// The content of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Write<'a> {
    Set { key: &'a str, value: &'a [u8] },
    Delete(Id),
    Clear { bucket: &'a str },
}

impl Write<'_> {
    pub(super) fn id(self) -> Id {
        match self {
            Self::Set { key, .. } => Id::of_key(key),
            Self::Delete(id) => id,
            Self::Clear { bucket } => Id::of_bucket(bucket),
        }
    }
}

/// The effect of a merge that the application or the cache can see.
#[derive(Debug)]
pub(super) enum Change {
    Key(String),
    Cleared(String),
}

/// The size of the state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// Keys that have a value.
    pub keys: usize,
    /// Deleted keys, which are remembered so that they never return.
    pub tombstones: usize,
    /// Caches that have been cleared at least once.
    pub cleared: usize,
    /// Total length of keys and values.
    pub bytes: usize,
}

/// The sum of each leaf that has entries.
pub(super) type Sums = BTreeMap<u8, u128>;

#[derive(Default, Debug)]
struct Leaf {
    sum: u128,
    /// Sorted. This is all that remains of a deleted key.
    versions: Vec<(Id, Stamp)>,
}

impl Leaf {
    fn find(&self, id: Id) -> Result<usize, usize> {
        self.versions.binary_search_by_key(&id, |&(id, _)| id)
    }

    fn put(&mut self, id: Id, stamp: Stamp) {
        self.sum = self.sum.wrapping_add(summand(id, stamp));
        let (Ok(index) | Err(index)) = self.find(id);
        if let Some((_, old)) = self.versions.get_mut(index).filter(|(found, _)| *found == id) {
            self.sum = self.sum.wrapping_sub(summand(id, *old));
            *old = stamp;
            return;
        }
        if self.versions.len() == self.versions.capacity() {
            // Doubling would take up to 64 bytes for a tombstone.
            self.versions.reserve_exact((self.versions.len() / 4).max(1));
        }
        self.versions.insert(index, (id, stamp));
    }
}

/// No two writes have the same stamp, so the value is left out.
pub(super) fn summand(id: Id, stamp: Stamp) -> u128 {
    SipHasher::new_with_key(&id.0).hash(&stamp.to_bytes()).as_u128()
}

#[derive(Default, Debug)]
pub(super) struct Map {
    leaves: BTreeMap<u8, Leaf>,
    values: BTreeMap<Id, (String, Bytes)>,
    buckets: BTreeMap<Id, String>,
    digest: u128,
    entries: usize,
    bytes: usize,
}

impl Map {
    /// Applies the write unless the map has the same or a later one for its key.
    pub(super) fn merge(&mut self, stamp: Stamp, write: Write<'_>) -> Option<Change> {
        let id = write.id();
        match self.stamp(id) {
            Some(held) if held >= stamp => return None,
            Some(_) => {}
            None => self.entries = self.entries.saturating_add(1),
        }
        let leaf = self.leaves.entry(id.leaf()).or_default();
        let others = self.digest.wrapping_sub(leaf.sum);
        leaf.put(id, stamp);
        self.digest = others.wrapping_add(leaf.sum);
        self.bytes = self.bytes_after(id, write);
        match write {
            Write::Set { key, value } => {
                self.values.insert(id, (key.into(), Bytes::copy_from_slice(value)));
                Some(Change::Key(key.into()))
            }
            Write::Delete(_) => self.values.remove(&id).map(|(key, _)| Change::Key(key)),
            Write::Clear { bucket } => {
                self.buckets.insert(id, bucket.into());
                Some(Change::Cleared(bucket.into()))
            }
        }
    }

    /// The total length of keys and values if `write` replaced the entry `id`.
    pub(super) fn bytes_after(&self, id: Id, write: Write<'_>) -> usize {
        let len = |write| match write {
            Write::Set { key, value } => key.len().saturating_add(value.len()),
            Write::Delete(_) | Write::Clear { .. } => 0,
        };
        self.bytes.saturating_sub(len(self.write(id))).saturating_add(len(write))
    }

    pub(super) fn stamp(&self, id: Id) -> Option<Stamp> {
        let leaf = self.leaves.get(&id.leaf())?;
        leaf.versions.get(leaf.find(id).ok()?).map(|&(_, stamp)| stamp)
    }

    /// The write that has made the entry.
    pub(super) fn write(&self, id: Id) -> Write<'_> {
        match self.values.get(&id) {
            Some((key, value)) => Write::Set { key, value },
            None => self.buckets.get(&id).map_or(Write::Delete(id), |bucket| Write::Clear { bucket }),
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Bytes> {
        self.values.get(&Id::of_key(key)).map(|(_, value)| value)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.values.values().map(|(key, value)| (key.as_str(), value))
    }

    pub(super) fn ids(&self, leaf: u8) -> impl Iterator<Item = Id> {
        self.leaves.get(&leaf).into_iter().flat_map(|leaf| &leaf.versions).map(|&(id, _)| id)
    }

    pub(super) fn sums(&self) -> impl Iterator<Item = (u8, u128)> {
        self.leaves.iter().map(|(&number, leaf)| (number, leaf.sum))
    }

    pub(super) fn digest(&self) -> u128 {
        self.digest
    }

    pub(super) fn stats(&self) -> Stats {
        let keys = self.values.len();
        let cleared = self.buckets.len();
        let tombstones = self.entries.saturating_sub(keys).saturating_sub(cleared);
        Stats { keys, tombstones, cleared, bytes: self.bytes }
    }
}
