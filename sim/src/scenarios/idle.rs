//! Thousands of idle peers that are connected to a few hubs.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use septa_core::{
    Connection, ConnectionId, Instant, Multiaddr, PeerId, ProtocolId, Role,
    connection::Event,
    crypto::Provider,
    node::{self, Intent, Rate, RateLimits},
    yamux::MemoryPool,
};

use super::{direct, identity};
use crate::{
    FastCrypto, Simulation, Stalled,
    direct::{Application, Context, Counts, Direct, Setup},
};

const HELLO: ProtocolId = ProtocolId::from_static("/septa-sim/hello");
/// The virtual time of one call into the simulation.
const SLICE: Duration = Duration::from_secs(1);

/// The number of peers, and how long they stay connected.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of listening nodes, at least 1. Each peer keeps a connection to one of them. Default: 4.
    pub hubs: usize,
    /// The number of dialing nodes. Default: 1000.
    pub peers: usize,
    /// Virtual time from the first dial until all nodes shut down. Default: 120 s.
    pub length: Duration,
    /// The ciphers of all nodes. Default: [`FastCrypto`].
    pub provider: Arc<dyn Provider>,
    /// Whether the nodes are [checked](Direct::checked) during the run, which is slower. Default: false.
    pub is_checked: bool,
    /// The pool for received data that all nodes share. Default: [`MemoryPool::default`].
    pub memory: MemoryPool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            hubs: 4,
            peers: 1000,
            length: Duration::from_secs(120),
            provider: Arc::new(FastCrypto),
            is_checked: false,
            memory: MemoryPool::default(),
        }
    }
}

/// The counters of a run with idle peers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Outcome {
    /// The number of greetings that the hubs received. Each peer sends one after connecting.
    pub hellos: u64,
    /// The sum of [`memory_used`](Connection::memory_used) of all connections, each taken right before its node shut
    /// down.
    pub held: usize,
    /// The counters of all connections.
    pub counts: Counts,
}

/// Connects the peers, which send one greeting each and then stay idle until the shutdown.
///
/// # Errors
/// A connection was lost.
pub fn run(simulation: &Simulation, options: &Options) -> Result<Outcome, Stalled> {
    let crowd = Crowd::start(simulation, options);
    let until = simulation.now().saturating_add(options.length);
    while simulation.now() < until {
        simulation.run_for(SLICE.min(until.saturating_duration_since(simulation.now())))?;
    }
    Ok(crowd.outcome())
}

/// Running hubs and their idle peers.
#[derive(Debug)]
pub struct Crowd {
    direct: Direct,
    hellos: Arc<AtomicU64>,
    held: Arc<AtomicUsize>,
}

impl Crowd {
    /// Starts the hubs and the peers. They connect as the simulation runs.
    pub fn start(simulation: &Simulation, options: &Options) -> Self {
        let direct = direct(simulation, options.is_checked);
        let (hellos, held) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicUsize::new(0)));
        let addr = |number: usize| {
            let host = u32::try_from(number + 1).unwrap_or(u32::MAX);
            SocketAddr::new(simulation.ip(host), 4001)
        };
        let ends = simulation.now().saturating_add(options.length);
        let setup = |number: usize| {
            let mut setup = Setup::serving(identity(number), &[HELLO]);
            setup.provider = simulation.readable(options.provider.clone());
            Arc::make_mut(&mut setup.connection.yamux).memory = options.memory.clone();
            setup
        };
        let hubs: Vec<PeerId> = (0..options.hubs).map(|number| identity(number).peer_id()).collect();
        for number in 0..options.hubs {
            let setup = Setup { listen: vec![addr(number)], node: hub_config(options.peers), ..setup(number) };
            let host = simulation.host(&format!("hub {number}"));
            let member = Member { hub: None, hellos: hellos.clone(), held: held.clone(), ends };
            direct.start(&host, setup, member).expect("there is room");
        }
        for number in options.hubs..options.hubs + options.peers {
            let hub = number % options.hubs;
            let hub = Some((hubs[hub], Multiaddr::from_socket_addr(addr(hub))));
            let member = Member { hub, hellos: hellos.clone(), held: held.clone(), ends };
            direct
                .start(&simulation.host(&format!("peer {number}")), setup(number), member)
                .expect("the defaults are valid");
        }
        Self { direct, hellos, held }
    }

    /// Returns the current counters.
    pub fn outcome(&self) -> Outcome {
        let (hellos, held) = (self.hellos.load(Ordering::Relaxed), self.held.load(Ordering::Relaxed));
        Outcome { hellos, held, counts: self.direct.counts() }
    }
}

/// Returns limits that admit `peers` connections.
fn hub_config(peers: usize) -> node::Config {
    let all = peers.saturating_mul(2).max(1024);
    let raised = |limits: RateLimits| RateLimits {
        overall: Rate { burst: u32::try_from(all).unwrap_or(u32::MAX), interval: Duration::from_millis(1) },
        max_prefixes: all,
        ..limits
    };
    let config = node::Config::default();
    node::Config {
        max_connections: all,
        max_inbound: all,
        max_pending_inbound: all,
        max_prefixes: all,
        high_watermark: all,
        low_watermark: all,
        connect_rates: raised(config.connect_rates),
        handshake_rates: raised(config.handshake_rates),
        ..config
    }
}

/// A hub, or a peer of one.
struct Member {
    hub: Option<(PeerId, Multiaddr)>,
    hellos: Arc<AtomicU64>,
    held: Arc<AtomicUsize>,
    /// When it shuts down.
    ends: Instant,
}

impl Application for Member {
    fn started(&mut self, cx: &mut Context<'_>) {
        let now = cx.now();
        cx.set_timer(Some(self.ends));
        if let Some((peer, addr)) = self.hub.take()
            && let Err(error) = cx.node().add_peer(now, peer, &[addr], Intent::Persistent)
        {
            cx.report(format!("the peer cannot be added: {error}"));
        }
    }

    fn connection_event(&mut self, cx: &mut Context<'_>, _id: ConnectionId, connection: &mut Connection, event: Event) {
        match event {
            Event::Ready if connection.role() == Role::Dialer => {
                let said = connection.open(cx.now(), &[HELLO]).map(|stream| {
                    let finished = connection.stream(stream).finish();
                    connection.stream(stream).release();
                    finished
                });
                if !matches!(said, Ok(Ok(()))) {
                    cx.report(format!("the greeting cannot be sent: {said:?}"));
                }
            }
            Event::Incoming => {
                while let Some(stream) = connection.accept() {
                    let _ = connection.stream(stream).finish();
                    connection.stream(stream).release();
                    self.hellos.fetch_add(1, Ordering::Relaxed);
                }
            }
            Event::Closed if cx.now() >= self.ends => {}
            Event::Closed => cx.report(format!("the connection was closed: {:?}", connection.close_reason())),
            _ => {}
        }
    }

    fn timer(&mut self, cx: &mut Context<'_>) {
        for id in cx.connections() {
            let held = cx.connection(id).map_or(0, |connection| connection.memory_used());
            self.held.fetch_add(held, Ordering::Relaxed);
        }
        cx.end();
    }
}
