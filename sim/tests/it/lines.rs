//! One stream on a long or lossy line.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    Identity, ProtocolId,
    connection::{Config, Congestion},
    multiaddr::Transport::{self, Quic, Tcp},
    yamux::{self, MemoryLimits, MemoryPool},
};
use septa_driver::{Connection, Node, node::IncomingStreams};
use septa_sim::{FastCrypto, LinkOptions, Simulation, plan::Plan};

const PROTOCOL: ProtocolId = ProtocolId::from_static("/upload/1");
const MIB: usize = 1024 * 1024;
/// The data repeats after this prime, so that misplaced data differs.
const PERIOD: usize = 65_521;

/// A line with a queue of one round trip.
#[derive(Clone, Copy)]
struct Line {
    mbit: u64,
    round_trip: Duration,
}

const LONG: Line = Line { mbit: 500, round_trip: Duration::from_millis(200) };
const SHORT: Line = Line { mbit: 30, round_trip: Duration::from_millis(50) };

impl Line {
    fn bytes_per_round_trip(self) -> usize {
        self.mbit as usize * 125 * self.round_trip.as_millis() as usize
    }

    fn link(self) -> LinkOptions {
        LinkOptions {
            latency: self.round_trip / 2,
            bandwidth: Some(self.mbit * 125_000),
            capacity: self.bytes_per_round_trip(),
            ..LinkOptions::default()
        }
    }
}

/// An endless upload, whose content the receiver checks.
struct Upload {
    line: Line,
    received: Arc<AtomicUsize>,
    connections: [Connection; 2],
    _nodes: [Node; 2],
    simulation: Simulation,
}

impl Upload {
    fn start(line: Line, transport: Transport, congestion: Option<Congestion>, memory: &MemoryPool) -> Self {
        let simulation = Simulation::new(1);
        simulation.forbid_panics();
        simulation.set_provider(Arc::new(FastCrypto));
        simulation.set_max_steps(100_000_000);
        simulation.set_link(line.link());

        let mut sender = Node::builder(Identity::from_ed25519_seed([1; 32]));
        if let Some(congestion) = congestion {
            sender = sender.congestion(congestion);
        }
        let sender = sender.build(simulation.host("sender")).unwrap();
        let yamux = Arc::new(yamux::Config { memory: memory.clone(), ..Default::default() });
        let receiver = Node::builder(Identity::from_ed25519_seed([2; 32]))
            .connection_config(Config { yamux, ..Config::default() });
        let receiver = receiver.build(simulation.host("receiver")).unwrap();

        let addr = transport.at((simulation.ip(2), 4001).into());
        let streams = receiver.accept(PROTOCOL).unwrap();
        let addr = simulation.block_on(receiver.bind(&addr)).unwrap().unwrap();
        let near = simulation.block_on(sender.connect_to(&addr)).unwrap().unwrap();
        let is_connected = || receiver.connection(&sender.peer_id()).is_some();
        assert!(simulation.run_until(2 * line.round_trip, line.round_trip / 10, is_connected).unwrap());
        let far = receiver.connection(&sender.peer_id()).unwrap();

        let received = Arc::<AtomicUsize>::default();
        simulation.spawn("send", send(near.clone()));
        simulation.spawn("receive", receive(streams, received.clone()));
        Self { line, received, connections: [near, far], _nodes: [sender, receiver], simulation }
    }

    fn play(&self, fault: &str) {
        let plan: Plan = format!("seed 1\nat 0s for {fault}\n").parse().unwrap();
        self.simulation.play(&plan.faults).unwrap();
    }

    /// Runs for some round trips, and returns the share of the line that the reader has got in them.
    fn run(&self, round_trips: u32) -> f64 {
        let before = self.received.load(Relaxed);
        self.simulation.run_for(self.line.round_trip * round_trips).unwrap();
        assert_eq!(self.connections[1].close_reason(), None);

        let received = self.received.load(Relaxed) - before;
        received as f64 / self.line.bytes_per_round_trip() as f64 / f64::from(round_trips)
    }
}

fn pattern() -> Vec<u8> {
    (0..PERIOD).map(|index| (index % 251) as u8).collect()
}

async fn send(connection: Connection) {
    let mut stream = connection.open_stream(&[PROTOCOL]).await.unwrap();
    let pattern = Bytes::from(pattern());
    while stream.write_chunk(&mut pattern.clone()).await.is_ok() {}
}

async fn receive(mut streams: IncomingStreams, received: Arc<AtomicUsize>) {
    let mut stream = streams.next().await.unwrap().stream;
    let pattern = pattern().repeat(2);
    while let Ok(Some(chunk)) = stream.read_chunk().await {
        for part in chunk.chunks(PERIOD) {
            let offset = received.fetch_add(part.len(), Relaxed);
            assert!(pattern[offset % PERIOD..].starts_with(part), "wrong data at {offset}");
        }
    }
}

#[test]
fn one_stream_fills_500_mbit_at_200_ms() {
    let round_trips = if crate::is_full() { 100 } else { 2 };
    for transport in [Quic, Tcp] {
        let memory = MemoryPool::default();
        let upload = Upload::start(LONG, transport, None, &memory);
        upload.run(14);

        let share = upload.run(round_trips);
        println!("{transport:?}: {share:.2} with {} MiB", memory.lent() / MIB);
        assert!(share >= 0.8);
        assert!(memory.lent() <= 32 * MIB);
    }
}

#[test]
fn a_fast_connection_stops_borrowing_once_half_of_the_pool_is_lent() {
    let memory = MemoryPool::new(MemoryLimits { window_loans: 7 * MIB, ..MemoryLimits::default() });
    let upload = Upload::start(LONG, Quic, None, &memory);
    upload.run(16);
    assert_eq!(memory.lent(), 4 * MIB);
}

#[test]
fn a_stream_outlasts_thousands_of_gaps() {
    let upload = Upload::start(LONG, Quic, None, &MemoryPool::default());
    upload.run(16);
    upload.play("200ms udp 1 loss percent=40");
    upload.run(2);

    // More than a window, so every gap was filled.
    let share = upload.run(5);
    assert!(share > 0.3, "{share}");
}

#[test]
fn bbr_fills_a_lossy_line_and_replays_from_its_seed() {
    let run = |congestion| {
        let upload = Upload::start(SHORT, Quic, congestion, &MemoryPool::default());
        upload.play("600s udp 1 loss percent=1");
        upload.run(20);
        (upload.run(40), upload.simulation.trace())
    };

    let (cubic, _) = run(None);
    let (bbr, trace) = run(Some(Congestion::Bbr));
    println!("Cubic {cubic:.2}, BBR {bbr:.2}");
    assert!(cubic < 0.3 && bbr >= 0.8);

    // BBR draws one of seven values from the system's randomness, which must have no effect.
    for _ in 0..if crate::is_full() { 20 } else { 2 } {
        assert_eq!(run(Some(Congestion::Bbr)).1, trace);
    }
}
