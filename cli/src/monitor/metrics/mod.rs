//! The statistics and health of a node and its cluster, as Prometheus metrics.

mod encoder;
#[cfg(test)]
mod tests;

use std::fmt;

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, text},
    registry::Registry,
};
use septa_core::node::{Counters, NodeStats};
use septa_tokio::{Cluster, Node, cluster, node::Health};

use self::encoder::Encoder;
use crate::settings::advice;

pub(super) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Everything that is reported about a node. It is taken anew for each request.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Snapshot {
    node: NodeStats,
    cluster: Option<cluster::Stats>,
    pub(super) health: Health,
    pub(super) is_ready: bool,
    pub(super) problems: Vec<String>,
}

impl Snapshot {
    pub(super) fn take(node: &Node, cluster: Option<&Cluster>) -> Self {
        let health = node.health();
        Self {
            node: node.stats(),
            cluster: cluster.map(Cluster::stats),
            is_ready: health.is_running && cluster.is_none_or(Cluster::is_ready),
            problems: cluster.into_iter().flat_map(Cluster::problems).map(advice).collect(),
            health,
        }
    }

    /// Returns the metrics in the text format of OpenMetrics.
    pub(super) fn encode(&self) -> Result<String, fmt::Error> {
        let (mut registry, mut page) = (Registry::with_prefix("septa"), String::new());
        registry.register_collector(Box::new(self.clone()));
        text::encode(&mut page, &registry)?;
        Ok(page)
    }
}

impl Collector for Snapshot {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let out = &mut Encoder(encoder);
        out.flag("ready", "1 if /ready succeeds.", self.is_ready)?;
        encode_health(out, &self.health)?;
        encode_sizes(out, &self.node)?;
        encode_counters(out, &self.node.counters)?;
        let Some(stats) = &self.cluster else { return Ok(()) };
        out.gauge("cluster_problems", "Problems of the cluster, which /health lists.", self.problems.len())?;
        encode_cluster(out, stats)
    }
}

fn encode_health(out: &mut Encoder<'_>, health: &Health) -> fmt::Result {
    out.flag("healthy", "1 if /health succeeds.", health.is_healthy)?;
    out.flag("running", "1 until the node shuts down.", health.is_running)?;
    let listeners = health.listeners.iter().map(|it| (&*it.addr, usize::from(it.is_listening && it.error.is_none())));
    out.gauges("listener_up", "1 if the listener accepts connections.", "address", listeners)?;
    let (lag, storing) = (health.event_loop_lag, health.storing_for.unwrap_or_default());
    out.gauge("event_loop_lag_seconds", "Longest delay of the node's task in the last 30 to 60 s.", lag.as_secs_f64())?;
    out.flag("storage_failing", "1 if the last store of the address book failed.", health.storage_error.is_some())?;
    out.flag("storage_damaged", "1 if some of the address book was unreadable at the start.", health.unread.is_some())?;
    out.gauge("storing_seconds", "Time for which the current store has run.", storing.as_secs_f64())?;
    out.counter("panicked_tasks", "Tasks that panicked, which is a bug.", health.panicked_tasks)?;
    let used = health.limits_near.iter().map(|near| (near.name.option(), near.used));
    out.gauges("limit_used", "Usage of each limit of which 80 % or more is used.", "limit", used)?;
    let max = health.limits_near.iter().map(|near| (near.name.option(), near.limit));
    out.gauges("limit_max", "Maximum of each limit of which 80 % or more is used.", "limit", max)?;
    out.flag("symmetric_nat", "1 if the node is behind a NAT that makes most punches fail.", health.symmetric_nat)?;
    out.gauge("unannounced", "Protocols and addresses that do not fit into identify.", health.unannounced)
}

