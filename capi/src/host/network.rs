//! The key and the names by which a host belongs to one network.

use septa_core::{ProtocolId, SwarmKey, host::HostBuilder, protocol::identify::MAX_TEXT_LEN};

use super::Host;
use crate::{ErrorKind, Result, address::parse};

#[derive(Default)]
pub(super) struct Network {
    swarm_key: Option<SwarmKey>,
    noise_protocol: Option<ProtocolId>,
}

impl Network {
    pub(super) fn configure(&self, mut builder: HostBuilder) -> HostBuilder {
        if let Some(key) = &self.swarm_key {
            builder = builder.swarm_key(key.clone());
        }
        if let Some(name) = &self.noise_protocol {
            builder = builder.noise_protocol(name.clone());
        }
        builder
    }
}

impl Host {
    /// Joins a private network, before the start. `content` is that of a `swarm.key`, or its 32 bytes.
    pub fn swarm_key(&mut self, content: &[u8]) -> Result<()> {
        self.check_not_started()?;
        let key = SwarmKey::from_saved(content).map_err(|error| ErrorKind::Invalid.because(error))?;
        self.network.swarm_key = Some(key);
        Ok(())
    }

    /// Sets the name under which Noise is negotiated, before the start.
    pub fn noise_protocol(&mut self, name: &str) -> Result<()> {
        self.check_not_started()?;
        self.network.noise_protocol = Some(parse(name, "a protocol")?);
        Ok(())
    }

    /// Sets the protocol version that identify reports, before the start.
    pub fn protocol_version(&mut self, version: &str) -> Result<()> {
        self.check_not_started()?;
        if version.len() > MAX_TEXT_LEN {
            return Err(ErrorKind::Invalid.because(format_args!("a protocol version has at most {MAX_TEXT_LEN} bytes")));
        }
        self.info.protocol_version = Some(version.to_owned());
        Ok(())
    }
}
