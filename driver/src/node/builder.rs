//! Configuration of a node.

use std::{fmt, io, path::PathBuf, sync::Arc, time::Duration};

use septa_core::{
    Identity, InvalidConfig, Multiaddr, PeerId, ProtocolId, SwarmKey,
    connection::{Config as ConnectionConfig, Congestion, DialSecurity, OwnHandshake},
    crypto::Provider,
    multiaddr::Transport,
    node::{Config, Node as Core, Restored},
    noise::KeyLog,
    trace::Propagator,
    validation::Checker,
};
use septa_nat::{Config as NatConfig, RelayConfig};

use super::{
    Node,
    confined::Confined,
    error::BuildError,
    persister::{Persister, wall_time_of},
    shared::NodeShared,
    task::NodeTask,
};
use crate::{
    blocking::Blocking,
    endpoint::Settings,
    pipe::Pipe,
    runtime::Runtime,
    storage::{Damage, Recovered, Storage, StorageError, UnreadLines},
    websocket,
};

/// Limits of a node in addition to those of its [core](Config) and its [connections](ConnectionConfig).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeLimits {
    /// Maximum number of inbound streams of one protocol that wait to be accepted; further ones are reset. Stops peers
    /// that open streams faster than the application accepts them from filling memory. Over QUIC, streams beyond this
    /// limit and the next stay in their connection instead, and the peer waits.
    ///
    /// A connection without a waiting stream can still add one, up to twice this number in all. Default: 1024.
    pub max_waiting_streams: usize,
    /// Maximum number of these waiting streams that belong to one connection; further ones are reset. Stops one peer
    /// from taking all the room. Default: 256.
    pub max_waiting_streams_per_connection: usize,
    /// Maximum number of connections that wait for [`Node::next_handshake`]. A further one displaces the oldest, whose
    /// handshake then times out. Stops strangers from filling memory. Default: 1024.
    pub max_waiting_handshakes: usize,
    /// How long changes of the address book and bans are collected before they are stored. A longer interval writes
    /// less often and loses more in a crash. Default: 5 s.
    pub store_interval: Duration,
}

impl Default for NodeLimits {
    fn default() -> Self {
        Self {
            max_waiting_streams: 1024,
            max_waiting_streams_per_connection: 256,
            max_waiting_handshakes: 1024,
            store_interval: Duration::from_secs(5),
        }
    }
}

/// Collects the configuration of a [`Node`].
#[doc(alias = "SwarmBuilder")]
pub struct NodeBuilder {
    endpoint: Settings,
    config: Config,
    limits: NodeLimits,
    storage: Option<Arc<dyn Storage>>,
    nat: NatConfig,
    /// `None` unless the application has chosen.
    hole_punching: Option<bool>,
    port_mapping: bool,
    transport_fallback: Option<Duration>,
    propagator: Option<Propagator>,
}

impl NodeBuilder {
    pub(super) fn new(identity: Identity) -> Self {
        Self {
            endpoint: Settings::new(identity),
            config: Config::default(),
            limits: NodeLimits::default(),
            storage: None,
            nat: NatConfig::default(),
            hole_punching: None,
            port_mapping: false,
            transport_fallback: None,
            propagator: None,
        }
    }

    /// Sets the node's limits and delays: how many connections and dials, to which peers, how often.
    ///
    /// Default: [`Config::default`].
    #[must_use]
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// Sets limits and timeouts of each connection, and the kind of handshake.
    ///
    /// That includes whether the application makes a [handshake](ConnectionConfig::handshake) of its own. The node
    /// decides which peers are admitted. Default: [`ConnectionConfig::default`].
    #[must_use]
    pub fn connection_config(mut self, config: ConnectionConfig) -> Self {
        self.endpoint.config = config;
        self
    }

    /// Lets the application make a handshake in its own protocol on each connection.
    ///
    /// The application takes these connections from [`next_handshake`](Node::next_handshake). Replaces the handshake of
    /// [`connection_config`](Self::connection_config). Default: none.
    #[must_use]
    pub fn own_handshake(mut self, handshake: OwnHandshake) -> Self {
        self.endpoint.own_handshake = Some(handshake);
        self
    }

