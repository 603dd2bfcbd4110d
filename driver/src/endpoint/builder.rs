//! Configuration of an endpoint.

use std::{fmt, sync::Arc, time::Duration};

use septa_core::{
    Identity, ProtocolId, SwarmKey,
    connection::{Admission, Config, Congestion, DialSecurity, NOISE, OwnHandshake},
    crypto::Provider,
    noise::{Credentials, KeyLog},
    protocol::identify,
    validation::Checker,
};
use septa_tls::Tls;

use super::{
    Endpoint,
    inner::EndpointInner,
    ports::Ports,
    profile::{PROTOCOL_VERSION, Profile},
};
use crate::{
    error::{ConfigError, ConfigErrors},
    pipe::Dialer,
    runtime::Runtime,
    websocket,
};

/// Limits of an endpoint.
///
/// Unlike a node, an endpoint has no limits for each network.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum number of connections, including those being established. Further inbound ones are dropped, further
    /// outbound ones refused. Stops strangers from filling memory. Default: 1024.
    pub max_connections: usize,
    /// Maximum number of concurrent inbound handshakes per listener. Further connections wait in the operating system's
    /// queue. Limits the cost of peers that connect and send nothing. Default: 64.
    pub max_pending_upgrades: usize,
    /// Maximum number of inbound connections that wait for [`Listener::accept`](crate::Listener::accept). This includes
    /// those in their handshake. At the limit, the listener pauses until the application accepts one. Default: 128.
    pub accept_backlog: usize,
    /// Time from the call of [`Endpoint::connect`] to an open connection, over all addresses tried. Default: 10 s.
    pub connect_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: 1024,
            max_pending_upgrades: 64,
            accept_backlog: 128,
            connect_timeout: Duration::from_secs(10),
        }
    }
}

/// Collects the configuration of an [`Endpoint`].
pub struct EndpointBuilder {
    identity: Identity,
    provider: Option<Arc<dyn Provider>>,
    config: Config,
    /// Replaces that of `config`.
    own_handshake: Option<OwnHandshake>,
    /// Replaces that of `config`.
    dial_security: Option<DialSecurity>,
    congestion: Option<Congestion>,
    has_tls: bool,
    /// `None` unless the application has chosen.
    has_quic: Option<bool>,
    dialer: Option<Dialer>,
    websocket: websocket::Config,
    #[cfg(feature = "wss")]
    system_tls: websocket::SystemTls,
    protocols: Vec<ProtocolId>,
    agent_version: String,
    protocol_version: String,
    noise_protocol: ProtocolId,
    swarm_key: Option<SwarmKey>,
    max_perf_download: Option<u64>,
    key_log: Option<Arc<dyn KeyLog>>,
    limits: Limits,
}

impl EndpointBuilder {
    pub(crate) fn new(identity: Identity) -> Self {
        Self {
            identity,
            provider: None,
            config: Config::default(),
            own_handshake: None,
            dial_security: None,
            congestion: None,
            has_tls: true,
            has_quic: None,
            dialer: None,
            websocket: websocket::Config::default(),
            #[cfg(feature = "wss")]
            system_tls: websocket::SystemTls::default(),
            protocols: Vec::new(),
            agent_version: concat!("septa/", env!("CARGO_PKG_VERSION")).to_owned(),
            protocol_version: PROTOCOL_VERSION.to_owned(),
            noise_protocol: NOISE,
            swarm_key: None,
            max_perf_download: None,
            key_log: None,
            limits: Limits::default(),
        }
    }

    /// Sets limits and timeouts of each connection.
    ///
    /// Its protocols are served in addition to those passed to [`serve`](Self::serve). Every authenticated peer is
    /// admitted. Default: [`Config::default`].
    #[must_use]
    pub fn connection_config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// See [`NodeBuilder::own_handshake`](crate::NodeBuilder::own_handshake).
    #[must_use]
    pub(crate) fn own_handshake(mut self, handshake: OwnHandshake) -> Self {
        self.own_handshake = Some(handshake);
        self
    }

    /// See [`NodeBuilder::dial_with`](crate::NodeBuilder::dial_with).
    #[must_use]
    pub(crate) fn dial_with(mut self, dialer: Dialer) -> Self {
        self.dialer = Some(dialer);
        self
    }

    pub(crate) fn has_dialer(&self) -> bool {
        self.dialer.is_some()
    }

    pub(crate) fn asks_for_quic(&self) -> bool {
        self.has_quic == Some(true)
    }

    /// Sets an override for [`Config::dial_security`], by which the endpoint proposes Noise when it dials.
    ///
    /// TLS moves bulk data faster between processors with AES instructions. Default: none.
    #[must_use]
    pub fn dial_security(mut self, security: DialSecurity) -> Self {
        self.dial_security = Some(security);
        self
    }

