//! Turns and deadlines, at most one for each key.

use alloc::collections::VecDeque;

use crate::{
    Instant,
    collections::{OrdMap, OrdSet},
};

/// A first-in, first-out queue without duplicates.
pub(crate) struct UniqueQueue<K> {
    order: VecDeque<K>,
    queued: OrdSet<K>,
}

impl<K> Default for UniqueQueue<K> {
    fn default() -> Self {
        Self { order: VecDeque::new(), queued: OrdSet::new() }
    }
}

impl<K: Copy + Ord> UniqueQueue<K> {
    pub(crate) fn push(&mut self, key: K) {
        if self.queued.insert(key) {
            self.order.push_back(key);
        }
    }

    pub(crate) fn pop(&mut self) -> Option<K> {
        let key = self.order.pop_front()?;
        self.queued.remove(&key);
        Some(key)
    }

    pub(crate) fn remove(&mut self, key: K) {
        if self.queued.remove(&key) {
            self.order.retain(|queued| *queued != key);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }
}

/// Deadlines by key.
pub(crate) struct Deadlines<K> {
    by_key: OrdMap<K, Instant>,
    by_time: OrdSet<(Instant, K)>,
}

impl<K> Default for Deadlines<K> {
    fn default() -> Self {
        Self { by_key: OrdMap::new(), by_time: OrdSet::new() }
    }
}

impl<K: Copy + Ord> Deadlines<K> {
    pub(crate) fn set(&mut self, key: K, deadline: Instant) {
        self.stop(key);
        self.by_key.insert(key, deadline);
        self.by_time.insert((deadline, key));
    }

    pub(crate) fn update(&mut self, key: K, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => self.set(key, deadline),
            None => self.stop(key),
        }
    }

    pub(crate) fn stop(&mut self, key: K) {
        if let Some(deadline) = self.by_key.remove(&key) {
            self.by_time.remove(&(deadline, key));
        }
    }

    pub(crate) fn get(&self, key: K) -> Option<Instant> {
        self.by_key.get(&key).copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    pub(crate) fn is_set(&self, key: K) -> bool {
        self.by_key.contains_key(&key)
    }

    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<K> {
        let (_, key) = self.by_time.first().copied().filter(|(deadline, _)| *deadline <= now)?;
        self.stop(key);
        Some(key)
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }
}
