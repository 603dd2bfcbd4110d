//! Keeps the input of banned peers from the application, even what has arrived.

use std::sync::Arc;

use super::shared::{Closing, NodeShared};
use crate::{connection::Shared, endpoint::Supervisor};

impl NodeShared {
    /// Drops the input of banned peers from connections, backlogs and machines. Call it without a lock of the node.
    ///
    /// The node has forgotten the connections that have closed. Those ask it before each read instead.
    pub(super) fn drop_banned(&self) {
        // The connections come first, because they fill the other queues.
        let connections: Vec<Arc<Shared>> =
            self.with_lock(|state| state.connections.values().map(|handle| handle.shared().clone()).collect());
        for connection in connections {
            connection.drop_input_if_banned();
        }

        self.incoming.drop_banned(|peer| self.is_banned(peer));
        self.announce_closing(Closing::Banned);
    }
}