    /// Chooses the congestion control with which the endpoint sends, over TCP and QUIC.
    ///
    /// [`Congestion::Bbr`] fills a line that loses packets. If the system refuses the choice, TCP keeps the system's
    /// algorithm, and the feature `tracing` logs one warning. Default: none.
    #[must_use]
    pub fn congestion(mut self, congestion: Congestion) -> Self {
        self.congestion = Some(congestion);
        self
    }

    /// Sets whether the endpoint speaks TLS as well as Noise. Without it, listeners accept only Noise. Default: true.
    #[must_use]
    pub fn tls(mut self, is_enabled: bool) -> Self {
        self.has_tls = is_enabled;
        self
    }

    /// Sets whether the endpoint dials and listens on QUIC addresses. It also needs [TLS](Self::tls). Default: true.
    #[cfg(feature = "quic")]
    #[must_use]
    pub fn quic(mut self, is_enabled: bool) -> Self {
        self.has_quic = Some(is_enabled);
        self
    }

    /// Adds protocols that the application serves.
    ///
    /// Their inbound streams wait for [`Connection::accept_stream`](crate::Connection::accept_stream). The endpoint
    /// itself always serves ping, identify and identify push. [`Endpoint::serve`] changes the protocols later.
    /// Default: none.
    #[must_use]
    pub fn serve(mut self, protocols: impl IntoIterator<Item = ProtocolId>) -> Self {
        self.protocols.extend(protocols);
        self
    }

    /// Serves the perf protocol, with which every peer can measure the throughput to and from this node.
    ///
    /// Each run can download up to `max_download` bytes, and the number of runs is not limited.
    ///
    /// Without this call perf is not served, because it lets any peer use up the bandwidth. Default: none.
    #[must_use]
    pub fn serve_perf(mut self, max_download: u64) -> Self {
        self.max_perf_download = Some(max_download);
        self
    }

    /// Sets the agent version that identify reports. Default: `septa/VERSION`.
    #[must_use]
    pub fn agent_version(mut self, agent_version: &str) -> Self {
        agent_version.clone_into(&mut self.agent_version);
        self
    }

    /// Sets the protocol version that identify reports. Some networks ignore peers with another. Default: `ipfs/0.1.0`.
    #[must_use]
    pub fn protocol_version(mut self, version: &str) -> Self {
        version.clone_into(&mut self.protocol_version);
        self
    }

    /// Sets the name under which Noise is negotiated, for a network that has its own.
    ///
    /// Any other name than `/noise` turns TLS and QUIC off, which would let in the nodes of other networks. The name is
    /// no secret. Default: `/noise`.
    #[must_use]
    pub fn noise_protocol(mut self, name: ProtocolId) -> Self {
        self.noise_protocol = name;
        self
    }

    /// Joins a private network: every connection, also a relayed one, is encrypted with `key` before its handshake.
    ///
    /// That turns QUIC off, which cannot use such a key. Default: none.
    #[must_use]
    #[doc(alias("pnet", "psk", "PrivateNetwork"))]
    pub fn swarm_key(mut self, key: SwarmKey) -> Self {
        self.swarm_key = Some(key);
        self
    }

    /// Takes the swarm key and the names of `other`, to reach the same peers.
    #[must_use]
    pub(crate) fn in_network_of(mut self, other: &EndpointInner) -> Self {
        self.protocol_version.clone_from(&other.profile.protocol_version);
        self.noise_protocol = other.credentials.renamed_noise().cloned().unwrap_or(NOISE);
        self.swarm_key = other.credentials.swarm_key().cloned();
        self
    }

    /// Sets the allowed origins of WebSocket listeners. Only a node uses trusted proxies.
    /// Default: [`websocket::Config::default`].
    #[must_use]
    pub fn websocket(mut self, config: websocket::Config) -> Self {
        self.websocket = config;
        self
    }

    /// Names the PEM files for listeners on `/tls/ws`; see [`websocket::SystemTls::with_certificate`]. Default: none.
    #[cfg(feature = "wss")]
    #[must_use]
    pub fn websocket_certificate(
        mut self,
        chain: impl Into<std::path::PathBuf>,
        key: impl Into<std::path::PathBuf>,
    ) -> Self {
        self.system_tls = websocket::SystemTls::with_certificate(chain, key);
        self
    }

    /// Sets an override for the [runtime's cryptography provider](Runtime::provider). Default: none.
    #[must_use]
    pub fn provider(mut self, provider: Arc<dyn Provider>) -> Self {
        self.provider = Some(provider);
        self
    }

    /// Passes the keys of every connection to `log`; see [`Credentials::dangerous_key_log`].
    ///
    /// Dangerous: anyone who reads the log can decrypt all traffic of the connections. The endpoint then speaks only
    /// Noise. Default: none.
    #[must_use]
    pub fn dangerous_key_log(mut self, log: Arc<dyn KeyLog>) -> Self {
        self.key_log = Some(log);
        self
    }

