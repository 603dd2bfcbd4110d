//! The settings that keep networks apart, for each way to build a node.

use septa_core::{ProtocolId, SwarmKey, host::HostBuilder, noise::Credentials};
use septa_driver::node::NodeBuilder;

/// The key and the names of a network. The default has none.
#[derive(Clone, Default, Debug)]
pub struct Network {
    /// See [`NodeBuilder::swarm_key`].
    pub swarm_key: Option<SwarmKey>,
    /// See [`NodeBuilder::noise_protocol`].
    pub noise_protocol: Option<ProtocolId>,
    /// See [`NodeBuilder::protocol_version`].
    pub protocol_version: Option<&'static str>,
}

impl Network {
    /// Returns a network with all three settings.
    pub fn private() -> Self {
        Self {
            swarm_key: Some(SwarmKey::from_bytes([7; 32])),
            noise_protocol: Some(ProtocolId::from_static("/noise/contract")),
            protocol_version: Some("contract/1"),
        }
    }

    /// Applies the settings to an async node.
    pub fn configure_node(self, mut builder: NodeBuilder) -> NodeBuilder {
        if let Some(key) = self.swarm_key {
            builder = builder.swarm_key(key);
        }
        if let Some(name) = self.noise_protocol {
            builder = builder.noise_protocol(name);
        }
        if let Some(version) = self.protocol_version {
            builder = builder.protocol_version(version);
        }
        builder
    }

    pub(super) fn configure_host(self, mut builder: HostBuilder) -> HostBuilder {
        if let Some(key) = self.swarm_key {
            builder = builder.swarm_key(key);
        }
        if let Some(name) = self.noise_protocol {
            builder = builder.noise_protocol(name);
        }
        if let Some(version) = self.protocol_version {
            builder = builder.protocol_version(version);
        }
        builder
    }

    pub(super) fn configure_credentials(self, mut credentials: Credentials) -> Credentials {
        if let Some(key) = self.swarm_key {
            credentials = credentials.with_swarm_key(key);
        }
        if let Some(name) = self.noise_protocol {
            credentials = credentials.with_noise_protocol(name);
        }
        credentials
    }
}
