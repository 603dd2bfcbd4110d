//! The entries of one instance, and the rules by which reads, writes, fills and clears meet there.

use alloc::{collections::BTreeMap, string::String};

use septa_core::Instant;

use super::message::{Entry, Found, Tagged, bucket_of};
use crate::{
    clock::Stamp,
    placement::{SEGMENTS, Segment},
    store::{Put, Record, Store},
};

/// Segments searched for cleared entries at a time, so that clearing a large cache does not stall requests.
const PURGE_STEP: usize = 128;

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) store: Store,
    /// The latest clear of each bucket. The state's quota bounds their number.
    cleared: BTreeMap<String, Stamp>,
    /// The greatest stamp given to a miss in each segment.
    misses: BTreeMap<Segment, Stamp>,
    next_purge: usize,
    /// The number of segments, from `next_purge` on, that may hold cleared entries.
    unpurged: usize,
}

impl Replica {
    pub(super) fn new(store: Store) -> Self {
        Self { store, cleared: BTreeMap::new(), misses: BTreeMap::new(), next_purge: 0, unpurged: 0 }
    }

    /// Looks a key up. `load` is the stamp that a miss gets. The response is final if there is an entry.
    pub(super) fn read(
        &mut self,
        now: Instant,
        segment: Segment,
        key: &[u8],
        tag: u64,
        load: Option<Stamp>,
    ) -> Found<'_> {
        let mut found = Found::default();
        let record = self.store.get(now, segment, key);
        if let Some(record) = record.filter(|record| !is_cleared(&self.cleared, key, record.version)) {
            found.is_final = true;
            found.version = record.version;
            if let Some(tagged) = record.value.and_then(Tagged::decode).filter(|tagged| tagged.tag == tag) {
                found.is_fresh = now.saturating_add(tagged.stale_for) < record.expires;
                found.value = (found.is_fresh || load.is_some()).then_some(tagged.value);
            }
        }

        found.miss = load.filter(|_| !found.is_fresh);
        if let Some(stamp) = found.miss {
            let greatest = self.misses.entry(segment).or_default();
            *greatest = stamp.max(*greatest);
        }
        found
    }

    /// Applies a put or a removal. It is superseded if an earlier write, a clear or a running load can overrule it.
    pub(super) fn write(&mut self, now: Instant, segment: Segment, entry: Entry<'_>) -> Put {
        let beats_loads = self.misses.get(&segment).is_none_or(|miss| *miss < entry.version);
        match self.accept(now, segment, entry) {
            Put::Stored if !beats_loads => Put::Superseded,
            put => put,
        }
    }

    /// Applies a fill. It is superseded if the key may have been written since the miss.
    pub(super) fn fill(&mut self, now: Instant, segment: Segment, entry: Entry<'_>) -> Put {
        let may_be_outdated = self.store.forgotten(segment) > Some(entry.version);
        if may_be_outdated && self.store.peek(now, segment, entry.key).is_none() {
            return Put::Superseded;
        }
        self.accept(now, segment, entry)
    }

    pub(super) fn merge(&mut self, now: Instant, segment: Segment, entry: Entry<'_>) -> Put {
        let Entry { key, version, expires_in, value } = entry;
        if self.is_cleared(key, version) {
            return Put::Superseded;
        }
        self.store.put(now, segment, Record { key, value, version, expires: now.saturating_add(expires_in) })
    }

    /// Merges an entry. A repeated write meets its own version, and counts as stored.
    fn accept(&mut self, now: Instant, segment: Segment, entry: Entry<'_>) -> Put {
        let put = self.merge(now, segment, entry);
        let is_repeated = put == Put::Superseded
            && self.store.peek(now, segment, entry.key).is_some_and(|held| held.version == entry.version)
            && !self.is_cleared(entry.key, entry.version);
        if is_repeated { Put::Stored } else { put }
    }

    pub(super) fn clear(&mut self, bucket: &str, stamp: Stamp) {
        if self.cleared.get(bucket) < Some(&stamp) {
            self.cleared.insert(bucket.into(), stamp);
            self.unpurged = SEGMENTS;
        }
    }

    pub(super) fn is_cleared(&self, key: &[u8], version: Stamp) -> bool {
        is_cleared(&self.cleared, key, version)
    }

    pub(super) fn is_purging(&self) -> bool {
        self.unpurged > 0
    }

    /// Frees some of the cleared entries.
    pub(super) fn purge(&mut self) {
        if self.is_purging() {
            for segment in Segment::all().skip(self.next_purge).take(PURGE_STEP) {
                self.store.retain(segment, |record| !is_cleared(&self.cleared, record.key, record.version));
            }
            self.next_purge = self.next_purge.saturating_add(PURGE_STEP) % SEGMENTS;
            self.unpurged = self.unpurged.saturating_sub(PURGE_STEP);
        }
    }

    /// Returns the segments that have entries.
    pub(super) fn segments(&self) -> impl Iterator<Item = Segment> {
        let is_used = self.store.stats().entries > 0;
        Segment::all().take_while(move |_| is_used).filter(|segment| !self.store.is_empty(*segment))
    }
}

fn is_cleared(cleared: &BTreeMap<String, Stamp>, key: &[u8], version: Stamp) -> bool {
    !cleared.is_empty() && cleared.get(bucket_of(key)).is_some_and(|stamp| version <= *stamp)
}
