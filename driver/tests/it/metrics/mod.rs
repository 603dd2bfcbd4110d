//! Each metric moves in a scene, and each field of the statistics has a metric with its value.

mod machines;
mod registry;
mod scenes;
mod stage;

use std::collections::{BTreeMap, BTreeSet};

use septa_driver::{
    Node,
    cluster::{self, Cluster},
    metrics::{Metrics, Value},
    node::{Health, NodeStats},
};

use self::{machines::*, scenes::*, stage::Stage};

/// Everything that is reported about a node.
#[derive(Clone, PartialEq, Debug)]
struct Snapshot {
    node: NodeStats,
    cluster: Option<cluster::Stats>,
    health: Health,
    metrics: Metrics,
}

impl Snapshot {
    fn take(node: &Node, cluster: Option<&Cluster>) -> Self {
        Self {
            node: node.stats(),
            cluster: cluster.map(Cluster::stats),
            health: node.health(),
            metrics: node.metrics(),
        }
    }
}

/// These need a real disk, so `septa-tokio` tests them.
const ON_DISK: &str = "storage_damaged storing_seconds storage_failing";

/// Defines a test for each scene, which must change the samples that are listed.
macro_rules! moves {
    ($($scene:ident: $samples:literal;)*) => {
        const MOVED: &[&str] = &[ON_DISK, $($samples),*];

        mod moves {
            $(#[test]
            fn $scene() {
                super::assert_moved(&super::$scene(), $samples);
            })*
        }
    };
}

/// Also checks that every metric has a scene.
fn assert_moved(history: &[Snapshot], names: &str) {
    let samples: Vec<_> = history.iter().map(checked_samples).collect();
    for name in names.split_whitespace() {
        let values: BTreeSet<_> = samples.iter().filter_map(|samples| samples.get(name)).collect();
        assert!(values.len() > 1, "{name} stays at {values:?}");
    }
    let listed = families();
    for family in history.iter().flat_map(|snapshot| snapshot.metrics.families()) {
        assert!(listed.contains(&family.name["septa_".len()..]), "no test moves {}", family.name);
    }
}

fn families() -> BTreeSet<&'static str> {
    MOVED.iter().flat_map(|samples| samples.split_whitespace()).map(|name| name.split(':').next().unwrap()).collect()
}

moves! {
    connecting: "known_peers persistent_peers tracked_peers connections connections_inbound connections_outbound
        connections_open connections_pending_inbound dials_running dials_begun_total dials_succeeded_total
        connections_opened_total connections_closed_total closed_received_bytes_total closed_sent_bytes_total running
        bytes_total:in:tcp bytes_total:out:tcp stream_bytes_total streams_total dial_seconds
        handshake_seconds round_trip_seconds connections_ended_total";
    dialing_absent_peers: "dials_queued dials_failed_total book_evictions_total limit_used:book.max_peers";
    dialing_itself: "connections_failed_total connections_refused_total:self_dial";
    banning: "bans bans_begun_total connections_refused_total:banned lost_events_total";
    crowding: "connections_refused_total:limit connections_trimmed_total limit_max:max_inbound";
    flooding: "pending_evicted_total connections_refused_total:rate_limited";
    rejecting: "connections_refused_total:cooldown";
    dialing_a_connected_peer: "connections_refused_total:duplicate";
    accepting_during_a_shutdown: "connections_refused_total:shutting_down";
    failing_to_accept: "healthy listener_up:/ip4/10.0.0.1/tcp/4001";
    pausing: "event_loop_lag_seconds";
    panicking: "panicked_tasks_total";
    serving_many_protocols: "unannounced";
    using_two_relays: "symmetric_nat";
    changing_members: "cluster_ready cluster_problems members members_linked members_joined_total members_left_total
        members_lost_total cache_settled";
    saving_and_publishing: "members_neighbours cache_owners cluster_topic_messages_total:published snapshots_saved_total
        snapshots_failures_total";
    writing: "state_keys state_tombstones state_cleared state_bytes cache_hits_total cache_misses_total
        cache_evictions_total cache_entries cache_bytes cache_call_seconds:read cache_call_seconds:write
        cache_failures_total";
    messaging: "channel_messages_total:/septa/channel/news/1.0.0:in channel_messages_total:/septa/channel/news/1.0.0:out
        channel_bytes_total channel_queued_messages:/septa/channel/news/1.0.0:in channel_queued_bytes channel_kept_bytes
        channel_queued_messages:/septa/channel/news/1.0.0:out channel_backpressure_seconds_total
        channel_dropped_total:/septa/channel/news/1.0.0:queue_full streams_open:/septa/channel/news/2.0.0";
    requesting: "requests_total:/septa/rpc/sum/1.0.0:ok requests_total:/septa/rpc/sum/1.0.0:timed_out request_seconds
        requests_pending requests_served_total requests_answering requests_queued requests_limited_total
        requests_shed_total circuit_breakers_open reports_total:invalid_message";
    gossiping: "gossip_messages_total gossip_peers gossip_penalties_total topic_messages_total:news:in
        topic_messages_total:news:out topic_dropped_total:news:slow_reader topic_dropped_total
        topic_queued_messages:news:in topic_queued_messages:news:out topic_queued_bytes topic_peers topic_mesh_peers
        topic_backpressure_seconds_total";
    looking_up: "dht_peers dht_records dht_own_keys dht_requests_served_total dht_lookups_running dht_lookups_total
        dht_lookup_seconds dht_records_dropped_total:/test/kad/1.0.0:store_full dht_values dht_value_bytes
        dht_records_dropped_total:/test/kad/1.0.0:values_full";
    fetching: "content_held content_fetches_running content_fetches_total:ok content_bytes_total:in
        content_bytes_total:out";
    publishing_packages: "registry_releases registry_publications_total registry_searches_total";
    relaying: "relay_reservations relay_circuits relay_reservations_total:ok relay_circuits_total:ok
        relay_circuits_total:no_reservation";
    being_relayed: "relayed_addresses";
}

