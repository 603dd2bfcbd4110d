//! The numbers of a host.

use alloc::collections::BTreeMap;

use super::Host;
use crate::{Instant, PeerId, metrics::Metrics, node::PeerTotals};

impl Host {
    /// Returns the current numbers of the node, its connections and its machines. Looks at every stream.
    #[doc(alias("prometheus", "stats"))]
    pub fn metrics(&mut self, now: Instant) -> Metrics {
        self.advance(now);
        self.read_usage();
        let mut metrics = Metrics::default();
        self.node.collect_metrics(&mut metrics);
        self.collect_machine_metrics(&mut metrics);
        metrics
    }

    /// Returns the traffic with each connected peer, and with the last 1,024 whose connections have closed.
    #[doc(alias = "bandwidth")]
    pub fn peer_totals(&mut self) -> BTreeMap<PeerId, PeerTotals> {
        self.read_usage();
        self.node.peer_totals()
    }

    fn read_usage(&mut self) {
        for entry in self.slots.connections().into_iter().filter_map(|id| self.slots.get(id)) {
            self.node.handle_usage(entry.id, &entry.connection.usage());
        }
    }
}
