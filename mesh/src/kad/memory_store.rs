//! The built-in store of values.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{mem, ops::Bound};

use septa_core::{Instant, PeerId, log};

use super::{Key, Record, Values};

/// Bytes that a record counts for its entries in the tables. Stops a flood of empty values.
const OVERHEAD: usize = 1024;
/// A sender keeps one of so many parts of a full store. Stops a flood from displacing small senders.
const SHARES: usize = 100;

#[derive(Default, Debug)]
pub(super) struct MemoryStore {
    /// Each with the sender that it counts against.
    records: BTreeMap<Key, (Record, PeerId)>,
    by_expiry: BTreeSet<(Instant, Key)>,
    senders: BTreeMap<PeerId, Sender>,
    by_usage: BTreeSet<(usize, PeerId)>,
    pub(super) bytes: usize,
    /// Number of values that a limit has refused or displaced.
    pub(super) dropped: u64,
    /// The log has told of a dropped value, and no value has expired and left a fifth of the store free since.
    is_logged: bool,
}

#[derive(Default, Debug)]
struct Sender {
    bytes: usize,
    keys: BTreeSet<Key>,
}

fn cost(record: &Record) -> usize {
    record.value.len().saturating_add(record.key.as_bytes().len()).saturating_add(OVERHEAD)
}

impl MemoryStore {
    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Record> {
        self.records.get(key).map(|(record, _)| record)
    }

    /// The lowest key from `start` on.
    pub(super) fn first_key(&self, start: Bound<&Key>) -> Option<&Key> {
        self.records.range::<Key, _>((start, Bound::Unbounded)).next().map(|(key, _)| key)
    }

    /// Stores or replaces a record. False if a limit forbids it; the old record then stays.
    pub(super) fn put(&mut self, limits: &Values, sender: PeerId, record: Record) -> bool {
        let old = self.remove(&record.key);
        let sender = match &old {
            // Otherwise a peer could send the value of another again, and then have it displaced as its own.
            Some((old, first_sender)) if old.value == record.value => *first_sender,
            _ => sender,
        };

        let Some(displaced) = self.find_room(limits, sender, cost(&record)) else {
            if let Some((old, sender)) = old {
                self.insert(sender, old);
            }
            self.report_drop(limits);
            return false;
        };
        for key in displaced {
            self.remove(&key);
            self.report_drop(limits);
        }
        self.insert(sender, record);
        true
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.by_expiry.first().map(|(at, _)| *at)
    }

    pub(super) fn expire(&mut self, now: Instant, limits: &Values) {
        while let Some((_, key)) = self.by_expiry.first().filter(|(at, _)| *at <= now).cloned() {
            self.remove(&key);
            self.is_logged &= limits.max_bytes.saturating_sub(self.bytes) < limits.max_bytes / 5;
        }
    }

    /// Returns the keys that have to go so that `sender` can add `bytes`. `None` if that would not be fairer.
    fn find_room(&self, limits: &Values, sender: PeerId, bytes: usize) -> Option<Vec<Key>> {
        let wanted = self.senders.get(&sender).map_or(0, |sender| sender.bytes).saturating_add(bytes);
        if wanted > limits.max_bytes_per_peer {
            return None;
        }
        let lacking = self.bytes.saturating_add(bytes).saturating_sub(limits.max_bytes);
        if lacking == 0 {
            return Some(Vec::new());
        }

        let largest = self.senders.get(&self.by_usage.last()?.1)?;
        let spare = largest.bytes.saturating_sub(wanted.max(limits.max_bytes / SHARES));
        let mut displaced = Vec::new();
        let mut freed = 0_usize;
        for key in &largest.keys {
            displaced.push(key.clone());
            freed = freed.saturating_add(cost(self.get(key)?));
            if freed >= lacking {
                break;
            }
        }
        (lacking..=spare).contains(&freed).then_some(displaced)
    }

    fn report_drop(&mut self, limits: &Values) {
        self.dropped = self.dropped.saturating_add(1);
        if !mem::replace(&mut self.is_logged, true) {
            log!(
                WARN,
                "the DHT has no room and drops values; raise `Values::max_bytes` or `max_bytes_per_peer`",
                used = self.bytes,
                limit = limits.max_bytes,
            );
        }
    }

    fn insert(&mut self, peer: PeerId, record: Record) {
        let sender = self.senders.entry(peer).or_default();
        self.by_usage.remove(&(sender.bytes, peer));
        sender.bytes = sender.bytes.saturating_add(cost(&record));
        sender.keys.insert(record.key.clone());
        self.by_usage.insert((sender.bytes, peer));

        self.bytes = self.bytes.saturating_add(cost(&record));
        self.by_expiry.insert((record.expires, record.key.clone()));
        self.records.insert(record.key.clone(), (record, peer));
    }

    fn remove(&mut self, key: &Key) -> Option<(Record, PeerId)> {
        let (record, peer) = self.records.remove(key)?;
        self.by_expiry.remove(&(record.expires, key.clone()));
        self.bytes = self.bytes.saturating_sub(cost(&record));

        let sender = self.senders.get_mut(&peer)?;
        self.by_usage.remove(&(sender.bytes, peer));
        sender.bytes = sender.bytes.saturating_sub(cost(&record));
        sender.keys.remove(key);
        if sender.keys.is_empty() {
            self.senders.remove(&peer);
        } else {
            self.by_usage.insert((sender.bytes, peer));
        }
        Some((record, peer))
    }
}
