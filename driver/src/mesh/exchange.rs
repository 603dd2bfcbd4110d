//! Runs [peer exchange](septa_mesh::exchange) on a node.

pub use septa_mesh::exchange::Config;
use septa_mesh::exchange::PeerExchange;

use crate::{
    machine::Running,
    node::{AcceptError, Node},
};

/// Dropping it stops the exchange.
pub(super) struct Handle(Running<PeerExchange>);

pub(super) fn start(node: &Node, config: Config) -> Result<Handle, AcceptError> {
    node.run(PeerExchange::new(config, node.peer_id(), node.runtime().seed())).map(Handle)
}

impl Handle {
    pub(super) fn problem(&self) -> Option<String> {
        self.0.with(|machine, _| machine.problem().map(ToString::to_string))
    }

    /// Stops the exchange, and waits until its protocol can be served again.
    pub(super) async fn stop(&self) {
        self.0.stop().await;
    }
}
