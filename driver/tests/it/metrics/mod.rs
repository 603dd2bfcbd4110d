//! Each metric moves in a scene, and each field of the statistics has a metric with its value.

mod scenes;
mod stage;

use std::collections::{BTreeMap, BTreeSet};

use self::stage::Stage;
use super::Snapshot;

/// Defines a test for each scene, which must change the samples that are listed.
macro_rules! moves {
    ($($scene:ident: $samples:literal;)*) => {
        const MOVED: &[&str] = &[$($samples),*];

        $(#[test]
        fn $scene() {
            let history: Vec<_> = scenes::$scene().iter().map(checked_samples).collect();
            for name in $samples.split_whitespace() {
                let values: BTreeSet<_> = history.iter().filter_map(|samples| samples.get(name)).collect();
                assert!(values.len() > 1, "{name} stays at {values:?}");
            }
        })*
    };
}

moves! {
    connecting: "known_peers persistent_peers tracked_peers connections connections_inbound connections_outbound
        connections_open connections_pending_inbound dials_running dials_begun_total dials_succeeded_total
        connections_opened_total connections_closed_total closed_received_bytes_total closed_sent_bytes_total running";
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
    using_a_bad_disk: "storage_damaged storing_seconds storage_failing";
    changing_members: "ready cluster_problems members members_linked members_joined_total members_left_total
        members_lost_total cache_settled";
    writing: "state_keys state_tombstones state_cleared state_bytes cache_hits_total cache_misses_total
        cache_evictions_total cache_entries cache_bytes";
}

/// Returns the samples by `name` or `name:label`, after comparing them with the fields of the statistics.
fn checked_samples(snapshot: &Snapshot) -> BTreeMap<String, String> {
    let page = snapshot.encode().unwrap();
    let samples = page.lines().filter_map(|line| line.strip_prefix("septa_")?.rsplit_once(' ')).map(|(name, value)| {
        let name = match name.split(['{', '"']).collect::<Vec<_>>()[..] {
            [name, _, label, _] => format!("{name}:{label}"),
            _ => name.to_owned(),
        };
        (name, value.to_owned())
    });
    let samples: BTreeMap<_, _> = samples.collect();
    // The structs are not exhaustive, so the compiler cannot tell of a new field. Their debug output does.
    let (fields, mut parents) = (format!("{:#?}", (&snapshot.node, &snapshot.cluster)), Vec::new());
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

fn of_a_member() -> Snapshot {
    let stage = Stage::new(|builder| builder);
    Snapshot::take(&stage.node, Some(&scenes::member(&stage.node, None)))
}

#[test]
fn every_field_of_the_health_is_exported() {
    let health = serde_json::json!(of_a_member().health);
    let fields: BTreeSet<&str> = health.as_object().unwrap().keys().map(String::as_str).collect();
    let exported = "is_healthy is_running listeners event_loop_lag storage_error unread storing_for panicked_tasks
        limits_near unannounced symmetric_nat";
    assert_eq!(fields, exported.split_whitespace().collect(), "add the new field to `encode_health`");
}

#[test]
fn every_sample_has_a_scene() {
    let moved: BTreeSet<&str> = MOVED.iter().flat_map(|samples| samples.split_whitespace()).collect();
    for name in checked_samples(&of_a_member()).keys() {
        assert!(moved.contains(&**name), "no test moves {name}");
    }
}

#[test]
fn the_manual_names_every_metric() {
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/cli/monitoring.md")).unwrap();
    for sample in MOVED.iter().flat_map(|samples| samples.split_whitespace()) {
        assert!(manual.contains(&format!("`{}`", sample.split(':').next().unwrap())), "{sample}");
    }
}

#[test]
fn the_probes_follow_the_node() {
    let statuses = |history: Vec<Snapshot>, path| {
        let mut statuses: Vec<_> = history.iter().map(|it| crate::monitor::page(path, it).status().as_u16()).collect();
        statuses.dedup();
        statuses
    };
    assert_eq!(statuses(scenes::failing_to_accept(), "/health"), [200, 503, 200]);
    assert_eq!(statuses(scenes::connecting(), "/ready"), [200, 503]);
    assert_eq!(statuses(scenes::changing_members(), "/health"), [200]);
    assert_eq!(statuses(scenes::changing_members(), "/ready"), [503, 200, 503]);
}
