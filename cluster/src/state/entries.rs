//! The entries of a state as a snapshot holds them: one message after the other, each behind its length.

use alloc::vec::Vec;
use core::{iter, mem};

use septa_core::machine::Violation;

use super::{
    map::{Id, Map, Write, summand},
    message::Message,
};
use crate::{
    clock::Stamp,
    wire::{MAX_MESSAGE_LEN, Reader, Writer},
};

/// Which write of each key a snapshot holds, without the values.
#[derive(Default, Debug)]
pub(crate) struct Versions(Vec<(Id, Stamp)>);

impl Versions {
    /// Reads them from entries.
    pub(crate) fn of(entries: &[u8]) -> Result<Self, Violation> {
        let versions = decode(entries).map(|entry| entry.map(|(stamp, write)| (write.id(), stamp)));
        let mut versions = versions.collect::<Result<Vec<_>, _>>()?;
        versions.sort_unstable();
        Ok(Self(versions))
    }

    /// Returns the digest of a state that has exactly these writes.
    pub(crate) fn digest(&self) -> u128 {
        self.0.iter().fold(0, |sum, &(id, stamp)| sum.wrapping_add(summand(id, stamp)))
    }

    /// Whether a merge of `other` would add nothing.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|&(id, stamp)| self.has(id, stamp))
    }

    /// Counts the values in `entries` that these writes neither include, overwrite nor delete.
    pub(crate) fn count_missing_values(&self, entries: &[u8]) -> usize {
        let values = decode(entries).map_while(Result::ok).filter(|(_, write)| matches!(write, Write::Set { .. }));
        values.filter(|(stamp, write)| !self.has(write.id(), *stamp)).count()
    }

    pub(super) fn are_in(&self, map: &Map) -> bool {
        self.0.iter().all(|&(id, stamp)| map.stamp(id) >= Some(stamp))
    }

    /// Whether the key has this write or a later one.
    fn has(&self, id: Id, stamp: Stamp) -> bool {
        let index = self.0.binary_search_by_key(&id, |&(id, _)| id).ok();
        index.and_then(|index| self.0.get(index)).is_some_and(|&(_, held)| held >= stamp)
    }
}

/// Encodes the entries of the map that `known` lacks.
///
/// The `note` follows the last field of the first entry, where every version ignores what it does not know.
pub(super) fn encode(map: &Map, known: &Versions, mut note: &[u8]) -> Vec<u8> {
    let mut all = Writer::default();
    let mut one = Writer::default();
    for id in (0..=u8::MAX).flat_map(|leaf| map.ids(leaf)) {
        let stamp = map.stamp(id).unwrap_or_default();
        if !known.has(id, stamp) {
            Message::Entry(stamp, map.write(id)).encode(&mut one);
            all.bytes(one.array(mem::take(&mut note)).as_bytes());
        }
    }
    all.into_bytes()
}

/// Stop at the first error: what follows it means nothing.
pub(super) fn decode(entries: &[u8]) -> impl Iterator<Item = Result<(Stamp, Write<'_>), Violation>> {
    let mut entries = Reader::new(entries);
    iter::from_fn(move || {
        (!entries.is_empty()).then(|| match Message::decode(entries.bytes(MAX_MESSAGE_LEN)?)? {
            Some(Message::Entry(stamp, write)) => Ok((stamp, write)),
            _ => Err(Violation),
        })
    })
}

/// Returns the note that [`encode`] has added, if there is an entry.
pub(crate) fn note_in(entries: &[u8]) -> Option<&[u8]> {
    let first = Reader::new(entries).bytes(MAX_MESSAGE_LEN).ok()?;
    let known_len = Message::decode(first).ok()??.encode(&mut Writer::default()).len();
    first.get(known_len..)
}
