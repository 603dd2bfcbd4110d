//! The ways in which a mesh finds peers.

use septa_core::Multiaddr;

use super::{bootstrap, exchange, mdns};
use crate::node::{AcceptError, Node};

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) bootstrap: Vec<Multiaddr>,
    pub(super) bootstrap_config: bootstrap::Config,
    pub(super) exchange: bool,
    pub(super) exchange_config: exchange::Config,
    pub(super) mdns: bool,
    pub(super) mdns_config: mdns::Config,
    pub(super) mdns_service: mdns::Service,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            bootstrap: Vec::new(),
            bootstrap_config: bootstrap::Config::default(),
            exchange: true,
            exchange_config: exchange::Config::default(),
            mdns: false,
            mdns_config: mdns::Config::default(),
            mdns_service: mdns::Service::default(),
        }
    }
}

pub(super) struct Discovery {
    bootstrap: bootstrap::Handle,
    exchange: Option<exchange::Handle>,
    mdns: Option<mdns::Handle>,
}

impl Discovery {
    pub(super) fn start(node: &Node, settings: Settings) -> Result<Self, AcceptError> {
        let exchange = settings.exchange.then(|| exchange::start(node, settings.exchange_config)).transpose()?;
        let bootstrap = bootstrap::start(node, settings.bootstrap_config, settings.bootstrap)?;
        let mdns = settings.mdns.then(|| mdns::start(node, settings.mdns_config, settings.mdns_service));
        Ok(Self { bootstrap, exchange, mdns })
    }

    /// Returns a sentence for each way that fails.
    pub(super) fn problems(&self) -> Vec<String> {
        let exchange = self.exchange.as_ref().and_then(exchange::Handle::problem);
        self.mdns.iter().filter_map(mdns::Handle::problem).chain(self.bootstrap.problem()).chain(exchange).collect()
    }

    /// Stops searching, and waits until the protocols can be served again.
    pub(super) async fn stop(&self) {
        self.mdns.iter().for_each(mdns::Handle::stop);
        self.bootstrap.stop().await;
        if let Some(exchange) = &self.exchange {
            exchange.stop().await;
        }
    }
}
