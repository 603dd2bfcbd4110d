//! The numbers of a node, with those of its health.

use std::collections::BTreeMap;

use septa_core::{
    ConnectionId, PeerId,
    node::{MessageCounts, PeerTotals},
};

use super::{Health, Node};
use crate::metrics::{Metrics, Source, Sources, Value};

/// # Metrics
impl Node {
    /// Returns the current numbers of the node, its connections, and everything that runs on it.
    ///
    /// Looks at every stream, and takes the lock of each machine in turn. So do not call it from a machine.
    #[doc(alias = "prometheus")]
    pub fn metrics(&self) -> Metrics {
        let mut metrics = Metrics::default();
        self.collect(&mut metrics);
        metrics
    }

    /// Adds the node's [metrics](Self::metrics) to a registry, which reads them at each scrape.
    ///
    /// They include channels, requests, relaying and your own machines, also those that start later. A mesh, a DHT,
    /// content and a cluster each have this method too.
    #[cfg(feature = "metrics")]
    pub fn register_metrics(&self, registry: &mut prometheus_client::registry::Registry) {
        crate::metrics::register(registry, crate::metrics::Part::Node, self.clone());
    }

    /// Returns the traffic with each connected peer, and with the last 1,024 whose connections have closed.
    ///
    /// These numbers are not metrics, because each peer that connects would add time series to a database.
    #[doc(alias = "bandwidth")]
    pub fn peer_totals(&self) -> BTreeMap<PeerId, PeerTotals> {
        self.read_usage();
        self.shared.with_lock(|state| {
            for (id, connection) in &state.connections {
                if let Some((peer, messages)) = connection.shared().tally.take() {
                    state.core.count_messages(&peer, *id, messages);
                }
            }
            state.core.peer_totals()
        })
    }

    /// Counts messages for which a machine cannot reach the tally of their connection.
    pub(crate) fn count_messages(&self, peer: &PeerId, id: ConnectionId, messages: MessageCounts) {
        self.shared.with_lock(|state| state.core.count_messages(peer, id, messages));
    }

    /// Passes the counters of each connection to the core, which would otherwise learn them when it closes.
    fn read_usage(&self) {
        let connections: Vec<_> = self
            .shared
            .with_lock(|state| state.connections.iter().map(|(id, it)| (*id, it.shared().clone())).collect());
        for (id, connection) in connections {
            if let Some(usage) = connection.with_lock(|inner| inner.core().ok().map(|core| core.usage())) {
                self.shared.with_lock(|state| state.core.handle_usage(id, &usage));
            }
        }
    }
}

impl Source for Node {
    fn collect(&self, metrics: &mut Metrics) {
        self.read_usage();
        self.with_core(|core| core.collect_metrics(metrics));
        collect_health(&self.health(), metrics);
        self.extension::<Sources>().collect(metrics);
    }
}

fn collect_health(health: &Health, metrics: &mut Metrics) {
    for listener in &health.listeners {
        let labels = [("address", &*listener.addr)];
        let is_up = listener.is_listening && listener.error.is_none();
        metrics.add("septa_listener_up", "1 if the listener accepts connections.", &labels, is_up);
    }

    let mut add = |name, help, value: Value| metrics.add(name, help, &[], value);
    add("septa_healthy", "1 if the listeners, the storage and all tasks work.", health.is_healthy.into());
    add("septa_running", "1 until the node shuts down.", health.is_running.into());
    add(
        "septa_event_loop_lag_seconds",
        "Longest delay of the node's task in the last 30 to 60 s.",
        health.event_loop_lag.into(),
    );
    add(
        "septa_storage_failing",
        "1 if the last store of the address book failed.",
        health.storage_error.is_some().into(),
    );
    add(
        "septa_storage_damaged",
        "1 if some of the address book was unreadable at the start.",
        health.unread.is_some().into(),
    );
    add(
        "septa_storing_seconds",
        "Time for which the current store has run.",
        health.storing_for.unwrap_or_default().into(),
    );
    add("septa_panicked_tasks_total", "Tasks that panicked, which is a bug.", health.panicked_tasks.into());
    add(
        "septa_symmetric_nat",
        "1 if the node is behind a NAT that makes most punches fail.",
        health.symmetric_nat.into(),
    );
    add("septa_unannounced", "Protocols and addresses that do not fit into identify.", health.unannounced.into());
}
