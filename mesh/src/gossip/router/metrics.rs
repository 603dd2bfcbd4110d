//! The router's counters as metrics. Only joined topics have a label, because peers choose the names of all others.

use alloc::collections::BTreeMap;

use septa_core::metrics::Metrics;

use super::Gossip;
use crate::gossip::{Loss, state::queue::Load};

impl Gossip {
    pub(super) fn add_metrics(&self, metrics: &mut Metrics) {
        let stats = self.stats;
        for (event, count) in [
            ("published", stats.published),
            ("delivered", stats.delivered),
            ("duplicate", stats.duplicates),
            ("refused", stats.refused),
            ("sent", stats.sent),
            ("dropped", stats.dropped),
        ] {
            let help = "Messages of all topics, joined or not. Sent and dropped ones count for each peer.";
            metrics.add("septa_gossip_messages_total", help, &[("event", event)], count);
        }

        metrics.add("septa_gossip_peers", "Connected peers that speak gossipsub.", &[], self.peers.slots().len());
        metrics.add("septa_gossip_penalties_total", "Times that a peer was penalised.", &[], stats.penalties);

        let mut loads = BTreeMap::<_, Load>::new();
        for traffic in self.peers.iter().filter_map(|(_, peer)| peer.traffic.as_deref()) {
            for queued in traffic.queue.iter() {
                loads.entry(queued.envelope.topic).or_default().add(queued.len());
            }
        }

        for (queued, peers) in self.backlog.iter() {
            let load = loads.entry(queued.envelope.topic).or_default();
            load.messages = load.messages.saturating_add(peers);
            load.bytes = load.bytes.saturating_add(queued.len().saturating_mul(peers));
        }

        for (key, topic) in &self.topics {
            let name = ("topic", &*topic.name);
            let load = loads.remove(key).unwrap_or_default();
            let help = "Messages that this node has published, and that it has delivered to the application.";
            metrics.add("septa_topic_messages_total", help, &[name, ("direction", "out")], topic.published);
            metrics.add("septa_topic_messages_total", help, &[name, ("direction", "in")], topic.delivered);
            for (reason, count) in topic.dropped.with(&["queue_full", "invalid", "slow_validator"]) {
                metrics.add("septa_topic_dropped_total", DROPPED, &[name, ("reason", reason)], count);
            }

            metrics.add("septa_topic_queued_messages", QUEUED, &[name, ("direction", "out")], load.messages);
            metrics.add("septa_topic_queued_bytes", QUEUED_BYTES, &[name, ("direction", "out")], load.bytes);
            metrics.add("septa_topic_peers", "Connected peers that have joined.", &[name], topic.subscribers.len());
            metrics.add("septa_topic_mesh_peers", "Peers to which messages are forwarded.", &[name], topic.mesh.len());
        }
    }
}

pub(crate) const DROPPED: &str = "Messages that were dropped; those for a full queue count for each peer.";
pub(crate) const QUEUED: &str = "Messages that wait for the application, or for the stream of each peer.";
pub(crate) const QUEUED_BYTES: &str = "Bytes of the messages that wait.";

pub(super) fn label(cause: Loss) -> &'static str {
    match cause {
        Loss::SigningDiffers => "signing_differs",
        Loss::Invalid => "invalid",
        Loss::Disputed => "disputed",
        Loss::TooLong => "too_long",
        Loss::TooLongToForward => "too_long_to_forward",
        Loss::Replayed => "replayed",
        Loss::SeenFull => "seen_full",
        Loss::SlowValidator => "slow_validator",
        Loss::Refused => "refused",
        Loss::QueueFull => "queue_full",
        Loss::ForwarderRate => "forwarder_rate",
        Loss::AuthorRate => "author_rate",
        Loss::ConnectionLost => "connection_lost",
    }
}
