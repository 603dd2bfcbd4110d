//! The settings of a node that concern its sockets and handshakes.

use std::sync::{Arc, Mutex, atomic::AtomicBool};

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
    ports::Ports,
    profile::{PROTOCOL_VERSION, Profile},
};
use crate::{pipe::Dialer, runtime::Runtime, tasks::Tasks, websocket};

/// What an [`Endpoint`] is made of. The setters of [`NodeBuilder`](crate::NodeBuilder) describe the fields.
pub(crate) struct Settings {
    pub(crate) identity: Identity,
    pub(crate) provider: Option<Arc<dyn Provider>>,
    pub(crate) config: Config,
    /// Replaces the handshake of `config`.
    pub(crate) own_handshake: Option<OwnHandshake>,
    /// Replaces the choice of `config`.
    pub(crate) dial_security: Option<DialSecurity>,
    pub(crate) congestion: Option<Congestion>,
    pub(crate) has_tls: bool,
    /// `None` unless the application has chosen.
    pub(crate) has_quic: Option<bool>,
    pub(crate) dialer: Option<Dialer>,
    pub(crate) websocket: websocket::Config,
    #[cfg(feature = "wss")]
    pub(crate) system_tls: websocket::SystemTls,
    pub(crate) agent_version: String,
    pub(crate) protocol_version: String,
    pub(crate) noise_protocol: ProtocolId,
    pub(crate) swarm_key: Option<SwarmKey>,
    pub(crate) max_perf_download: Option<u64>,
    pub(crate) key_log: Option<Arc<dyn KeyLog>>,
}

impl Settings {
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
            agent_version: concat!("septa/", env!("CARGO_PKG_VERSION")).to_owned(),
            protocol_version: PROTOCOL_VERSION.to_owned(),
            noise_protocol: NOISE,
            swarm_key: None,
            max_perf_download: None,
            key_log: None,
        }
    }

    /// Returns settings with a new identity, and with the swarm key and the names that reach the peers of `host`.
    pub(crate) fn for_guest_of(host: &Endpoint) -> Self {
        Self {
            protocol_version: host.profile.protocol_version.clone(),
            noise_protocol: host.credentials.renamed_noise().cloned().unwrap_or(NOISE),
            swarm_key: host.credentials.swarm_key().cloned(),
            ..Self::new(Identity::generate(host.runtime.seed()))
        }
    }

    /// Records the invalid values.
    pub(crate) fn check(&self, check: &mut Checker) {
        let config = self.effective_config();
        check.include(config.validate());

        let speaks_tls = self.has_tls && self.key_log.is_none() && self.noise_protocol == NOISE;
        check.require(
            speaks_tls || config.dial_security == DialSecurity::Noise,
            "dial_security asks for TLS, but tls(false), noise_protocol or a key log has turned it off; remove one of the two",
        );
        for (name, text) in [("agent", &self.agent_version), ("protocol", &self.protocol_version)] {
            let len = text.len();
            let max = identify::MAX_TEXT_LEN;
            check.require(
                len <= max,
                format_args!("the {name} version has {len} bytes; at most {max} are kept by peers"),
            );
        }
    }

    /// Creates the endpoint from [checked](Self::check) settings. It does nothing until it listens or connects.
    pub(crate) fn build(self, runtime: Arc<dyn Runtime>) -> Arc<Endpoint> {
        let config = self.effective_config();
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
        if let Some(log) = self.key_log {
            credentials = credentials.dangerous_key_log(log);
        }

        let profile =
            Profile::new(identity, provider, self.agent_version, self.protocol_version, self.max_perf_download);
        if !allows_quic {
            profile.addrs().hide_quic();
        }
        profile.serve(config.protocols.iter().cloned());

        let websocket = self.websocket;
        #[cfg(feature = "wss")]
        let websocket = match websocket.tls() {
            Some(_) => websocket,
            None => websocket.with_tls(Arc::new(self.system_tls)),
        };

        Arc::new(Endpoint {
            tasks: Tasks::new(runtime.clone()),
            runtime,
            credentials: Arc::new(credentials),
            config: Arc::new(Config { admission: Admission::Automatic, protocols: profile.protocols(), ..config }),
            profile,
            ports,
            websocket,
            dialer: self.dialer,
            congestion: self.congestion,
            congestion_refused: AtomicBool::new(false),
            state: Mutex::default(),
        })
    }

    fn effective_config(&self) -> Config {
        let own_handshake = self.own_handshake.clone().or_else(|| self.config.own_handshake.clone());
        let dial_security = self.dial_security.unwrap_or(self.config.dial_security);
        Config { own_handshake, dial_security, ..self.config.clone() }
    }
}