    /// Sets the limits of the node's queues and its store interval. Default: [`NodeLimits::default`].
    #[must_use]
    pub fn limits(mut self, limits: NodeLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Sets where the node stores its address book and bans.
    ///
    /// Without a storage it starts empty, without any bans. Default: none.
    #[must_use]
    pub fn storage(mut self, storage: Arc<dyn Storage>) -> Self {
        self.storage = Some(storage);
        self
    }

    /// Makes every outbound connection with `dial`, such as through a proxy or to a Unix socket.
    ///
    /// The closure gets the address without its peer ID, and with its name unresolved. For a WebSocket it gets the
    /// address of the TCP port. It returns [`Unsupported`](io::ErrorKind::Unsupported) for an address that it does not
    /// handle. Its future is dropped when the dial times out or is no longer needed.
    ///
    /// Nothing goes around the closure: the node has no QUIC, hole punching, port mapping or mDNS, and looks up no name.
    /// Asking for one of those is an error of the build. The node can still [listen](Node::bind) and
    /// [adopt](Node::adopt). Default: none.
    #[must_use]
    #[doc(alias("with_other_transport", "proxy", "socks", "tor"))]
    pub fn dial_with<F>(mut self, dial: impl Fn(Multiaddr) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Pipe>> + Send + 'static,
    {
        self.endpoint.dialer = Some(Arc::new(move |address| Box::pin(dial(address))));
        self
    }

    /// Makes the node reachable from anywhere through relays, whose addresses end in their peer IDs.
    ///
    /// It holds a reservation at the first two that work. If fewer do, connected peers that are relays fill in. It also
    /// asks them for a peer without a working address, so nodes that share a relay need only each other's IDs. See
    /// [`nat`](crate::nat). Default: none.
    #[must_use]
    #[doc(alias = "AutoRelay")]
    pub fn relays(mut self, relays: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.nat.relays.get_or_insert_default().extend(relays);
        self
    }

    /// Adds public addresses to announce, in place of those that peers observe and test. Default: none.
    #[must_use]
    #[doc(alias = "add_external_address")]
    pub fn announce(mut self, addrs: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.nat.announce.extend(addrs);
        self
    }

    /// Sets whether the node asks its router, by UPnP or NAT-PMP, to forward the ports of its IPv4 listeners.
    ///
    /// That opens them to the Internet until they close. The node announces the [addresses](Node::mapped_addrs), and
    /// reports a failure as [`Event::Failing`](super::Event::Failing). Default: false.
    #[must_use]
    #[doc(alias("upnp", "nat-pmp", "NATPortMap"))]
    pub fn port_mapping(mut self, enabled: bool) -> Self {
        self.port_mapping = enabled;
        self
    }

    /// Makes the node a relay and an AutoNAT server for other peers. It needs a public address. Default: none.
    #[must_use]
    #[doc(alias = "EnableRelayService")]
    pub fn serve_relay(mut self, config: RelayConfig) -> Self {
        self.nat.serve_relay = Some(config);
        self
    }

    /// Sets whether circuits are replaced by direct connections, which tells each relayed peer the node's IP address.
    ///
    /// Default: true.
    #[must_use]
    #[doc(alias = "dcutr")]
    pub fn hole_punching(mut self, enabled: bool) -> Self {
        self.hole_punching = Some(enabled);
        self
    }

    /// Sets whether the application uses circuits that their relay cuts, usually after 2 minutes or 128 KiB.
    ///
    /// Otherwise its streams and channels wait for a direct connection. Default: false.
    #[must_use]
    pub fn allow_limited_relays(mut self, allowed: bool) -> Self {
        self.nat.allow_limited_relays = allowed;
        self
    }

    /// Serves the perf protocol, with which every peer can measure the throughput to and from this node.
    ///
    /// Each run can download up to `max_download` bytes, and the number of runs is not limited. So any peer can use up
    /// the bandwidth. Default: none.
    #[must_use]
    pub fn serve_perf(mut self, max_download: u64) -> Self {
        self.endpoint.max_perf_download = Some(max_download);
        self
    }

    /// Sets the agent version that identify reports. Default: `septa/VERSION`.
    #[must_use]
    pub fn agent_version(mut self, agent_version: &str) -> Self {
        self.endpoint.agent_version = agent_version.to_owned();
        self
    }

    /// Sets the protocol version that identify reports. Some networks ignore peers with another. Default: `ipfs/0.1.0`.
    #[must_use]
    pub fn protocol_version(mut self, version: &str) -> Self {
        self.endpoint.protocol_version = version.to_owned();
        self
    }

    /// Sets the name under which Noise is negotiated, for a network that has its own.
    ///
    /// Any other name than `/noise` turns TLS and QUIC off, which would let in the nodes of other networks. The name is
    /// no secret. Default: `/noise`.
    #[must_use]
    pub fn noise_protocol(mut self, name: ProtocolId) -> Self {
        self.endpoint.noise_protocol = name;
        self
    }

    /// Joins a private network: every connection, also a relayed one, is encrypted with `key` before its handshake.
    ///
    /// That turns QUIC off, which cannot use such a key. Default: none.
    #[must_use]
    #[doc(alias("pnet", "psk", "PrivateNetwork"))]
    pub fn swarm_key(mut self, key: SwarmKey) -> Self {
        self.endpoint.swarm_key = Some(key);
        self
    }

    /// Sets an override for [`ConnectionConfig::dial_security`], by which the node proposes Noise when it dials.
    ///
    /// TLS moves bulk data faster between processors with AES instructions. Default: none.
    #[must_use]
    pub fn dial_security(mut self, security: DialSecurity) -> Self {
        self.endpoint.dial_security = Some(security);
        self
    }

    /// Chooses the congestion control with which the node sends, over TCP and QUIC.
    ///
    /// [`Congestion::Bbr`] fills a line that loses packets. If the system refuses the choice, TCP keeps the system's
    /// algorithm, and the node reports one [`Event::Failing`](super::Event::Failing). Default: none.
    #[must_use]
    pub fn congestion(mut self, congestion: Congestion) -> Self {
        self.endpoint.congestion = Some(congestion);
        self
    }

    /// Also dials a TCP address that the application has given over QUIC on the same port, and the reverse.
    ///
    /// One address then works with either transport blocked. The fallback starts after `delay`, or once the address has
    /// failed. It delays the report of a closed port by a second. Default: none.
    #[must_use]
    pub fn transport_fallback(mut self, delay: Duration) -> Self {
        self.transport_fallback = Some(delay);
        self
    }

    /// Sets whether the node speaks TLS as well as Noise. Without it, listeners accept only Noise. Default: true.
    #[must_use]
    pub fn tls(mut self, is_enabled: bool) -> Self {
        self.endpoint.has_tls = is_enabled;
        self
    }

    /// Sets whether the node speaks QUIC as well as TCP. QUIC also needs [TLS](Self::tls). Default: true.
    #[cfg(feature = "quic")]
    #[must_use]
    pub fn quic(mut self, is_enabled: bool) -> Self {
        self.endpoint.has_quic = Some(is_enabled);
        self
    }

    /// Sets the allowed origins and the trusted proxies of WebSocket listeners.
    /// Default: [`websocket::Config::default`].
    #[must_use]
    pub fn websocket(mut self, config: websocket::Config) -> Self {
        self.endpoint.websocket = config;
        self
    }

    /// Names the PEM files for listeners on `/tls/ws`; see [`websocket::SystemTls::with_certificate`]. Default: none.
    #[cfg(feature = "wss")]
    #[must_use]
    pub fn websocket_certificate(mut self, chain: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.endpoint.system_tls = websocket::SystemTls::with_certificate(chain, key);
        self
    }

    /// Sets an override for the [runtime's cryptography provider](Runtime::provider). Default: none.
    #[must_use]
    #[doc(alias = "CryptoProvider")]
    pub fn provider(mut self, provider: Arc<dyn Provider>) -> Self {
        self.endpoint.provider = Some(provider);
        self
    }

    /// Passes the keys of every connection to `log`; see [`KeyLog`].
    ///
    /// Dangerous: anyone who reads the log can decrypt all traffic of the connections. The node then speaks only
    /// Noise. Default: none.
    #[must_use]
    pub fn dangerous_key_log(mut self, log: Arc<dyn KeyLog>) -> Self {
        self.endpoint.key_log = Some(log);
        self
    }

    /// Continues the traces of requests and cache calls at the peers that do the same. Default: none.
    #[must_use]
    #[doc(alias("opentelemetry", "traceparent"))]
    pub fn propagate_traces(mut self, propagator: Propagator) -> Self {
        self.propagator = Some(propagator);
        self
    }

    /// Creates the node and spawns its task.
    ///
    /// The node dials the persistent peers from its storage, and listens only when told to. This reads the storage and
    /// so blocks the thread; [`start`](Self::start) does not.
    ///
    /// # Errors
    /// The configuration is invalid, with all wrong values, or the storage cannot be read.
    pub fn build(self, runtime: Arc<dyn Runtime>) -> Result<Node, BuildError> {
        self.build_with(runtime, |_| ()).map(|(node, ())| node)
    }

    /// Works like [`build`](Self::build), and calls `setup` before the node dials its relays and stored peers.
    #[doc(hidden)]
    pub fn build_with<T>(
        self,
        runtime: Arc<dyn Runtime>,
        setup: impl FnOnce(&Node) -> T,
    ) -> Result<(Node, T), BuildError> {
        Ok(self.prepare(runtime)?.start(setup))
    }

    /// Works like [`build`](Self::build), but reads the storage without blocking a task.
    ///
    /// Dropping the future leaves no node and no task.
    ///
    /// # Errors
    /// The errors of [`build`](Self::build), or [`StorageError::Interrupted`] if the storage panics.
    pub async fn start(self, runtime: Arc<dyn Runtime>) -> Result<Node, BuildError> {
        self.start_with(runtime, |_| ()).await.map(|(node, ())| node)
    }

    /// Works like [`start`](Self::start), and calls `setup` before the node dials its relays and stored peers.
    #[doc(hidden)]
    pub async fn start_with<T>(
        self,
        runtime: Arc<dyn Runtime>,
        setup: impl FnOnce(&Node) -> T,
    ) -> Result<(Node, T), BuildError> {
        let threads = runtime.clone();
        let prepared = Blocking::new(&*threads, move || self.prepare(runtime)).done().await;
        prepared.unwrap_or(Err(StorageError::Interrupted.into())).map(|prepared| prepared.start(setup))
    }

    fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        self.endpoint.check(&mut check);
        check.include(self.config.validate());
        self.limits.check(&mut check);
        if let Err(error) = self.nat.validate() {
            check.add(&error);
        }

        let bypasses = [
            ("quic", self.endpoint.has_quic == Some(true)),
            ("hole_punching", self.hole_punching == Some(true)),
            ("port_mapping", self.port_mapping),
            ("transport_fallback", self.transport_fallback.is_some()),
        ];
        for (name, is_asked) in bypasses {
            check.require(
                !is_asked || self.endpoint.dialer.is_none(),
                format_args!("{name} would go around the closure of dial_with; remove one of the two"),
            );
        }
        check.finish()
    }

    fn prepare(mut self, runtime: Arc<dyn Runtime>) -> Result<Prepared, BuildError> {
        self.validate()?;
        let has_dialer = self.endpoint.dialer.is_some();
        let runtime = if has_dialer { Arc::new(Confined(runtime)) } else { runtime };
        self.nat.hole_punching = self.hole_punching.unwrap_or(!has_dialer);

        let limits = self.limits;
        let recovered = self.storage.as_ref().map_or(Ok(Recovered::default()), |storage| storage.recover())?;
        let endpoint = self.endpoint.build(runtime.clone());
        let (mut core, recollection) = restore(self.config, endpoint.credentials.peer_id(), &*runtime, recovered)?;
        core.set_dialable(endpoint.dialable());
        if has_dialer {
            core.delegate_names();
        }
        if endpoint.has(Transport::Quic) {
            core.enable_quic();
        }
        if let Some(delay) = self.transport_fallback {
            core.set_transport_fallback(delay);
        }

        if let Some(tls) = endpoint.websocket.tls() {
            let runtime = runtime.clone();
            tls.set_spawn_blocking(Arc::new(move |work| runtime.spawn_blocking(work)));
        }
        core.enable_websocket(endpoint.websocket.clone());
        core.enable_circuits();
        self.nat.introduce_to(&mut core);
        core.report_failed_handshakes();
        let is_whole = recollection.set_aside.is_none()
            && recollection.restored == Restored { peers: recollection.restored.peers, ..Restored::default() };
        let persister = Persister::new(self.storage, limits.store_interval, runtime.now(), core.revision(), is_whole);
        let node = Arc::new(NodeShared::new(endpoint, core, &persister, limits));
        Ok(Prepared {
            node,
            persister,
            recollection,
            nat: self.nat,
            port_mapping: self.port_mapping,
            propagator: self.propagator,
        })
    }
}

/// A node whose task was not spawned yet.
struct Prepared {
    node: Arc<NodeShared>,
    persister: Persister,
    recollection: Recollection,
    nat: NatConfig,
    port_mapping: bool,
    propagator: Option<Propagator>,
}

impl Prepared {
    fn start<T>(self, setup: impl FnOnce(&Node) -> T) -> (Node, T) {
        let node = Node::new(self.node.clone(), self.recollection);
        if let Some(propagator) = self.propagator {
            node.extension::<std::sync::OnceLock<Propagator>>().get_or_init(|| propagator);
        }
        let outcome = setup(&node);

        // First, because a stored peer with a circuit address would start it with the defaults.
        if self.nat != NatConfig::default() {
            node.start_nat(self.nat);
        }
        if self.port_mapping {
            node.start_port_mapping();
        }
        self.node.endpoint.tasks.spawn_unpin("node", NodeTask::new(self.node.clone(), self.persister));
        (node, outcome)
    }
}

/// The result of reading a node's storage.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Recollection {
    /// Set if the storage was damaged, so that bans may be lost. Holds the path of the damaged file or of its copy, and
    /// what is wrong with it.
    pub set_aside: Option<(PathBuf, String)>,
    /// The lines that could not be read; all others were. Empty if none could be read.
    pub unread: Vec<UnreadLines>,
    /// What was restored of the address book, and what was left out.
    pub restored: Restored,
}

