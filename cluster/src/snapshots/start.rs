//! Whether the store of a new instance is the one that its operator meant.

use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use core::mem;

use septa_core::log;

/// Maximum number of skipped names in the log.
const MAX_SKIPPED: usize = 5;

/// What a new instance has found when it has looked for its cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Search {
    /// Whether a ready member hears the instance, and so gives it the state.
    pub(crate) has_cluster: bool,
    /// Whether the instance waits for nothing but its store.
    pub(crate) has_ended: bool,
}

/// What the store had when the instance started.
#[derive(Default, Debug)]
pub(super) struct Start {
    /// Whether the operator says that the cluster has run before.
    pub(super) requires_snapshot: bool,
    /// Whether a snapshot has an entry.
    pub(super) has_state: bool,
    /// Whether a snapshot has the fingerprint of a key of this instance.
    pub(super) has_own_key: bool,
    /// The snapshots of other keys that wait for the end of the search.
    pub(super) undecided: BTreeSet<String>,
    /// Whether snapshots of other keys are merged, once that is decided.
    pub(super) takes_other_keys: Option<bool>,
    /// A snapshot of another key that was merged, while the store has it.
    pub(super) adopted: Option<String>,
    /// Some names in the store that are no snapshots.
    skipped: Vec<String>,
    is_reported: bool,
}

impl Start {
    /// `skipped` are the names in the store that are no snapshots.
    pub(super) fn handle_listing(&mut self, snapshots: &BTreeSet<String>, mut skipped: Vec<String>) {
        self.undecided.retain(|name| snapshots.contains(name));
        self.adopted.take_if(|name| !snapshots.contains(name));
        // Hidden ones are unfinished saves, or belong to the file system.
        skipped.retain(|name| !name.starts_with('.') && !name.starts_with("lost+found"));
        skipped.sort_unstable();
        skipped.truncate(MAX_SKIPPED);
        self.skipped = skipped;
    }

    /// Decides about the snapshots of other keys, and returns them to be read again. Returns none while it cannot.
    ///
    /// A cluster whose key was changed during a full stop finds only such snapshots, and nobody else has its state.
    pub(super) fn decide(&mut self, search: Search) -> Vec<String> {
        let may_take = !self.has_own_key && !self.requires_snapshot;
        if may_take && !search.has_ended {
            return Vec::new();
        }
        self.takes_other_keys = Some(may_take && !search.has_cluster);
        Vec::from_iter(mem::take(&mut self.undecided))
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
