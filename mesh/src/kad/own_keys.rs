//! The keys that this node provides or republishes, and when each is announced next.

use alloc::collections::{BTreeMap, BTreeSet};
use core::{ops::Bound, time::Duration};

use septa_core::Instant;

use super::{Key, NotStored, announcement::Announcement};

/// Less than half the lifetime of a record, so that one renewal can fail.
const RENEWAL: Duration = Duration::from_secs(22 * 3600);
const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(3600);

#[derive(Default, Debug)]
pub(super) struct OwnKeys {
    keys: BTreeMap<Key, Schedule>,
    by_time: BTreeSet<(Instant, Key)>,
}

#[derive(Debug)]
struct Schedule {
    /// `None` during an announcement, unless a further one has become necessary.
    due: Option<Instant>,
    retry: Duration,
    /// Of the latest announcement.
    failure: Option<NotStored>,
}

impl OwnKeys {
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        self.keys.contains_key(key)
    }

    /// The lowest key from `start` on.
    pub(super) fn first_key(&self, start: Bound<&Key>) -> Option<&Key> {
        self.keys.range::<Key, _>((start, Bound::Unbounded)).next().map(|(key, _)| key)
    }

    /// The time of the next announcement. `None` during one.
    pub(super) fn due(&self, key: &Key) -> Option<Instant> {
        self.keys.get(key)?.due
    }

    pub(super) fn failure(&self, key: &Key) -> Option<NotStored> {
        self.keys.get(key)?.failure
    }

    /// Adds the key if it is new, and sets its next announcement.
    pub(super) fn set(&mut self, key: &Key, due: Option<Instant>) {
        let schedule =
            self.keys.entry(key.clone()).or_insert(Schedule { due: None, retry: FIRST_RETRY, failure: None });
        if let Some(old) = core::mem::replace(&mut schedule.due, due) {
            self.by_time.remove(&(old, key.clone()));
        }
        self.by_time.extend(due.map(|due| (due, key.clone())));
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.set(key, None);
        self.keys.remove(key);
    }

    pub(super) fn make_all_due(&mut self, now: Instant) {
        for schedule in self.keys.values_mut() {
            schedule.due = Some(now);
            schedule.retry = FIRST_RETRY;
        }
        self.by_time = self.keys.keys().map(|key| (now, key.clone())).collect();
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.by_time.first().map(|(due, _)| *due)
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Key> {
        let (_, key) = self.by_time.first().filter(|(due, _)| *due <= now)?.clone();
        self.set(&key, None);
        Some(key)
    }

    pub(super) fn handle_announced(&mut self, now: Instant, key: &Key, announcement: Option<&Announcement>) {
        let Some(schedule) = self.keys.get_mut(key) else { return };
        schedule.failure = announcement.and_then(Announcement::failure);
        self.reschedule(now, key, announcement.is_some_and(Announcement::is_settled), RENEWAL);
    }

    /// Schedules the next announcement. Without a quorum it comes soon, because the network may still be growing.
    pub(super) fn reschedule(&mut self, now: Instant, key: &Key, has_quorum: bool, interval: Duration) {
        let Some(Schedule { due: None, retry, .. }) = self.keys.get_mut(key) else { return };
        let pause = if has_quorum { interval } else { interval.min(*retry) };
        *retry = if has_quorum { FIRST_RETRY } else { pause.saturating_mul(2).min(LAST_RETRY) };
        self.set(key, Some(now.saturating_add(pause)));
    }
}