fn restore(
    config: Config,
    local: PeerId,
    runtime: &dyn Runtime,
    Recovered { snapshot, damage }: Recovered,
) -> Result<(Core, Recollection), InvalidConfig> {
    let now = runtime.now();
    let wall = wall_time_of(runtime);
    let (core, restored) = Core::restored(config, local, now, runtime.seed(), snapshot, wall)?;
    let Damage { set_aside, why, unread } = match damage {
        Some(damage) => damage,
        None => return Ok((core, Recollection { restored, ..Recollection::default() })),
    };
    Ok((core, Recollection { set_aside: Some((set_aside, why)), unread, restored }))
}

impl NodeLimits {
    fn check(&self, check: &mut Checker) {
        let counts = [
            ("max_waiting_streams", self.max_waiting_streams),
            ("max_waiting_streams_per_connection", self.max_waiting_streams_per_connection),
            ("max_waiting_handshakes", self.max_waiting_handshakes),
        ];
        check.nonzero(counts);
        check.nonzero([("store_interval", self.store_interval)]);
    }
}

impl fmt::Debug for NodeBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let endpoint = &self.endpoint;
        f.debug_struct("NodeBuilder")
            .field("identity", &endpoint.identity)
            .field("connection_config", &endpoint.config)
            .field("own_handshake", &endpoint.own_handshake)
            .field("dial_security", &endpoint.dial_security)
            .field("congestion", &endpoint.congestion)
            .field("tls", &endpoint.has_tls)
            .field("quic", &endpoint.has_quic.unwrap_or(endpoint.dialer.is_none()))
            .field("websocket", &endpoint.websocket)
            .field("serve_perf", &endpoint.max_perf_download)
            .field("agent_version", &endpoint.agent_version)
            .field("protocol_version", &endpoint.protocol_version)
            .field("noise_protocol", &endpoint.noise_protocol)
            .field("swarm_key", &endpoint.swarm_key)
            .field("provider", &endpoint.provider.as_ref().map(|_| ..))
            .field("dangerous_key_log", &endpoint.key_log.as_ref().map(|_| ..))
            .field("config", &self.config)
            .field("limits", &self.limits)
            .field("nat", &self.nat)
            .field("hole_punching", &self.hole_punching.unwrap_or(endpoint.dialer.is_none()))
            .field("port_mapping", &self.port_mapping)
            .field("transport_fallback", &self.transport_fallback)
            .field("storage", &self.storage.as_ref().map(|_| ..))
            .field("propagate_traces", &self.propagator)
            .finish_non_exhaustive()
    }
}
