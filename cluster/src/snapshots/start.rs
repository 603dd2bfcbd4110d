//! Whether the store of a new instance is the one that its operator meant.

use alloc::{format, string::String, vec::Vec};
use core::mem;

use septa_core::log;

/// Maximum number of skipped names in the log.
const MAX_SKIPPED: usize = 5;

/// What the store had when the instance started.
#[derive(Default, Debug)]
pub(super) struct Start {
    /// Whether the operator says that the cluster has run before.
    pub(super) requires_snapshot: bool,
    /// Whether a snapshot has an entry.
    pub(super) has_state: bool,
    /// Some names in the store that are no snapshots.
    skipped: Vec<String>,
    is_reported: bool,
}

impl Start {
    /// `skipped` are the names in the store that are no snapshots.
    pub(super) fn handle_listing(&mut self, mut skipped: Vec<String>) {
        // Hidden ones are unfinished saves, or belong to the file system.
        skipped.retain(|name| !name.starts_with('.') && !name.starts_with("lost+found"));
        skipped.sort_unstable();
        skipped.truncate(MAX_SKIPPED);
        self.skipped = skipped;
    }

    /// Returns why an instance that must find state in its store does not start.
    pub(super) fn missing_state(&self) -> Option<String> {
        if !self.requires_snapshot || self.has_state {
            return None;
        }
        let skipped = if self.skipped.is_empty() { String::new() } else { format!(", only {:?}", self.skipped) };
        Some(format!(
            "the store has no state{skipped}; check its location and that its volume is mounted, or for a new store \
             leave out `require_snapshot`"
        ))
    }

    /// Tells the operator of an instance that has become ready what its store has lacked.
    pub(super) fn report(&mut self, has_state: bool, has_cluster: bool) {
        if mem::replace(&mut self.is_reported, true) {
            return;
        }
        if !has_state && !has_cluster {
            log!(
                WARN,
                "the cluster starts without state, because its store has none; unless this is its first start, check \
                 the store's location and that its volume is mounted"
            );
        } else if has_state && !self.has_state {
            log!(
                WARN,
                "the cluster has state, but this member's store had none; unless that store is new, check its location \
                 and that its volume is mounted"
            );
        }

        let skipped = format!("{:?}", self.skipped);
        let may_be_backup = |name: &String| !has_state || name.ends_with('/') || name.contains("snapshot");
        if self.skipped.iter().any(may_be_backup) {
            log!(
                WARN,
                "these were not loaded; a backup must be directly in the store, with a name that ends in .snapshot",
                skipped = skipped
            );
        }
    }
}
