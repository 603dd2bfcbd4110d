//! Tracks which entries of a table have changed since it was last stored.

use alloc::vec::Vec;

use crate::collections::OrdMap;

/// The keys of entries that have changed.
///
/// | state | next state | when |
/// |---|---|---|
/// | `Unknown` | `Known`, not stored | all entries are taken |
/// | `Known`, not stored | `Known` | they were stored |
/// | `Known` | `Unknown` | more than `limit` keys have changed |
#[derive(Clone, Debug)]
pub(crate) struct Changed<K> {
    /// Maximum number of keys. Stops peer churn from filling memory while nothing is being stored.
    limit: usize,
    state: State<K>,
}

#[derive(Clone, Debug)]
enum State<K> {
    /// Any entry may have changed.
    Unknown,
    /// The changed keys, each with the round in which it last changed. The set is complete only once an earlier round
    /// has been stored.
    Known { round: u64, keys: OrdMap<K, u64>, is_stored: bool },
}

impl<K: Ord + Copy> Changed<K> {
    /// Creates an empty set. Changes are recorded only after the first [`take`](Self::take).
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, state: State::Unknown }
    }

    /// Records changes from now on, since everything so far is stored.
    pub(crate) fn begin(&mut self) {
        self.state = State::Known { round: 0, keys: OrdMap::new(), is_stored: true };
    }

    pub(crate) fn note(&mut self, key: K) {
        if let State::Known { round, keys, .. } = &mut self.state {
            keys.insert(key, *round);
            if keys.len() > self.limit {
                self.state = State::Unknown;
            }
        }
    }

    /// Returns the changed keys, or `None` if any entry may have changed. They stay in the set until
    /// [`stored`](Self::stored).
    pub(crate) fn take(&mut self) -> Option<Vec<K>> {
        match &mut self.state {
            State::Unknown => {
                self.state = State::Known { round: 0, keys: OrdMap::new(), is_stored: false };
                None
            }
            State::Known { round, keys, is_stored } => {
                *round = round.saturating_add(1);
                is_stored.then(|| keys.keys().copied().collect())
            }
        }
    }

    /// Removes the keys that were last taken, as their entries are stored now.
    pub(crate) fn stored(&mut self) {
        if let State::Known { round, keys, is_stored } = &mut self.state {
            *is_stored = true;
            keys.retain(|_, noted| *noted >= *round);
        }
    }
}
