//! A mesh of nodes that periodically send a message to a random neighbour.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use septa_core::{
    Connection, ConnectionId, Instant, Multiaddr, PeerId, ProtocolId, Role, Seed, SeedStream,
    connection::{Event, ReadError, StreamId},
    crypto::Provider,
    node::Intent,
};

use super::{direct, identity};
use crate::{
    FastCrypto, Simulation, Stalled,
    direct::{Application, Context, Counts, Direct, Setup},
};

const MESSAGES: ProtocolId = ProtocolId::from_static("/septa-sim/messages");
/// The length of each message. It holds the sender, and bytes derived from the sender and the sequence number.
const MESSAGE_LEN: usize = 64;
/// The virtual time of one call into the simulation.
const SLICE: Duration = Duration::from_secs(1);

/// The size and the traffic of a mesh.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of nodes, which must exceed [`degree`](Self::degree). Default: 50.
    pub nodes: usize,
    /// The number of neighbours of each node, which must be even. Each node dials half of them. Default: 8.
    pub degree: usize,
    /// The time between two messages of a node. Default: 100 ms.
    pub interval: Duration,
    /// How long messages are sent, in virtual time. Default: 60 s.
    pub length: Duration,
    /// The ciphers of all nodes. Default: [`FastCrypto`].
    pub provider: Arc<dyn Provider>,
    /// Whether the nodes are [checked](Direct::checked) during the run, which is slower. Default: false.
    pub is_checked: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            nodes: 50,
            degree: 8,
            interval: Duration::from_millis(100),
            length: Duration::from_secs(60),
            provider: Arc::new(FastCrypto),
            is_checked: false,
        }
    }
}

/// The counters of a mesh.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Outcome {
    /// Messages that were sent.
    pub sent: u64,
    /// Messages that arrived intact and in order.
    pub received: u64,
    /// The counters of all connections.
    pub counts: Counts,
}

/// Connects the nodes and lets them send for [`Options::length`].
///
/// Messages in flight then get one more second, and the [`Outcome`] shows whether all arrived. Each connection carries
/// its messages on one long-lived stream.
///
/// Uses the link settings of the simulation.
///
/// # Errors
/// A message was corrupted or reordered, or a connection was lost.
pub fn run(simulation: &Simulation, options: &Options) -> Result<Outcome, Stalled> {
    let mesh = Mesh::start(simulation, options);
    let until = simulation.now().saturating_add(options.length);
    while simulation.now() < until {
        simulation.run_for(SLICE.min(until.saturating_duration_since(simulation.now())))?;
    }
    mesh.shared.stop();
    simulation.run_for(SLICE)?;
    Ok(mesh.outcome())
}

/// A running mesh.
#[derive(Debug)]
pub struct Mesh {
    direct: Direct,
    shared: Arc<Shared>,
}

/// The state that all nodes share.
#[derive(Debug, Default)]
struct Shared {
    sent: AtomicU64,
    received: AtomicU64,
    has_stopped: AtomicBool,
}

impl Shared {
    fn stop(&self) {
        self.has_stopped.store(true, Ordering::Relaxed);
    }

    fn has_stopped(&self) -> bool {
        self.has_stopped.load(Ordering::Relaxed)
    }

    fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }
}

impl Mesh {
    /// Starts the nodes. They connect as the simulation runs.
    pub fn start(simulation: &Simulation, options: &Options) -> Self {
        let direct = direct(simulation, options.is_checked);
        let shared = Arc::new(Shared::default());
        let hosts: Vec<_> = (0..options.nodes).map(|number| simulation.host(&format!("node {number}"))).collect();
        let addr = |number: usize| {
            let host = u32::try_from(number + 1).unwrap_or(u32::MAX);
            SocketAddr::new(simulation.ip(host), 4001)
        };
        let peers: Vec<PeerId> = (0..options.nodes).map(|number| identity(number).peer_id()).collect();
        for (number, host) in hosts.iter().enumerate() {
            let setup = Setup {
                provider: simulation.readable(options.provider.clone()),
                listen: vec![addr(number)],
                ..Setup::serving(identity(number), &[MESSAGES])
            };
            let targets =
                neighbours(number, options).map(|other| (peers[other], Multiaddr::from_socket_addr(addr(other))));
            let mut seed = [0; 32];
            seed[..8].copy_from_slice(&(number as u64).to_be_bytes());
            let member = Member {
                number: number as u64,
                interval: options.interval,
                // Spreads the nodes over the interval.
                next: simulation.now().saturating_add(options.interval.mul_f64(number as f64 / options.nodes as f64)),
                targets: targets.collect(),
                rng: Seed::from_bytes(seed).public_stream(),
                // No spare capacity, because there are thousands of nodes.
                flows: Vec::with_capacity(options.degree),
                shared: shared.clone(),
            };
            direct.start(host, setup, member).expect("the defaults are valid");
        }
        Self { direct, shared }
    }

    /// Returns the current counters.
    pub fn outcome(&self) -> Outcome {
        Outcome { sent: self.shared.sent(), received: self.shared.received(), counts: self.direct.counts() }
    }
}

