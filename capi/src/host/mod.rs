//! A host in the types that every language has, and its life from creation to shutdown.

mod abandoning;
mod absent;
mod channels;
mod delivery;
#[cfg(not(target_os = "unknown"))]
mod dht;
mod losses;
mod machines;
mod mailboxes;
mod messages;
#[cfg(not(target_os = "unknown"))]
mod network;
mod opening;
#[cfg(target_os = "unknown")]
mod page;
mod peer_ids;
mod peers;
mod polling;
#[cfg(all(unix, feature = "capi"))]
mod pump;
mod relays;
mod requests;
#[cfg(not(target_os = "unknown"))]
mod sockets;
mod streams;
#[cfg(not(target_os = "unknown"))]
mod system;
mod topics;
#[cfg(not(target_os = "unknown"))]
mod udp;

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::Arc,
    time::Duration,
};

use septa_core::{
    Identity, Instant, PeerId, ProtocolId, Seed,
    host::{self, MachineId},
    protocol::{identify, ping},
};
use septa_mesh::topics::Mesh;
use zeroize::Zeroizing;

#[cfg(not(target_os = "unknown"))]
pub use dht::DhtMode;
#[cfg(target_os = "unknown")]
use page as platform;
pub use peers::InfoField;
#[cfg(not(target_os = "unknown"))]
use system as platform;

use crate::{
    ErrorKind, Output, Result,
    address::{parse, parse_address},
    settings::Settings,
};

/// Maximum number of served protocols, and of names of channels and requests. Bounds the size of identify, which any
/// peer can request.
pub const MAX_PROTOCOLS: usize = 128;
/// Maximum number of announced addresses. Bounds the size of identify, which any peer can request.
pub const MAX_ANNOUNCED: usize = 32;
/// Maximum number of unanswered lookups; beyond it, the oldest is forgotten. Stops redials from filling the memory of a
/// program whose resolver never answers.
pub const MAX_LOOKUPS: usize = 4096;
/// Whether the build has channels, requests, topics and relays. Tests of it let the compiler drop their code.
const HAS_MACHINES: bool = cfg!(any(not(target_os = "unknown"), feature = "web-machines"));

/// A libp2p node without I/O. Each method has the contract of the function of the same name in `septa.h`.
///
/// `now` is nanoseconds on a monotonic clock, below 2^63. After any call, [`poll`](Self::poll) until it returns `None`,
/// and then wait for at most [`timeout`](Self::timeout).
///
/// # Errors
/// Calls about sockets, peers and streams fail with [`State`](ErrorKind::State) before [`start`](Self::start), with
/// [`Unknown`](ErrorKind::Unknown) for a stale handle, and with [`Invalid`](ErrorKind::Invalid) for text that cannot be
/// parsed.
pub struct Host {
    identity: Arc<Identity>,
    #[cfg(not(target_os = "unknown"))]
    network: network::Network,
    seed: Seed,
    settings: Settings,
    discovery: topics::Discovery,
    /// The index is the protocol's number.
    protocols: Vec<ProtocolId>,
    info: identify::Info,
    /// The Unix time at the creation, which numbers the signed records. Zero with a seed, so that a test repeats.
    created: Duration,
    running: Option<Running>,
}

/// The state of a started host.
struct Running {
    core: septa_core::Host,
    /// The latest `now` seen.
    now: Instant,
    /// The sockets that the program knows, by the bits of their connection id. The node's limits bound them.
    sockets: BTreeMap<u64, platform::Socket>,
    /// Sockets that have room for their rest, each at most once.
    #[cfg(not(target_os = "unknown"))]
    flushable: VecDeque<u64>,
    #[cfg(not(target_os = "unknown"))]
    udp: udp::Udp,
    #[cfg(all(unix, feature = "capi"))]
    own_sockets: pump::OwnSockets,
    #[cfg(not(target_os = "unknown"))]
    lookups: BTreeMap<u64, (septa_core::node::AttemptId, septa_core::Multiaddr)>,
    /// By handle, which is also the stream's tag in the core.
    streams: BTreeMap<u64, streams::Held>,
    opening: Option<opening::Opening>,
    max_held_streams: usize,
    max_message_len: usize,
    last_handle: u64,
    identity: Arc<Identity>,
    /// For the machines that start later.
    seed: Seed,
    /// The time of the start, and the Unix time that stands for it.
    started: (Instant, Duration),
    nat: septa_nat::Config,
    relays: Option<relays::Relays>,
    discovery: topics::Discovery,
    mesh: Option<host::Running<Mesh>>,
    /// The handles of channels, names of requests and DHTs.
    named: Vec<(ProtocolId, u64)>,
    mailboxes: mailboxes::Mailboxes,
    peer_ids: peer_ids::PeerIds,
    absent: absent::AbsentPeers,
    losses: septa_core::node::Losses,
    /// See [`Host::set_takes_reports`].
    takes_reports: bool,
    #[cfg(not(target_os = "unknown"))]
    queries: dht::Queries,
    /// The machine whose events are being taken.
    announcing: Option<MachineId>,
    /// Outputs that come before any other: one for each event of the core, and one for each loss that a call has met.
    pending: VecDeque<Output>,
    phase: machines::Phase,
}