/// Returns the samples by `name:label:label` and their sums by `name`, after comparing them with the statistics.
fn checked_samples(snapshot: &Snapshot) -> BTreeMap<String, String> {
    let text = |value: &Value| match value {
        Value::Count(count) => count.to_string(),
        Value::Time(time) => format!("{time:?}"),
        Value::Histogram(histogram) => histogram.count().to_string(),
    };
    let mut samples = BTreeMap::new();
    for family in snapshot.metrics.families() {
        let name = family.name.strip_prefix("septa_").unwrap();
        samples.insert(name.to_owned(), text(&snapshot.metrics.get(family.name, &[]).unwrap()));
        for (labels, value) in &family.samples {
            samples.insert(labels.iter().fold(name.to_owned(), |name, (_, label)| name + ":" + label), text(value));
        }
    }
    // A cluster that has stopped has no metrics.
    let cluster = snapshot.cluster.as_ref().filter(|_| samples.contains_key("members"));
    // The structs are not exhaustive, so the compiler cannot tell of a new field. Their debug output does.
    let (fields, mut parents) = (format!("{:#?}", (&snapshot.node, cluster)), Vec::new());
    for line in fields.lines().map(|line| line.trim().trim_end_matches(',')) {
        match line.split_once(": ") {
            Some((field, value)) if value.ends_with('{') => parents.push(field),
            Some((field, value)) => {
                let name = sample_name(parents.last().copied(), field.trim_start_matches("is_"));
                let value = value.replace("true", "1").replace("false", "0");
                let sample = samples.get(&name).or_else(|| samples.get(&format!("{name}_total")));
                assert_eq!(sample, Some(&value), "export the field `{field}` as septa_{name}");
            }
            None => _ = parents.pop(),
        }
    }
    samples
}

fn sample_name(parent: Option<&str>, field: &str) -> String {
    match (parent, field) {
        (None, "inbound" | "outbound" | "open" | "pending_inbound") => format!("connections_{field}"),
        (None, "dialing") => "dials_running".to_owned(),
        (None, "queued") => "dials_queued".to_owned(),
        (_, "bytes_received") => "closed_received_bytes".to_owned(),
        (_, "bytes_sent") => "closed_sent_bytes".to_owned(),
        (Some("refused"), _) => format!("connections_refused_total:{field}"),
        (None | Some("counters"), _) | (_, "members") => field.to_owned(),
        (Some(parent), _) => format!("{parent}_{field}"),
    }
}

#[test]
fn every_field_of_the_health_is_exported() {
    let health = serde_json::json!(Stage::new(|builder| builder).node.health());
    let fields: BTreeSet<&str> = health.as_object().unwrap().keys().map(String::as_str).collect();
    let exported = "is_healthy is_running listeners event_loop_lag storage_error unread storing_for panicked_tasks
        limits_near unannounced symmetric_nat certificate_expires_in";
    assert_eq!(fields, exported.split_whitespace().collect(), "add the new field to `collect_health`");
}

#[test]
fn the_manual_names_every_metric_and_no_other() {
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md")).unwrap();
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| `septa_"));
    let cells = rows.map(|row| row.split('|').next().unwrap());
    let names = cells.flat_map(|cell| cell.split('`').step_by(2)).map(|name| name.trim_start_matches("septa_"));
    // The tests of the program cover these.
    let elsewhere = ["ready", "certificate_expires_in_seconds"];
    assert_eq!(names.filter(|name| !elsewhere.contains(name)).collect::<BTreeSet<_>>(), families());
}
