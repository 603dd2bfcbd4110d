//! The records of one key, oldest first: their limits, and how two histories become one.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use septa_core::{machine::Violation, protobuf::Reader};

use super::record::{Entry, MAX_RECORD_LEN};

/// Maximum length of an index, in bytes. Bounds what one head can make a follower fetch.
pub const MAX_INDEX_LEN: usize = 4 * 1024 * 1024;
/// Maximum number of releases in an index. The oldest make room for new ones.
pub const MAX_RELEASES: usize = 10_000;
/// Maximum number of records of all kinds in an index. Stops tiny records from multiplying the work.
pub const MAX_RECORDS: usize = 32_768;

/// A full index shrinks to this percentage. Followers must then fetch all of it, so that should be rare.
const TRIMMED: usize = 90;
/// An index above this percentage may have dropped records.
const NEARLY_FULL: usize = 80;
/// Upper bound for the bytes that precede the body of a record.
const MAX_HEADER_LEN: usize = 7;

/// Splits any number of records.
pub(super) fn split(records: &[u8]) -> impl Iterator<Item = Result<Entry<'_>, Violation>> {
    Reader::new(records).map(|field| {
        let (kind, value) = field.map_err(|_| Violation)?;
        let body = value.bytes().ok().filter(|body| body.len() <= MAX_RECORD_LEN).ok_or(Violation)?;
        Ok(Entry { kind, body })
    })
}

/// Splits an index and checks its limits.
pub(crate) fn entries(index: &[u8]) -> Result<Vec<Entry<'_>>, Violation> {
    let entries = split(index).take(MAX_RECORDS + 1).collect::<Result<Vec<_>, _>>()?;
    let load = Load { len: index.len(), ..Load::of(&entries) };
    if load.exceeds(100) { Err(Violation) } else { Ok(entries) }
}

/// Encodes an index. If it would be too large, the oldest releases and yanks are left out.
pub(crate) fn join(entries: &[Entry<'_>]) -> Vec<u8> {
    let mut load = Load::of(entries);
    let is_full = load.exceeds(100);
    let mut index = Vec::with_capacity(load.len);
    for entry in entries {
        if is_full && entry.is_about_package() && load.exceeds(TRIMMED) {
            load = load.with(entry, usize::saturating_sub);
        } else {
            entry.write(&mut index);
        }
    }
    index
}

/// Adds to `higher` the records that only `lower` has. `None` if there are none.
///
/// Newcomers take the earlier of two records for one version, and `lower_first` decides which that is.
pub(crate) fn merge(higher: &[Entry<'_>], lower: &[Entry<'_>], lower_first: bool) -> Option<Vec<u8>> {
    let known = BTreeSet::from_iter(higher);
    // Two computers with one key would otherwise restore each other's dropped releases forever.
    let dropped = match Load::of(higher).exceeds(NEARLY_FULL) {
        true => lower.iter().position(|entry| entry.is_release() && known.contains(entry)).unwrap_or(lower.len()),
        false => 0,
    };
    let current = lower.iter().enumerate().filter(|(place, entry)| *place >= dropped || !entry.is_about_package());
    let mut missing = current.map(|(_, entry)| entry).filter(|entry| !known.contains(entry)).peekable();
    missing.peek()?;

    let places = BTreeMap::from_iter(higher.iter().enumerate().rev().filter_map(|(i, e)| Some((e.released()?, i))));
    let rival = |entry: &Entry<'_>| places.get(&entry.released()?).copied().filter(|_| lower_first);
    let mut merged = Vec::from_iter(missing.map(|entry| (rival(entry).unwrap_or(usize::MAX), entry)));
    merged.extend(higher.iter().enumerate());
    merged.sort_by_key(|(place, _)| *place);
    Some(join(&Vec::from_iter(merged.into_iter().map(|(_, entry)| *entry))))
}

/// How much of each limit some records use.
#[derive(Clone, Copy, Default)]
struct Load {
    len: usize,
    releases: usize,
    records: usize,
}

impl Load {
    fn of(entries: &[Entry<'_>]) -> Self {
        entries.iter().fold(Self::default(), |load, entry| load.with(entry, usize::saturating_add))
    }

    fn with(self, entry: &Entry<'_>, change: fn(usize, usize) -> usize) -> Self {
        Self {
            len: change(self.len, entry.body.len().saturating_add(MAX_HEADER_LEN)),
            releases: change(self.releases, entry.is_release().into()),
            records: change(self.records, 1),
        }
    }

    fn exceeds(self, percent: usize) -> bool {
        [(self.len, MAX_INDEX_LEN), (self.releases, MAX_RELEASES), (self.records, MAX_RECORDS)]
            .iter()
            .any(|(used, limit)| used.saturating_mul(100) > limit.saturating_mul(percent))
    }
}
