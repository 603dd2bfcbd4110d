//! Passes the counters of connections to the sums, and returns the totals of peers.

use alloc::collections::BTreeMap;

use crate::{
    ConnectionId, PeerId,
    connection::Usage,
    node::{MessageCounts, Node, PeerTotals},
};

impl Node {
    /// Counts messages that a machine has read from a connection or written to it.
    #[doc(hidden)]
    pub fn count_messages(&mut self, peer: &PeerId, id: ConnectionId, messages: MessageCounts) {
        if let Some(entry) = self.connections.get_mut(&id) {
            entry.messages.add(messages);
        } else if let Some((_, totals)) = self.reports.traffic.as_mut().and_then(|traffic| traffic.past.get_mut(peer)) {
            // The last messages of a connection can be read after it has closed.
            totals.add_messages(messages);
        }
    }

    /// Takes the current counters of a connection. Schedulers call it before they read metrics or totals.
    #[doc(hidden)]
    pub fn handle_usage(&mut self, id: ConnectionId, usage: &Usage) {
        if let Some(entry) = self.connections.get_mut(&id) {
            self.reports.traffic.get_or_insert_default().update(entry, usage);
        }
    }

    /// Returns the totals of the connected peers, and of the last 1,024 peers whose connections have closed.
    #[doc(hidden)]
    pub fn peer_totals(&self) -> BTreeMap<PeerId, PeerTotals> {
        let past = self.reports.traffic.iter().flat_map(|traffic| &traffic.past);
        let mut all: BTreeMap<_, _> = past.map(|(peer, (_, totals))| (*peer, *totals)).collect();
        for entry in self.connections.values() {
            if let Some(peer) = entry.peer.filter(|_| entry.since().is_some()) {
                all.entry(peer).or_default().add(entry);
            }
        }
        all
    }
}
