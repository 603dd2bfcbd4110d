//! A map in a sorted array.

use alloc::{
    boxed::Box,
    vec::{self, Vec},
};
use core::{
    borrow::Borrow,
    fmt, iter, mem,
    ops::{Bound, Range, RangeBounds},
    slice,
};

use super::entry::{Entry, OccupiedEntry, Pair, VacantEntry};

pub(crate) type Iter<'m, K, V> = iter::Map<slice::Iter<'m, Pair<K, V>>, fn(&Pair<K, V>) -> (&K, &V)>;
pub(crate) type IterMut<'m, K, V> = iter::Map<slice::IterMut<'m, Pair<K, V>>, fn(&mut Pair<K, V>) -> (&K, &mut V)>;
pub(crate) type Keys<'m, K, V> = iter::Map<slice::Iter<'m, Pair<K, V>>, fn(&Pair<K, V>) -> &K>;
pub(crate) type Values<'m, K, V> = iter::Map<slice::Iter<'m, Pair<K, V>>, fn(&Pair<K, V>) -> &V>;
pub(crate) type ValuesMut<'m, K, V> = iter::Map<slice::IterMut<'m, Pair<K, V>>, fn(&mut Pair<K, V>) -> &mut V>;

/// Stands in for `BTreeMap`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct OrdMap<K, V>(Vec<Pair<K, V>>);

impl<K, V> OrdMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new();
    }

    pub(crate) fn iter(&self) -> Iter<'_, K, V> {
        iter_of(&self.0)
    }

    pub(crate) fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        iter_mut_of(&mut self.0)
    }

    pub(crate) fn keys(&self) -> Keys<'_, K, V> {
        self.0.iter().map(|pair| &pair.0)
    }

    pub(crate) fn values(&self) -> Values<'_, K, V> {
        self.0.iter().map(|pair| &pair.1)
    }

    pub(crate) fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        self.0.iter_mut().map(|pair| &mut pair.1)
    }

    pub(crate) fn into_values(self) -> impl DoubleEndedIterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub(crate) fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub(crate) fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        (!self.is_empty()).then_some(OccupiedEntry { pairs: &mut self.0, index: 0 })
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        Some(self.first_entry()?.remove_entry())
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|pair| keep(&pair.0, &mut pair.1));
    }
}

impl<K: Ord, V> OrdMap<K, V> {
    /// Returns the index of `key`, or the one at which it belongs.
    #[inline(never)]
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.0.binary_search_by(|pair| pair.0.borrow().cmp(key))
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.search(key).is_ok()
    }

    pub(crate) fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let pair = self.0.get(self.search(key).ok()?)?;
        Some((&pair.0, &pair.1))
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value(key)?.1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let index = self.search(key).ok()?;
        Some(&mut self.0.get_mut(index)?.1)
    }

    pub(crate) fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.search(&key) {
            Ok(index) => Entry::Occupied(OccupiedEntry { pairs: &mut self.0, index }),
            Err(index) => Entry::Vacant(VacantEntry { pairs: &mut self.0, index, key }),
        }
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(index) => Some(mem::replace(&mut self.0.get_mut(index)?.1, value)),
            Err(index) => {
                self.0.insert(index, Box::new((key, value)));
                None
            }
        }
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let index = self.search(key).ok()?;
        Some(self.0.remove(index).1)
    }

    pub(crate) fn range(&self, keys: impl RangeBounds<K>) -> Iter<'_, K, V> {
        iter_of(self.0.get(self.indices(&keys)).unwrap_or_default())
    }

    pub(crate) fn range_mut(&mut self, keys: impl RangeBounds<K>) -> IterMut<'_, K, V> {
        let indices = self.indices(&keys);
        iter_mut_of(self.0.get_mut(indices).unwrap_or_default())
    }

    fn indices(&self, keys: &impl RangeBounds<K>) -> Range<usize> {
        let before = |key: &K| self.search(key).unwrap_or_else(|index| index);
        let after = |key: &K| self.search(key).map_or_else(|index| index, |index| index.saturating_add(1));
        let start = match keys.start_bound() {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => 0,
        };
        let end = match keys.end_bound() {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => self.len(),
        };
        start..end
    }
}

fn iter_of<K, V>(pairs: &[Pair<K, V>]) -> Iter<'_, K, V> {
    pairs.iter().map(|pair| (&pair.0, &pair.1))
}

fn iter_mut_of<K, V>(pairs: &mut [Pair<K, V>]) -> IterMut<'_, K, V> {
    pairs.iter_mut().map(|pair| (&pair.0, &mut pair.1))
}

impl<K, V> Default for OrdMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for OrdMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Ord, V> Extend<(K, V)> for OrdMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, pairs: I) {
        for (key, value) in pairs {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for OrdMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut map = Self::new();
        map.extend(pairs);
        map
    }
}

impl<K, V> IntoIterator for OrdMap<K, V> {
    type Item = (K, V);
    type IntoIter = iter::Map<vec::IntoIter<Pair<K, V>>, fn(Pair<K, V>) -> (K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter().map(|pair| *pair)
    }
}

impl<'m, K, V> IntoIterator for &'m OrdMap<K, V> {
    type Item = (&'m K, &'m V);
    type IntoIter = Iter<'m, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'m, K, V> IntoIterator for &'m mut OrdMap<K, V> {
    type Item = (&'m K, &'m mut V);
    type IntoIter = IterMut<'m, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}
