//! Describes a node for `septa inspect`.

use std::collections::{BTreeMap, BTreeSet};

use septa_core::node::{BanInfo, ConnectionPhase, Path, PeerInfo, PeerTotals};
use serde_json::{Value, json};

use crate::{
    Node,
    metrics::{self, Metrics},
    node::{Health, MAX_STORE_TIME},
};

/// Each kind of queue, with the metrics of its length and its bytes.
const QUEUES: [(&str, &str, &str); 7] = [
    ("channel", "septa_channel_queued_messages", "septa_channel_queued_bytes"),
    ("topic", "septa_topic_queued_messages", "septa_topic_queued_bytes"),
    ("requests queued", "septa_requests_queued", ""),
    ("requests pending", "septa_requests_pending", ""),
    ("requests answering", "septa_requests_answering", ""),
    ("dials queued", "septa_dials_queued", ""),
    ("dials running", "septa_dials_running", ""),
];

pub(super) fn report(node: &Node, cluster_problems: Option<Vec<String>>) -> Value {
    let snapshot = node.debug_snapshot();
    let mut totals = node.peer_totals();
    let metrics = node.metrics();
    let health = node.health();
    let peers = Vec::from_iter(snapshot.peers.iter().map(|info| peer(info, totals.remove(&info.peer))));
    let left = Vec::from_iter(totals.iter().map(|(peer, totals)| {
        json!({
            "peer": peer.to_string(),
            "score": node.with_core(|core| core.score(peer)),
            "connections": totals.connections,
            "bytes_received": totals.bytes_received,
            "bytes_sent": totals.bytes_sent,
            "messages_received": totals.messages_received,
            "messages_sent": totals.messages_sent,
        })
    }));

    let limits = snapshot.limits_near.iter();
    let limits = limits.map(|near| json!({ "limit": near.name.to_string(), "used": near.used, "max": near.limit }));

    let mut problems = problems(&health);
    problems.extend(cluster_problems.unwrap_or_else(|| match count(&metrics, "septa_cluster_problems", &[]) {
        None | Some(0) => Vec::new(),
        Some(count) => vec![format!("problems of the cluster: {count}; the application's log names them")],
    }));
    json!({
        "ok": true,
        "peer": snapshot.local.to_string(),
        "healthy": health.is_healthy,
        "event_loop_lag_ms": health.event_loop_lag.as_secs_f64() * 1e3,
        "problems": problems,
        "limits": Vec::from_iter(limits),
        "peers": peers,
        "protocols": protocols(&snapshot.peers),
        "queues": queues(&metrics),
        "bans": Vec::from_iter(snapshot.bans.iter().map(ban)),
        "closed": closed(&metrics),
        "left": left,
    })
}

fn peer(info: &PeerInfo, totals: Option<PeerTotals>) -> Value {
    let open = info.connections.iter().filter(|it| matches!(it.phase, ConnectionPhase::Open | ConnectionPhase::Ready));
    let best = open.max_by_key(|it| (it.phase, it.path == Path::Direct));
    let totals = totals.unwrap_or_default();

    json!({
        "peer": info.peer.to_string(),
        "state": info.state,
        "path": best.map(|it| if it.path == Path::Direct { "direct" } else { "relay" }),
        "address": best.map(|it| it.remote.to_string()),
        "rtt_ms": best.and_then(|it| it.rtt).map(|rtt| rtt.as_secs_f64() * 1e3),
        "streams": info.connections.iter().map(|it| it.stats.streams).sum::<usize>(),
        "score": info.score,
        "bytes_received": totals.bytes_received,
        "bytes_sent": totals.bytes_sent,
        "messages_received": totals.messages_received,
        "messages_sent": totals.messages_sent,
    })
}

