//! Which snapshots an instance merges, and when a new one has all of them.

use alloc::{format, string::String};
use core::mem;

use septa_core::{Instant, log};

use super::{Local, Round, Saver};
use crate::snapshots::{
    format::OTHER_KEY,
    inventory::Standing,
    keys::Shared,
    store::{Content, Operation},
};

/// Maximum number of listings in the first round. Stops a store that lists what it does not have from causing a loop.
const MAX_LISTINGS: usize = 16;

impl Saver {
    pub(super) fn merge(&mut self, now: Instant, round: &Round, name: String, content: Content, local: &mut Local<'_>) {
        let shared = local.keys.compare(&content.entries);
        let standing = match shared {
            Shared::None => Standing::Foreign,
            // In every round, each save of an older member would be repeated.
            Shared::One | Shared::Unknown if round.is_check => Standing::Outdated,
            _ => Standing::Valid,
        };

        if standing == Standing::Foreign && !local.state.includes(&content.versions) {
            return self.inventory.add_unusable(name, OTHER_KEY);
        }
        if shared == Shared::Unknown
            && self.is_loaded
            && !local.state.includes(&content.versions)
            && !mem::replace(&mut self.has_told_of_unmarked, true)
        {
            log!(
                WARN,
                "merging writes from the snapshot of an older version, which does not show its key; check that no \
                 other cluster uses this store",
                snapshot = name
            );
        }
        self.start.has_state |= !content.entries.is_empty();
        local.state.import(now, local.clock, &content.entries);
        self.inventory.add(name, content, standing);
    }

    /// Goes on with a round of a new instance that has read all of a listing.
    pub(super) fn finish_loading(&mut self, now: Instant, round: Round, local: &Local<'_>) {
        let has_cluster = local.has_cluster;
        if self.inventory.first_unusable().is_some() {
            return self.fail(now, None);
        }
        // One listing can miss both a snapshot and its replacement. Busy members can keep any two from being equal.
        if !round.is_stable && !has_cluster {
            return self.list_again(now, round);
        }
        if let Some(name) = self.inventory.orphan(local.state.digest()).filter(|_| !has_cluster) {
            let cause = format!(
                "{name:?} has only the latest changes, and the snapshot before them is missing; restore that, or \
                 rename this one to rest.snapshot to go on without it"
            );
            return self.fail(now, Some(cause));
        }

        if let Some(cause) = self.start.missing_state() {
            return self.fail(now, Some(cause));
        }

        let snapshots = self.inventory.merged_count();
        // An empty store counts as loaded only once it has shown that it keeps a snapshot.
        if snapshots > 0 {
            self.is_loaded = true;
        }
        if self.start.has_state {
            log!(INFO, "snapshots loaded", snapshots = snapshots, keys = local.state.stats().keys);
        }
        self.save(now, round, local);
    }

    pub(super) fn list_again(&mut self, now: Instant, round: Round) {
        if round.listings < MAX_LISTINGS {
            return self.begin_call(now, round, Operation::List);
        }
        let is_unread = |name: &&String| self.inventory.standing(name).is_none();
        let cause = match round.listing.iter().flatten().find(is_unread) {
            Some(name) => format!("{name:?} is listed but not found; remove it if it is a dead link"),
            None => "other instances keep replacing them".into(),
        };
        self.fail(now, Some(cause));
    }
}
