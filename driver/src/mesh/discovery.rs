//! The ways in which a mesh finds peers.

use septa_core::Multiaddr;

use super::mdns;
use crate::node::{AcceptError, Intent, Node};

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) bootstrap: Vec<Multiaddr>,
    pub(super) exchange: bool,
    pub(super) mdns: bool,
    pub(super) mdns_config: mdns::Config,
}

impl Default for Settings {
    fn default() -> Self {
        Self { bootstrap: Vec::new(), exchange: true, mdns: false, mdns_config: mdns::Config::default() }
    }
}

pub(super) struct Discovery {
    mdns: Option<mdns::Handle>,
}

impl Discovery {
    pub(super) fn start(node: &Node, settings: Settings) -> Result<Self, AcceptError> {
        for addr in settings.bootstrap {
            let _ = addr.peer_id().map(|peer| node.add_peer(peer, &[addr], Intent::Persistent));
        }
        Ok(Self { mdns: settings.mdns.then(|| mdns::start(node, settings.mdns_config)) })
    }

    /// Returns a sentence for each way that fails.
    pub(super) fn problems(&self) -> Vec<String> {
        self.mdns.iter().filter_map(mdns::Handle::problem).collect()
    }

    /// Stops searching, and waits until the protocols can be served again.
    pub(super) async fn stop(&self) {
        self.mdns.iter().for_each(mdns::Handle::stop);
    }
}
