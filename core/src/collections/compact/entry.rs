//! A place in the array of a map.

use alloc::{boxed::Box, vec::Vec};

/// Boxed, so that an insertion or a removal moves only pointers, and growing needs no large block of the heap.
pub(super) type Pair<K, V> = Box<(K, V)>;

/// Stands in for `btree_map::Entry`.
pub(crate) enum Entry<'m, K, V> {
    Occupied(OccupiedEntry<'m, K, V>),
    Vacant(VacantEntry<'m, K, V>),
}

pub(crate) struct OccupiedEntry<'m, K, V> {
    pub(super) pairs: &'m mut Vec<Pair<K, V>>,
    /// Less than the length of `pairs`.
    pub(super) index: usize,
}

pub(crate) struct VacantEntry<'m, K, V> {
    pub(super) pairs: &'m mut Vec<Pair<K, V>>,
    /// At most the length of `pairs`.
    pub(super) index: usize,
    pub(super) key: K,
}

impl<'m, K, V> Entry<'m, K, V> {
    pub(crate) fn or_insert_with(self, value: impl FnOnce() -> V) -> &'m mut V {
        match self {
            Self::Occupied(entry) => entry.into_mut(),
            Self::Vacant(entry) => entry.insert(value()),
        }
    }

    pub(crate) fn or_insert(self, value: V) -> &'m mut V {
        self.or_insert_with(|| value)
    }

    pub(crate) fn or_default(self) -> &'m mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub(crate) fn and_modify(mut self, modify: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(OccupiedEntry { pairs, index }) = &mut self
            && let Some(pair) = pairs.get_mut(*index)
        {
            modify(&mut pair.1);
        }
        self
    }
}

#[expect(clippy::indexing_slicing, reason = "the index was in bounds, and the array has been borrowed since")]
impl<'m, K, V> OccupiedEntry<'m, K, V> {
    pub(crate) fn into_mut(self) -> &'m mut V {
        &mut self.pairs[self.index].1
    }

    pub(crate) fn remove_entry(self) -> (K, V) {
        *self.pairs.remove(self.index)
    }

    pub(crate) fn remove(self) -> V {
        self.remove_entry().1
    }
}

impl<'m, K, V> VacantEntry<'m, K, V> {
    pub(crate) fn insert(self, value: V) -> &'m mut V {
        let Self { pairs, index, key } = self;
        pairs.insert(index, Box::new((key, value)));
        OccupiedEntry { pairs, index }.into_mut()
    }
}
