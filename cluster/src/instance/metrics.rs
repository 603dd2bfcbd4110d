//! The statistics of an instance as metrics.

use septa_core::metrics::{Metrics, Value};

use super::{Instance, Stats};

impl Instance {
    pub(super) fn add_metrics(&self, metrics: &mut Metrics) {
        let Stats { members, state, cache } = self.stats();
        let mut add = |name, help, value: Value| metrics.add(name, help, &[], value);
        add("septa_cluster_ready", "1 if this instance holds its data and is not leaving.", self.is_ready().into());
        add("septa_members", "Members, including this instance.", members.members.into());
        add("septa_members_linked", "Other members to which this instance has a link.", members.linked.into());
        add("septa_members_joined_total", "Members that joined or returned.", members.joined.into());
        add("septa_members_left_total", "Members that left gracefully.", members.left.into());
        add("septa_members_lost_total", "Members that crashed, were paused or were cut off.", members.lost.into());
        add("septa_state_keys", "Keys of the state that have a value.", state.keys.into());
        add("septa_state_tombstones", "Deleted keys of the state.", state.tombstones.into());
        add("septa_state_cleared", "Caches that have been cleared at least once.", state.cleared.into());
        add("septa_state_bytes", "Total length of the state's keys and values.", state.bytes.into());
        add("septa_cache_hits_total", "Reads through this instance that found a value.", cache.hits.into());
        add("septa_cache_misses_total", "Reads through this instance that found no value.", cache.misses.into());
        add("septa_cache_evictions_total", "Entries dropped before their expiry to make room.", cache.evictions.into());
        add(
            "septa_cache_entries",
            "Entries on this instance, including removed and expired ones.",
            cache.entries.into(),
        );
        add("septa_cache_settled", "1 if this instance has no hand-off in progress.", cache.is_settled.into());
        add("septa_cache_bytes", "Memory that the cache uses on this instance.", cache.bytes.into());
        add(
            "septa_members_neighbours",
            "Linked members that answer and share news.",
            self.members.responsive().count().into(),
        );
        add("septa_cache_owners", "Owners that each key should have.", self.view().owners().into());
        self.topics.collect_metrics(metrics);
        if let Some(saver) = &self.saver {
            saver.collect_metrics(metrics);
        }
        self.cache.collect_metrics(metrics);
    }
}
