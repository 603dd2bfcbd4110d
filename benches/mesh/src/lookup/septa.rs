//! Septa's DHT, with its defaults.

use septa_core::node::Config;
use septa_driver::dht::{self, Contact, Dht, Key, Values};
use septa_race_scenarios::Failure;

use super::node::{LOOPBACK, Node, PROTOCOL};

pub(super) struct Septa {
    node: septa_driver::Node,
    dht: Dht,
}

pub(super) async fn start() -> Result<(Septa, String), Failure> {
    // All nodes have one IP address, so the limits for an address would refuse most of them.
    let mut config = Config::default();
    (config.max_per_prefix, config.max_pending_per_prefix) = (u32::MAX, config.max_pending_inbound);
    for rates in [&mut config.connect_rates, &mut config.handshake_rates] {
        rates.prefix = rates.overall;
    }
    let node =
        septa_tokio::build_node(septa_driver::Node::builder(septa_driver::adapter::new_identity()?).config(config))?;
    let address = node.bind(LOOPBACK).await?.to_string();
    Ok((Septa { dht: Dht::with_values(&node, dht::Config::new(PROTOCOL)?, Values::any())?, node }, address))
}

impl Node for Septa {
    async fn join(&self, address: &str) -> Result<(), Failure> {
        self.node.connect_to(&address.parse()?).await?;
        Ok(self.dht.wait_for_peers(1).await?)
    }

    async fn provide(&self, key: Key) -> Result<(), Failure> {
        self.dht.provide(key).await?;
        Ok(())
    }

    async fn put(&self, key: Key, value: &str) -> Result<(), Failure> {
        self.dht.put(key, value).await?;
        Ok(())
    }

    async fn get(&self, key: Key, quorum: Option<usize>) -> Result<Vec<String>, Failure> {
        let result = match quorum {
            Some(quorum) => self.dht.get_quorum(key, quorum).await,
            None => self.dht.get(key).await,
        };
        let Ok(Some(record)) = result else { return Ok(Vec::new()) };
        Ok(vec![String::from_utf8(record.value.to_vec())?])
    }

    async fn closest(&self, key: Key) -> Result<Vec<String>, Failure> {
        Ok(ids(&self.dht.closest(key).await?))
    }

    async fn holders(&self, key: Key) -> Result<Vec<String>, Failure> {
        Ok(ids(&self.dht.find_holders(key, 1).await?))
    }
}

fn ids(contacts: &[Contact]) -> Vec<String> {
    contacts.iter().map(|contact| contact.id.to_string()).collect()
}
