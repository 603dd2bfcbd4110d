//! Decides when peers are told that this node is shutting down. From then on they prefer its next process.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{ConnectionId, Instant, node::Node};

/// How long the notice on a peer's current connection waits.
///
/// Most shutdowns end sooner, and deliver their last messages undisturbed. The notices on the other connections arrive
/// meanwhile, so that the peer does not take one of those for the connection of another process.
const DELAY: Duration = Duration::from_secs(1);
/// The time until a notice is repeated. It cannot pass while either end has its maximum of streams.
const INTERVAL: Duration = Duration::from_secs(5);

impl Node {
    pub(in crate::node) fn begin_shutdown_notices(&mut self) {
        self.shutdown_notices_at = Some(self.now.saturating_add(DELAY));
        self.send_shutdown_notices();
    }

    pub(in crate::node) fn next_shutdown_notices(&self) -> Option<Instant> {
        self.shutdown_notices_at.filter(|_| !self.stage.is_closing())
    }

    pub(in crate::node) fn expire_shutdown_notices(&mut self) {
        if self.next_shutdown_notices().is_some_and(|at| at <= self.now) {
            self.shutdown_notices_at = Some(self.now.saturating_add(INTERVAL));
            self.is_shutdown_announced = true;
            self.send_shutdown_notices();
        }
    }

    /// Whether the peer of a connection is to be told by now.
    pub(in crate::node) fn is_shutdown_notice_due(&self, id: ConnectionId) -> bool {
        let is_replaced = || {
            let peer = self.connections.get(&id).filter(|entry| entry.counts_as_open()).and_then(|entry| entry.peer);
            peer.is_some_and(|peer| self.connection_to(&peer) != Some(id))
        };
        self.is_shutdown_announced || (self.stage.refuses_inbound() && is_replaced())
    }

    fn send_shutdown_notices(&mut self) {
        let due = self.connections.keys().copied().filter(|id| self.is_shutdown_notice_due(*id));
        for id in Vec::from_iter(due) {
            self.send_policy(id);
        }
    }
}