impl Host {
    fn create(key: Option<&[u8]>, mut seed: Seed, created: Duration, settings: Settings) -> Result<Self> {
        // A page does not download the code that signs with secp256k1.
        let decode =
            if cfg!(target_os = "unknown") { Identity::from_ed25519_protobuf } else { Identity::from_protobuf };
        let identity = match key {
            Some(key) => decode(key)
                .map_err(|error| ErrorKind::Invalid.because(format_args!("the key cannot be used: {error}")))?,
            None => Identity::generate(seed.child("identity")),
        };
        let info = identify::Info {
            agent_version: Some(concat!("septa/", env!("CARGO_PKG_VERSION")).to_owned()),
            protocol_version: Some("ipfs/0.1.0".to_owned()),
            ..identify::Info::default()
        };
        Ok(Self {
            identity: Arc::new(identity),
            #[cfg(not(target_os = "unknown"))]
            network: network::Network::default(),
            seed,
            settings,
            discovery: topics::Discovery::default(),
            protocols: Vec::new(),
            info,
            created,
            running: None,
        })
    }

    /// Returns the private key, as an identity file of the `septa` program holds it.
    pub fn key(&self) -> Zeroizing<Vec<u8>> {
        self.identity.to_protobuf()
    }

    /// Returns the id of this node.
    pub fn peer_id(&self) -> PeerId {
        self.identity.peer_id()
    }

    /// Changes one of the settings that `septa.h` lists, before the start.
    pub fn set(&mut self, name: &str, value: u64) -> Result<()> {
        self.check_not_started()?;
        self.settings.set(name, value)
    }

    /// Lets peers open streams for a protocol, before or after the start. Returns its number, which counts from 0.
    pub fn serve(&mut self, protocol: &str) -> Result<usize> {
        let protocol = parse(protocol, "a protocol")?;
        if [ping::PROTOCOL, identify::PROTOCOL, identify::PUSH_PROTOCOL].contains(&protocol) {
            return Err(ErrorKind::Invalid.because(format_args!("the host serves {protocol} itself")));
        }
        if let Some(number) = self.protocols.iter().position(|served| *served == protocol) {
            return Ok(number);
        }
        if HAS_MACHINES && self.running.as_ref().is_some_and(|running| running.is_served_by_machine(&protocol)) {
            return Err(ErrorKind::Invalid.because(format_args!("the host serves {protocol} itself")));
        }
        let number = self.protocols.len();
        if number == MAX_PROTOCOLS {
            return Err(ErrorKind::Limit.because(format_args!("a host serves at most {MAX_PROTOCOLS} protocols")));
        }
        self.protocols.push(protocol);
        if let Some(running) = &mut self.running {
            running.core.serve(running.now, &self.protocols.iter().cloned().collect());
        }
        Ok(number)
    }

    /// Replaces the listen addresses that identify tells peers, before or after the start.
    pub fn announce(&mut self, addresses: impl IntoIterator<Item: AsRef<str>>) -> Result<()> {
        let mut parsed = Vec::new();
        for address in addresses {
            if parsed.len() == MAX_ANNOUNCED {
                return Err(
                    ErrorKind::Limit.because(format_args!("a host announces at most {MAX_ANNOUNCED} addresses"))
                );
            }
            parsed.extend(parse_address(address.as_ref())?.without_peer());
        }
        self.info.listen_addrs = parsed;
        self.publish_info()
    }

