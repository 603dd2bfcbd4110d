//! The ways in which a mesh finds peers.

use septa_core::Multiaddr;

use crate::node::{AcceptError, Intent, Node};

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) bootstrap: Vec<Multiaddr>,
    pub(super) exchange: bool,
    pub(super) mdns: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self { bootstrap: Vec::new(), exchange: true, mdns: false }
    }
}

pub(super) struct Discovery;

impl Discovery {
    pub(super) fn start(node: &Node, settings: Settings) -> Result<Self, AcceptError> {
        for addr in settings.bootstrap {
            let _ = addr.peer_id().map(|peer| node.add_peer(peer, &[addr], Intent::Persistent));
        }
        Ok(Self)
    }

    /// Returns a sentence for each way that fails.
    pub(super) fn problems(&self) -> Vec<String> {
        Vec::new()
    }

    /// Stops searching, and waits until the protocols can be served again.
    pub(super) async fn stop(&self) {}
}
