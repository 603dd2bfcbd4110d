//! The numbers for descriptors that no host of the run has used yet.

use std::{collections::BTreeMap, ops::Range, os::fd::RawFd};

/// Maps the end of each range to its start.
pub(super) struct UnusedNumbers(BTreeMap<RawFd, RawFd>);

impl UnusedNumbers {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn add(&mut self, range: Range<RawFd>) {
        if !range.is_empty() {
            self.0.insert(range.end, range.start);
        }
    }

    /// Returns the lowest number that is at least `minimum`.
    pub(super) fn lowest(&self, minimum: RawFd) -> Option<RawFd> {
        self.first_range(minimum).map(|range| range.start.max(minimum))
    }

    pub(super) fn remove(&mut self, fd: RawFd) {
        if let Some(range) = self.first_range(fd).filter(|range| range.contains(&fd)) {
            self.0.remove(&range.end);
            self.add(range.start..fd);
            self.add(fd + 1..range.end);
        }
    }

    fn first_range(&self, minimum: RawFd) -> Option<Range<RawFd>> {
        let (&end, &start) = self.0.range(minimum.checked_add(1)?..).next()?;
        Some(start..end)
    }
}