/// Returns the half of its neighbours that a node dials. The other half dials it.
fn neighbours(number: usize, options: &Options) -> impl Iterator<Item = usize> {
    let (nodes, half) = (options.nodes, options.degree / 2);
    // The distances are distinct, and short enough that no two nodes dial each other.
    (0..half).map(move |k| (number + 1 + k * (nodes / (options.degree + 1))) % nodes)
}

/// One node of the mesh.
struct Member {
    number: u64,
    interval: Duration,
    next: Instant,
    targets: Vec<(PeerId, Multiaddr)>,
    rng: SeedStream,
    /// One for each connected neighbour; few enough for a linear search.
    flows: Vec<Flow>,
    shared: Arc<Shared>,
}

/// The messages of one connection. Both directions use one stream, which the dialer opens.
struct Flow {
    connection: ConnectionId,
    stream: StreamId,
    sent: u64,
    received: u64,
    /// The sender of the first message, which all later ones must match.
    sender: u64,
    partial: Box<[u8]>,
}

impl Member {
    fn begin(&mut self, cx: &mut Context<'_>, id: ConnectionId, connection: &mut Connection, stream: StreamId) {
        self.flows.push(Flow { connection: id, stream, sent: 0, received: 0, sender: 0, partial: Box::default() });
        self.read(cx, id, connection, stream);
    }

    fn read(&mut self, cx: &mut Context<'_>, id: ConnectionId, connection: &mut Connection, stream: StreamId) {
        let Some(flow) = self.flows.iter_mut().find(|flow| flow.connection == id) else { return };
        let mut buffer = [0; 16 * MESSAGE_LEN];
        loop {
            let kept = flow.partial.len();
            buffer[..kept].copy_from_slice(&flow.partial);
            let count = match connection.stream(stream).read(&mut buffer[kept..]) {
                Ok(count @ 1..) => kept + count,
                Err(ReadError::Blocked) => return,
                other => return cx.report(format!("stream {stream} cannot be read: {other:?}")),
            };
            let (messages, rest) = buffer[..count].as_chunks::<MESSAGE_LEN>();
            for message in messages {
                let claimed = u64::from_le_bytes(*message.first_chunk().unwrap_or(&[0; 8]));
                if flow.received == 0 {
                    flow.sender = claimed;
                }
                flow.received += 1;
                if *message != encode(flow.sender, flow.received) {
                    cx.report(format!("message {} of a neighbour has the wrong content: {message:?}", flow.received));
                }
            }
            self.shared.received.fetch_add(messages.len() as u64, Ordering::Relaxed);
            flow.partial = rest.into();
        }
    }

    fn send(&mut self, cx: &mut Context<'_>) {
        let Some(count) = (self.flows.len() as u64).checked_sub(1) else { return };
        let chosen = usize::try_from(self.rng.next_u64() % (count + 1)).unwrap_or(0);
        let flow = &mut self.flows[chosen];
        let Some(connection) = cx.connection(flow.connection) else { return };
        flow.sent += 1;
        match connection.stream(flow.stream).write(&encode(self.number, flow.sent)) {
            Ok(MESSAGE_LEN) => drop(self.shared.sent.fetch_add(1, Ordering::Relaxed)),
            other => cx.report(format!("a message cannot be sent: {other:?}")),
        }
    }
}

fn encode(sender: u64, number: u64) -> [u8; MESSAGE_LEN] {
    let mut message = [0; MESSAGE_LEN];
    let mut word = sender;
    for place in message.as_chunks_mut::<8>().0 {
        *place = word.to_le_bytes();
        word = word.rotate_left(17).wrapping_add(number);
    }
    message
}

impl Application for Member {
    fn started(&mut self, cx: &mut Context<'_>) {
        let now = cx.now();
        for (peer, addr) in std::mem::take(&mut self.targets) {
            if let Err(error) = cx.node().add_peer(now, peer, &[addr], Intent::Persistent) {
                cx.report(format!("the peer cannot be added: {error}"));
            }
        }
        cx.set_timer(Some(self.next));
    }

    fn connection_event(&mut self, cx: &mut Context<'_>, id: ConnectionId, connection: &mut Connection, event: Event) {
        match event {
            Event::Ready if connection.role() == Role::Dialer => match connection.open(cx.now(), &[MESSAGES]) {
                Ok(stream) => self.begin(cx, id, connection, stream),
                Err(error) => cx.report(format!("no stream can be opened: {error}")),
            },
            Event::Incoming => {
                while let Some(stream) = connection.accept() {
                    self.begin(cx, id, connection, stream);
                }
            }
            Event::Readable { id: stream } => self.read(cx, id, connection, stream),
            Event::Closed => cx.report(format!("the connection was closed: {:?}", connection.close_reason())),
            _ => {}
        }
    }

    fn timer(&mut self, cx: &mut Context<'_>) {
        if self.shared.has_stopped() {
            return;
        }
        self.send(cx);
        self.next = self.next.saturating_add(self.interval);
        cx.set_timer(Some(self.next));
    }
}