    /// Sets the limits of the endpoint. Default: [`Limits::default`].
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Creates the endpoint. It does nothing until it is told to listen or connect.
    ///
    /// # Errors
    /// The configuration is invalid. The error lists all wrong values.
    pub fn build(mut self, runtime: Arc<dyn Runtime>) -> Result<Endpoint, ConfigErrors> {
        self.config = self.effective_config();
        self.check().finish(ConfigErrors)?;
        let provider = self.provider.unwrap_or_else(|| runtime.provider());
        let identity = Arc::new(self.identity);
        let mut seed = runtime.seed();
        let tls = Tls::new(identity.clone(), provider.clone(), seed.child("tls"));
        let mut credentials =
            Credentials::new(&identity, provider.clone(), seed).with_noise_protocol(self.noise_protocol);
        if let Some(key) = self.swarm_key {
            credentials = credentials.with_swarm_key(key);
        }

        let allows_quic = credentials.check_quic().is_ok() && self.dialer.is_none();
        let mut ports = None;
        if self.has_tls {
            let clock = runtime.clone();
            let tls = Arc::new(tls.aes_instructions(runtime.has_aes_instructions()).clock(move || clock.unix_time()));
            ports = Ports::new(tls.clone())
                .filter(|_| self.has_quic != Some(false) && allows_quic && self.key_log.is_none());
            credentials = credentials.with_tls(tls);
        }

        let credentials = match self.key_log {
            Some(log) => credentials.dangerous_key_log(log),
            None => credentials,
        };
        let profile =
            Profile::new(identity, provider, self.agent_version, self.protocol_version, self.max_perf_download);
        if !allows_quic {
            profile.addrs().hide_quic();
        }
        profile.serve(self.protocols.into_iter().chain(self.config.protocols.iter().cloned()));

        let config = Config { admission: Admission::Automatic, protocols: profile.protocols(), ..self.config };
        #[cfg(feature = "wss")]
        if self.websocket.tls().is_none() {
            self.websocket = self.websocket.with_tls(Arc::new(self.system_tls));
        }

        let mut inner = EndpointInner::new(runtime, credentials, config, profile, self.limits, ports, self.websocket);
        inner.congestion = self.congestion;
        inner.dialer = self.dialer;
        Ok(Endpoint::new(inner))
    }

    fn effective_config(&self) -> Config {
        let own_handshake = self.own_handshake.clone().or_else(|| self.config.own_handshake.clone());
        let dial_security = self.dial_security.unwrap_or(self.config.dial_security);
        Config { own_handshake, dial_security, ..self.config.clone() }
    }

    /// Collects the invalid values.
    pub(crate) fn check(&self) -> Checker<ConfigError> {
        let limits = &self.limits;
        let zero = |name| ConfigError::Zero { name };
        let counts = [
            ("max_connections", limits.max_connections),
            ("max_pending_upgrades", limits.max_pending_upgrades),
            ("accept_backlog", limits.accept_backlog),
        ];

        let mut check = Checker::default();
        check.nonzero(counts, zero);
        check.nonzero([("connect_timeout", limits.connect_timeout)], zero);

        let config = self.effective_config();
        check.include(config.validate().map_err(ConfigError::Connection).err());
        let speaks_tls = self.has_tls && self.key_log.is_none() && self.noise_protocol == NOISE;
        check.require(speaks_tls || config.dial_security == DialSecurity::Noise, ConfigError::TlsIsOff);
        let len = self.agent_version.len();
        check.require(len <= identify::MAX_TEXT_LEN, ConfigError::AgentVersionTooLong { len });
        let len = self.protocol_version.len();
        check.require(len <= identify::MAX_TEXT_LEN, ConfigError::ProtocolVersionTooLong { len });
        check
    }
}

impl fmt::Debug for EndpointBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EndpointBuilder")
            .field("identity", &self.identity)
            .field("connection_config", &self.config)
            .field("own_handshake", &self.own_handshake)
            .field("dial_security", &self.dial_security)
            .field("congestion", &self.congestion)
            .field("tls", &self.has_tls)
            .field("quic", &self.has_quic.unwrap_or(self.dialer.is_none()))
            .field("websocket", &self.websocket)
            .field("serve", &self.protocols)
            .field("serve_perf", &self.max_perf_download)
            .field("agent_version", &self.agent_version)
            .field("protocol_version", &self.protocol_version)
            .field("noise_protocol", &self.noise_protocol)
            .field("swarm_key", &self.swarm_key)
            .field("provider", &self.provider.as_ref().map(|_| ..))
            .field("dangerous_key_log", &self.key_log.as_ref().map(|_| ..))
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}
