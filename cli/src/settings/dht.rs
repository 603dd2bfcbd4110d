//! The settings of a DHT, and the values that the program's servers store.

use septa_driver::{
    Node,
    dht::{Config, Dht, Mode, Validator, Values},
};

use super::{Layers, count, memory, name};
use crate::{
    args::{dht_network, quantity},
    failure::Failure,
};

/// Maximum length of a value, as in the library.
pub(crate) const MAX_VALUE_LEN: usize = 65 << 10;
/// The default of `dht-memory`.
const MEMORY: usize = 32 << 20;

#[derive(Clone, Debug)]
pub(crate) struct DhtSettings {
    pub(crate) config: Config,
    /// Bytes for values.
    memory: usize,
}

impl DhtSettings {
    pub(crate) fn new(config: Config) -> Self {
        Self { config, memory: MEMORY }
    }

    pub(crate) fn join(self, node: &Node) -> Result<Dht, Failure> {
        let mut values = Values::default();
        if self.config.mode == Mode::Server && self.memory > 0 {
            // Peers rely on servers to verify the values of these namespaces, which the program cannot.
            let refuse = Validator::new(|_, _| false);
            values = Values::any().namespace("pk", refuse.clone()).namespace("ipns", refuse).max_bytes(self.memory);
        }
        Dht::with_values(node, self.config, values.max_len(MAX_VALUE_LEN)).map_err(Failure::bug)
    }
}

pub(super) fn read(layers: &mut Layers) -> Option<DhtSettings> {
    if !layers.has("dht") {
        for setting in ["dht-records", "dht-memory"] {
            layers.reject(setting, "this setting needs a DHT; add --dht NETWORK");
        }
    }

    let max_records = layers.one("dht-records", count);
    let memory = layers.one("dht-memory", |text| if quantity::bytes(text)? == 0 { Ok(0) } else { memory(text) });
    let mut config = layers.one("dht", |text| dht_network(&name(text)?))?;
    config.max_records = max_records.unwrap_or(config.max_records);
    Some(DhtSettings { config, memory: memory.unwrap_or(MEMORY) })
}