/// Sums up the streams of the current connections.
fn protocols(peers: &[PeerInfo]) -> Value {
    let mut sums = BTreeMap::<_, [u64; 4]>::new();
    for stats in peers.iter().flat_map(|peer| &peer.connections).flat_map(|connection| &connection.protocols) {
        let counts = [stats.open_streams, stats.streams, stats.bytes_received, stats.bytes_sent];
        let sum = sums.entry(stats.protocol.as_str()).or_default();
        for (sum, count) in sum.iter_mut().zip(counts) {
            *sum = sum.saturating_add(count);
        }
    }

    let describe = |(protocol, [open, streams, received, sent]): (&str, [u64; 4])| json!({ "protocol": protocol, "open": open, "streams": streams, "bytes_received": received, "bytes_sent": sent });
    sums.into_iter().map(describe).collect()
}

fn queues(metrics: &Metrics) -> Vec<Value> {
    let mut queues = Vec::new();
    for (kind, length, bytes) in QUEUES {
        for labels in metrics.families().filter(|family| family.name == length).flat_map(|family| family.samples.keys())
        {
            let labels = Vec::from_iter(labels.iter().map(|(key, value)| (*key, value.as_str())));
            let label =
                |is_direction| labels.iter().find(|(key, _)| (*key == "direction") == is_direction).map(|it| it.1);
            queues.push(json!({
                "kind": kind,
                "name": label(false),
                "direction": label(true),
                "length": count(metrics, length, &labels),
                "bytes": count(metrics, bytes, &labels),
            }));
        }
    }
    queues
}

/// Lists the reasons for which connections have closed.
fn closed(metrics: &Metrics) -> Vec<Value> {
    const NAME: &str = "septa_connections_ended_total";
    let labels = metrics.families().filter(|family| family.name == NAME).flat_map(|family| family.samples.keys());
    let reasons = BTreeSet::from_iter(labels.flatten().filter(|(key, _)| *key == "reason").map(|(_, reason)| reason));

    let mut closed = Vec::new();
    for reason in reasons {
        let in_phase = |phase| count(metrics, NAME, &[("phase", phase), ("reason", reason)]).unwrap_or(0);
        let [handshake, open] = ["handshake", "open"].map(in_phase);
        if handshake > 0 || open > 0 {
            closed.push(json!({ "reason": reason, "handshake": handshake, "open": open }));
        }
    }
    closed
}

fn count(metrics: &Metrics, name: &str, labels: &[(&str, &str)]) -> Option<u64> {
    if let metrics::Value::Count(count) = metrics.get(name, labels)? { Some(count) } else { None }
}

fn ban(ban: &BanInfo) -> Value {
    let seconds = ban.left.map(|left| left.as_secs_f64().ceil() as u64);
    json!({ "subject": ban.subject.to_string(), "reason": ban.reason, "cause": ban.cause, "seconds_left": seconds })
}

fn problems(health: &Health) -> Vec<String> {
    let listeners = health.listeners.iter().filter(|listener| !listener.is_listening || listener.error.is_some());
    let listeners = listeners.map(|listener| {
        format!("the listener on {} fails: {}", listener.addr, listener.error.as_deref().unwrap_or("it has stopped"))
    });
    let storing = health.storing_for.filter(|time| *time >= MAX_STORE_TIME);
    let panicked = health.panicked_tasks;
    let others = [
        (!health.is_running).then(|| "the node has shut down".to_owned()),
        health.storage_error.as_ref().map(|error| format!("the address book is not stored: {error}")),
        storing.map(|time| format!("a store has run for {} s; check the disk", time.as_secs())),
        health
            .unread
            .as_ref()
            .map(|why| format!("a part of the address book was unreadable, so bans may be lost: {why}")),
        (panicked > 0).then(|| format!("tasks that panicked: {panicked}; report this as a bug in septa")),
        (health.unannounced > 0)
            .then(|| format!("protocols and addresses that do not fit into identify: {}", health.unannounced)),
        health.symmetric_nat.then(|| "the node is behind a NAT that makes most hole punches fail".to_owned()),
    ];
    listeners.chain(others.into_iter().flatten()).collect()
}
