//! Counts the situations that a run reaches.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// Counts how often a run meets the situations that its scenario is meant to test.
///
/// Clones share their counts. The counts are not part of the trace hash.
#[derive(Clone, Default, Debug)]
pub struct Coverage(Arc<Mutex<BTreeMap<&'static str, u64>>>);

impl Coverage {
    /// Creates a count of zero for each expected situation.
    pub(crate) fn declare(&self, situations: &[&'static str]) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for situation in situations {
            counts.entry(situation).or_default();
        }
    }

    /// Counts one occurrence of a situation.
    pub fn note(&self, situation: &'static str) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(situation).or_default() += 1;
    }

    /// Returns the current counts, including those of expected situations that have not occurred.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
