//! A bounded map that forgets its older half.

use alloc::collections::BTreeMap;
use core::mem;

/// Keeps the entries that were written last, in two generations.
pub(crate) struct Recent<K, V> {
    young: BTreeMap<K, V>,
    old: BTreeMap<K, V>,
    max: usize,
}

impl<K: Ord, V: Default> Recent<K, V> {
    /// `max` must be at least 2.
    pub(crate) fn new(max: usize) -> Self {
        Self { young: BTreeMap::new(), old: BTreeMap::new(), max }
    }

    pub(crate) fn len(&self) -> usize {
        self.young.len().saturating_add(self.old.len())
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    /// Creates or renews an entry.
    pub(crate) fn touch(&mut self, key: K) -> &mut V {
        let old = self.old.remove(&key);
        if self.young.len() >= self.max / 2 && !self.young.contains_key(&key) {
            self.age();
        }
        self.young.entry(key).or_insert(old.unwrap_or_default())
    }

    /// Forgets the old generation.
    pub(crate) fn age(&mut self) {
        self.old = mem::take(&mut self.young);
    }
}