fn encode_sizes(out: &mut Encoder<'_>, stats: &NodeStats) -> fmt::Result {
    out.gauge("known_peers", "Peers in the address book.", stats.known_peers)?;
    out.gauge("persistent_peers", "Peers that the node keeps connected.", stats.persistent_peers)?;
    out.gauge("tracked_peers", "Peers with a connection, a dial or a timer.", stats.tracked_peers)?;
    out.gauge("connections", "Connections, including those being made or closed.", stats.connections)?;
    out.gauge("connections_inbound", "Connections that the other end dialed.", stats.inbound)?;
    out.gauge("connections_outbound", "Connections that this node dialed.", stats.outbound)?;
    out.gauge("connections_open", "Connections that are open and not being closed.", stats.open)?;
    out.gauge("connections_pending_inbound", "Inbound connections in their handshake.", stats.pending_inbound)?;
    out.gauge("dials_running", "Addresses that are being resolved, dialed or upgraded.", stats.dialing)?;
    out.gauge("dials_queued", "Peers that wait to be dialed.", stats.queued)?;
    out.gauge("bans", "Bans in force.", stats.bans)
}

fn encode_counters(out: &mut Encoder<'_>, counters: &Counters) -> fmt::Result {
    out.counter("dials_begun", "Dials started.", counters.dials_begun)?;
    out.counter("dials_succeeded", "Dials that led to an open connection.", counters.dials_succeeded)?;
    out.counter("dials_failed", "Dials of which every address failed.", counters.dials_failed)?;
    out.counter("connections_opened", "Connections that opened.", counters.connections_opened)?;
    out.counter("connections_closed", "Connections that closed after opening.", counters.connections_closed)?;
    out.counter("connections_failed", "Connections that closed before opening.", counters.connections_failed)?;
    out.counter("connections_trimmed", "Open connections closed to make room.", counters.connections_trimmed)?;
    out.counter("pending_evicted", "Inbound handshakes aborted to make room.", counters.pending_evicted)?;
    out.counter("closed_received_bytes", "Bytes received on connections that have closed.", counters.bytes_received)?;
    out.counter("closed_sent_bytes", "Bytes sent on connections that have closed.", counters.bytes_sent)?;
    out.counter("bans_begun", "Bans that began, manual and automatic.", counters.bans_begun)?;
    out.counter("book_evictions", "Peers evicted from the address book.", counters.book_evictions)?;
    out.counter("lost_events", "Events of the node dropped from a full queue.", counters.lost_events)?;
    let refused = &counters.refused;
    let reasons = [
        ("banned", refused.banned),
        ("limit", refused.limit),
        ("duplicate", refused.duplicate),
        ("self_dial", refused.self_dial),
        ("cooldown", refused.cooldown),
        ("rate_limited", refused.rate_limited),
        ("shutting_down", refused.shutting_down),
    ];
    out.counters("connections_refused", "Connections that this node refused.", "reason", reasons)
}

fn encode_cluster(out: &mut Encoder<'_>, stats: &cluster::Stats) -> fmt::Result {
    let cluster::Stats { members, state, cache, .. } = stats;
    out.gauge("members", "Members, including this instance.", members.members)?;
    out.gauge("members_linked", "Other members to which this instance has a link.", members.linked)?;
    out.counter("members_joined", "Members that joined or returned.", members.joined)?;
    out.counter("members_left", "Members that left gracefully.", members.left)?;
    out.counter("members_lost", "Members that crashed, were paused or were cut off.", members.lost)?;
    out.gauge("state_keys", "Keys of the state that have a value.", state.keys)?;
    out.gauge("state_tombstones", "Deleted keys of the state.", state.tombstones)?;
    out.gauge("state_cleared", "Caches that have been cleared at least once.", state.cleared)?;
    out.gauge("state_bytes", "Total length of the state's keys and values.", state.bytes)?;
    out.counter("cache_hits", "Reads through this instance that found a value.", cache.hits)?;
    out.counter("cache_misses", "Reads through this instance that found no value.", cache.misses)?;
    out.counter("cache_evictions", "Entries dropped before their expiry to make room.", cache.evictions)?;
    out.gauge("cache_entries", "Entries on this instance, including removed and expired ones.", cache.entries)?;
    out.flag("cache_settled", "1 if this instance has no hand-off in progress.", cache.is_settled)?;
    out.gauge("cache_bytes", "Memory that the cache uses on this instance.", cache.bytes)
}
