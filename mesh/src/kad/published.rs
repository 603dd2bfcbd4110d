//! The values that this node republishes.
//!
//! Republishing must not undo the later put of another peer. So its lookup reads the servers' copies first.

use alloc::{collections::BTreeMap, vec::Vec};
use core::{cmp::Ordering, time::Duration};

use bytes::Bytes;
use septa_core::{Instant, PeerId};

use super::{Key, Record, Values, own_keys::OwnKeys};

/// Minimum time between two early rounds of a value. Stops a server that denies having it from causing many lookups.
const EARLY_INTERVAL: Duration = Duration::from_secs(600);

/// Bounded by [`max_own_keys`](super::Config::max_own_keys).
#[derive(Default, Debug)]
pub(super) struct Published {
    entries: BTreeMap<Key, Entry>,
    pub(super) schedule: OwnKeys,
}

#[derive(Debug)]
struct Entry {
    /// Has the expiry of the application's put, because republishing does not make a value newer.
    record: Record,
    /// The servers that have stored it last. Another value on one of them is a later one, whatever the clocks show.
    servers: Vec<PeerId>,
    seen: Seen,
    /// The time of the latest round that the loss of a copy has brought forward.
    early_round: Option<Instant>,
}

/// The copies that the current lookup has met.
#[derive(Default, Debug)]
struct Seen {
    kept: usize,
    overwritten: usize,
    has_better: bool,
}

impl Published {
    /// Keeps a value that `servers` have just stored.
    pub(super) fn insert(&mut self, now: Instant, values: &Values, record: &Record, servers: Vec<PeerId>) {
        self.schedule.set(&record.key, None);
        self.reschedule(now, values, &record.key, servers.len());
        self.entries.insert(
            record.key.clone(),
            Entry { record: record.clone(), servers, seen: Seen::default(), early_round: None },
        );
    }

    /// Notes that `servers` have stored a republished value.
    pub(super) fn renew(&mut self, now: Instant, values: &Values, key: &Key, servers: Vec<PeerId>) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let stored = servers.len();
        entry.servers = servers;
        self.schedule.set(key, None);
        self.reschedule(now, values, key, stored);
    }

    /// Sets the next round. It comes soon if fewer than three quarters of the copies are `stored`.
    pub(super) fn reschedule(&mut self, now: Instant, values: &Values, key: &Key, stored: usize) {
        if let Some(interval) = values.republish_interval() {
            let is_settled = stored.saturating_mul(4) >= values.copies.saturating_mul(3);
            self.schedule.reschedule(now, key, is_settled, interval);
        }
    }

    /// Returns the value of `key`, if `server` has stored it in the latest round.
    pub(super) fn stored_on(&self, server: PeerId, key: &Key) -> Option<&Record> {
        self.entries.get(key).filter(|entry| entry.servers.contains(&server)).map(|entry| &entry.record)
    }

    /// Brings the next round forward if `server`, which lacks the value of `key`, had stored it.
    pub(super) fn handle_lost(&mut self, now: Instant, server: PeerId, key: &Key) {
        let Some(entry) = self.entries.get_mut(key).filter(|entry| entry.servers.contains(&server)) else { return };
        let due = entry.early_round.map_or(now, |last| last.saturating_add(EARLY_INTERVAL).max(now));
        if Some(due) < self.schedule.due(key) {
            entry.early_round = Some(due);
            self.schedule.set(key, Some(due));
        }
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.entries.remove(key);
        self.schedule.remove(key);
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<(Key, Bytes)> {
        let key = self.schedule.pop_due(now)?;
        let entry = self.entries.get_mut(&key)?;
        entry.seen = Seen::default();
        Some((key, entry.record.value.clone()))
    }

    pub(super) fn handle_copy(&mut self, values: &Values, server: PeerId, copy: &Record) {
        let Some(Entry { record, servers, seen, .. }) = self.entries.get_mut(&copy.key) else { return };
        if copy.value == record.value {
            seen.kept = seen.kept.saturating_add(1);
        } else if values.check_value(&copy.key, &copy.value).is_ok() {
            let is_later = servers.contains(&server) || copy.is_later_than(record);
            match values.compare(&copy.key, &copy.value, &record.value) {
                Ordering::Greater => seen.has_better = true,
                Ordering::Equal if is_later => seen.overwritten = seen.overwritten.saturating_add(1),
                Ordering::Equal | Ordering::Less => {}
            }
        }
    }

    pub(super) fn is_replaced(&self, key: &Key) -> bool {
        self.entries.get(key).is_some_and(|Entry { seen, .. }| seen.has_better || seen.overwritten >= seen.kept.max(1))
    }
}
