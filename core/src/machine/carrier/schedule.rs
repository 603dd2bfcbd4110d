//! Turns and deadlines, at most one for each key.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::Instant;

/// A first-in, first-out queue without duplicates.
pub(super) struct UniqueQueue<K> {
    order: VecDeque<K>,
    queued: BTreeSet<K>,
}

impl<K> Default for UniqueQueue<K> {
    fn default() -> Self {
        Self { order: VecDeque::new(), queued: BTreeSet::new() }
    }
}

impl<K: Copy + Ord> UniqueQueue<K> {
    pub(super) fn push(&mut self, key: K) {
        if self.queued.insert(key) {
            self.order.push_back(key);
        }
    }

    pub(super) fn pop(&mut self) -> Option<K> {
        self.order.pop_front().inspect(|key| _ = self.queued.remove(key))
    }

    pub(super) fn remove(&mut self, key: K) {
        if self.queued.remove(&key) {
            self.order.retain(|queued| *queued != key);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.order.len()
    }
}

/// Deadlines by key.
pub(super) struct Deadlines<K> {
    by_key: BTreeMap<K, Instant>,
    by_time: BTreeSet<(Instant, K)>,
}

impl<K> Default for Deadlines<K> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Copy + Ord> Deadlines<K> {
    pub(super) fn set(&mut self, key: K, deadline: Instant) {
        self.stop(key);
        self.by_key.insert(key, deadline);
        self.by_time.insert((deadline, key));
    }

    pub(super) fn stop(&mut self, key: K) {
        if let Some(deadline) = self.by_key.remove(&key) {
            self.by_time.remove(&(deadline, key));
        }
    }

    pub(super) fn is_set(&self, key: K) -> bool {
        self.by_key.contains_key(&key)
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<K> {
        let (_, key) = self.by_time.first().copied().filter(|(deadline, _)| *deadline <= now)?;
        self.stop(key);
        Some(key)
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }
}
