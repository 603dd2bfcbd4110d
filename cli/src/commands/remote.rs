//! The peer that a command has dialed, across changes of the path.

use septa_core::connection::{CloseReason, codes};
use septa_driver::{Connection, Node};

pub(super) struct Remote {
    pub(super) node: Node,
    /// The connection that was last used.
    pub(super) connection: Connection,
}

impl Remote {
    /// Changes to the node's current connection. Returns false if there is no other.
    pub(super) fn follow(&mut self) -> bool {
        let current = self.node.connection(&self.connection.peer_id());
        let Some(new) = current.filter(|current| current.id() != self.connection.id()) else { return false };
        self.connection = new;
        true
    }

    /// Whether the path has ended the connection, so that the peer may still be running.
    pub(super) fn has_lost_path(&self) -> bool {
        matches!(
            self.connection.close_reason(),
            Some(
                CloseReason::Failed { .. }
                    | CloseReason::Io
                    | CloseReason::Remote { code: codes::connection::SUPPLANTED }
            )
        )
    }

    /// Works like [`follow`](Self::follow), but first dials the peer if the path is lost.
    pub(super) async fn reconnect(&mut self) -> bool {
        if self.has_lost_path() {
            // A limited relay is an error here, although it carries pings.
            let _ = self.node.connect(self.connection.peer_id()).await;
        }
        self.follow()
    }
}