    /// Starts the host, once. If the settings cannot work, the error names them and they can still be changed.
    pub fn start(&mut self, now: u64) -> Result<()> {
        self.check_not_started()?;
        let now = instant(now)?;
        let mut config = self.settings.connection();
        config.protocols = self.protocols.iter().cloned().collect();

        let builder = septa_core::Host::builder(self.identity.clone(), self.seed.child("host"))
            .config(self.settings.node())
            .connection_config(config);
        #[cfg(not(target_os = "unknown"))]
        let (builder, udp) = self.with_tls(self.network.configure(builder));
        let mut core = builder.build(now).map_err(|errors| ErrorKind::Invalid.because(errors))?;

        #[cfg(not(target_os = "unknown"))]
        if let Some(has_several) = self.settings.several_sockets {
            core.set_several_sockets(has_several);
        }
        #[cfg(not(target_os = "unknown"))]
        core.node_mut().enable_websocket(Default::default());
        #[cfg(target_os = "unknown")]
        core.node_mut().delegate_websocket();
        core.node_mut().set_dialable(platform::is_dialable);
        // The credentials are those of this identity.
        let _ = core.sign_addrs(now, self.created, self.identity.clone());

        let mut running = Running {
            core,
            now,
            sockets: BTreeMap::new(),
            #[cfg(not(target_os = "unknown"))]
            flushable: VecDeque::new(),
            #[cfg(not(target_os = "unknown"))]
            lookups: BTreeMap::new(),
            streams: BTreeMap::new(),
            opening: None,
            max_held_streams: self.settings.max_held_streams,
            max_message_len: self.settings.max_message_len,
            last_handle: 0,
            identity: self.identity.clone(),
            seed: self.seed.child("machines"),
            started: (now, self.created),
            nat: self.settings.nat(),
            relays: None,
            discovery: self.discovery.clone(),
            mesh: None,
            named: Vec::new(),
            mailboxes: mailboxes::Mailboxes::default(),
            peer_ids: peer_ids::PeerIds::default(),
            absent: absent::AbsentPeers::default(),
            losses: septa_core::node::Losses::default(),
            takes_reports: false,
            #[cfg(not(target_os = "unknown"))]
            queries: dht::Queries::default(),
            announcing: None,
            pending: VecDeque::new(),
            phase: machines::Phase::Running,
            #[cfg(not(target_os = "unknown"))]
            udp,
            #[cfg(all(unix, feature = "capi"))]
            own_sockets: pump::OwnSockets::default(),
        };
        if running.nat.relays.is_some() || running.nat.serve_relay.is_some() {
            running.start_nat()?;
        }
        if HAS_MACHINES && (self.discovery.bootstrap.is_some() || self.discovery.interfaces.is_some()) {
            running.start_mesh()?;
        }
        self.running = Some(running);
        self.publish_info()
    }

    /// Waits for every taken request, own call and open stream, delivers the accepted data, and closes all connections.
    ///
    /// [`Output::Dropped`] reports what is left at `timeout`, and [`Stopped`](crate::Event::Stopped) follows.
    pub fn shutdown_gracefully(&mut self, now: u64, timeout: Duration) -> Result<()> {
        let (running, now) = self.at(now)?;
        if let machines::Phase::Running | machines::Phase::Closing = running.phase {
            running.phase = machines::Phase::Closing;
            running.losses.begin_shutdown();
            running.core.shutdown_gracefully(now, timeout);
        }
        Ok(())
    }

    /// Calls [`set_has_handlers`](septa_core::Host::set_has_handlers).
    pub fn set_has_handlers(&mut self, has_handlers: bool) -> Result<()> {
        self.running()?.core.set_has_handlers(has_handlers);
        Ok(())
    }

    /// Returns the current metrics in the text format of Prometheus.
    pub fn metrics(&mut self, now: u64) -> Result<String> {
        let (running, now) = self.at(now)?;
        Ok(running.core.metrics(now).to_string())
    }

    fn publish_info(&mut self) -> Result<()> {
        if let Some(running) = &mut self.running {
            running.core.announce(self.info.clone()).map_err(|error| ErrorKind::Invalid.because(error))?;
        }
        Ok(())
    }

    fn check_not_started(&self) -> Result<()> {
        if self.running.is_some() { Err(ErrorKind::State.because("the host is started already")) } else { Ok(()) }
    }

    #[inline]
    fn running(&mut self) -> Result<&mut Running> {
        self.running.as_mut().ok_or_else(|| ErrorKind::State.because("the host is not started yet"))
    }

    /// Advances the time of a started host.
    #[inline]
    fn at(&mut self, now: u64) -> Result<(&mut Running, Instant)> {
        let running = self.running()?;
        let now = running.now.max(instant(now)?);
        running.now = now;
        Ok((running, now))
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").field("peer_id", &self.peer_id()).finish_non_exhaustive()
    }
}

impl Running {
    fn new_handle(&mut self) -> u64 {
        self.last_handle += 1;
        self.last_handle
    }

    fn unix_time(&self) -> Duration {
        self.started.1.saturating_add(self.now.saturating_duration_since(self.started.0))
    }
}

/// Refuses a negative time that was cast to unsigned. Deadlines after it would saturate and always be due.
#[inline]
fn instant(now: u64) -> Result<Instant> {
    match i64::try_from(now) {
        Ok(_) => Ok(Instant::from_nanos(now)),
        Err(_) => Err(ErrorKind::Invalid.because("now must be below 2^63 nanoseconds")),
    }
}
