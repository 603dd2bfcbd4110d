//! Asks each new peer to identify itself, and stores the addresses that it announces.

use std::sync::Arc;

use super::shared::NodeShared;
use crate::{connection::Connection, services};

/// Spawns a task that asks. The peer need not answer.
pub(super) fn start(node: &Arc<NodeShared>, connection: Connection) {
    let asking = {
        let node = node.clone();
        async move {
            if let Ok(received) = services::identify_in_task(&connection).await {
                // Fails if the node was shut down, which is harmless here.
                let _ = node.try_update_and_wake(|state, now| {
                    if let Some(id) = connection.id() {
                        state.core.identified(now, id, &received);
                    }
                });
            }
        }
    };
    node.endpoint.tasks.spawn("identify", asking);
}
