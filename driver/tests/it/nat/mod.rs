//! Nodes behind NATs, and their relays, on an Internet with a latency of 20 ms.

mod by_hand;
mod by_id;
mod draining;
mod fallback;
mod handover;
mod latency;
mod limited;
mod memory;
mod on_hosts;
mod port_mapping;
mod punching;
mod reachability;
mod relay_limits;
mod restarts;

use std::{
    cell::{Cell, RefCell},
    net::{IpAddr, Ipv4Addr},
    ops::Deref,
    sync::Arc,
    time::Duration,
};

use futures_util::future::{Either, select};
use septa_contract::world::{ECHO, echo};
use septa_core::{Identity, Instant, Multiaddr};
use septa_driver::{
    Node, NodeBuilder, Stream,
    nat::RelayConfig,
    node::{Event, EventFilter, EventKind, Subscription},
    runtime::Runtime,
};
use septa_sim::{FastCrypto, Filtering, LinkOptions, Mapping, NatOptions, Order, Simulation};

const PORT: u16 = 4001;
const LATENCY: Duration = Duration::from_millis(20);
const SECOND: Duration = Duration::from_secs(1);

const HOME: NatOptions = NatOptions {
    mapping: Mapping::KeepPort,
    filtering: Filtering::AddressAndPort,
    lifetime: Duration::from_secs(120),
    forwarded: None,
};
const CARRIER: NatOptions = NatOptions { mapping: Mapping::PerPort, ..HOME };
const FORWARDED: NatOptions = NatOptions { forwarded: Some(PORT), ..HOME };
const SYMMETRIC: NatOptions = NatOptions { mapping: Mapping::PerDestination, ..HOME };

/// The settings of a relay that serves any peer without limits on time and bytes.
fn unlimited() -> RelayConfig {
    RelayConfig { circuit_duration: None, circuit_bytes: None, ..RelayConfig::default() }
}

struct Internet {
    simulation: Simulation,
    hosts: Cell<u32>,
    nodes: RefCell<Vec<Node>>,
}

/// A node that listens on [`PORT`].
struct TestNode {
    node: Node,
    /// Its public address with its id. Behind a NAT, that is the router's.
    addr: Multiaddr,
    /// Its address within its home, without its id.
    private: Multiaddr,
}

impl Internet {
    /// Runs a case with tasks in order. Then shuts all nodes down, and checks that no task is left.
    fn run<T>(case: impl AsyncFnOnce(&Self) -> T) -> T {
        Self::run_seeded(0, case)
    }

    /// Works like [`run`](Self::run). With another seed than 0, tasks run in random order.
    fn run_seeded<T>(seed: u64, case: impl AsyncFnOnce(&Self) -> T) -> T {
        let simulation = Simulation::with_order(seed, if seed == 0 { Order::Fifo } else { Order::Seeded });
        // With this capacity, only the windows of streams hold a writer back.
        simulation.set_link(LinkOptions { latency: LATENCY, capacity: 1 << 30, ..LinkOptions::default() });
        simulation.set_provider(Arc::new(FastCrypto));
        simulation.forbid_panics();
        let internet = Self { simulation, hosts: Cell::new(0), nodes: RefCell::default() };
        let whole = async {
            let outcome = internet.within(3600 * SECOND, case(&internet)).await.expect("the case hangs");
            for node in internet.nodes.take().into_iter().rev() {
                let _ = node.shutdown_gracefully(30 * SECOND).await;
                assert_eq!((node.live_tasks(), node.stats().connections, node.health().panicked_tasks), (0, 0, 0));
            }
            outcome
        };
        internet.simulation.block_on(whole).unwrap()
    }

    /// Returns `None` if `future` takes longer than `time`.
    async fn within<T>(&self, time: Duration, future: impl Future<Output = T>) -> Option<T> {
        match select(Box::pin(future), Box::pin(self.sleep(time))).await {
            Either::Left((outcome, _)) => Some(outcome),
            Either::Right(_) => None,
        }
    }

    fn since(&self, start: Instant) -> Duration {
        self.now().saturating_duration_since(start)
    }

    /// Returns the number that the next host will have.
    fn next_host(&self) -> u32 {
        self.hosts.get() + 1
    }

    fn add_host(&self) -> Arc<dyn Runtime> {
        self.hosts.set(self.next_host());
        self.host(&format!("host {}", self.hosts.get()))
    }

    async fn public(&self, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> TestNode {
        self.start(self.make_public(self.next_host()), configure).await
    }

    async fn behind(&self, router: NatOptions, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> TestNode {
        self.start(self.add_router(router, &[self.next_host()]).ip(), configure).await
    }

    async fn relay(&self, config: RelayConfig) -> TestNode {
        self.public(|node| node.serve_relay(config)).await
    }

    /// Starts a node on the next host, which the Internet sees at `ip`.
    async fn start(&self, ip: IpAddr, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> TestNode {
        let private = tcp(self.ip(self.next_host()));
        let runtime = self.add_host();
        let node = configure(Node::builder(Identity::generate(runtime.seed()))).build(runtime).unwrap();
        self.nodes.borrow_mut().push(node.clone());
        node.bind(&tcp(Ipv4Addr::UNSPECIFIED.into())).await.unwrap();
        TestNode { addr: tcp(ip).with_peer(node.peer_id()).unwrap(), private, node }
    }
}

impl Deref for Internet {
    type Target = Simulation;

    fn deref(&self) -> &Simulation {
        &self.simulation
    }
}

impl TestNode {
    /// Returns a setting that makes a node reserve at this relay.
    fn as_relay(&self) -> impl Fn(NodeBuilder) -> NodeBuilder {
        |node| node.relays([self.addr.clone()])
    }

    /// Waits for a reservation, and returns the address through that relay.
    async fn circuit(&self) -> Multiaddr {
        self.relay_addrs().await.unwrap().remove(0)
    }

    fn path_events(&self) -> Subscription {
        self.subscribe(EventFilter::new().kind(EventKind::PathChanged).kind(EventKind::StaysRelayed))
    }

    fn serve_echo(&self) {
        let (mut streams, runtime) = (self.accept(ECHO).unwrap(), self.runtime().clone());
        let serving = async move {
            while let Some(inbound) = streams.next().await {
                runtime.spawn("echo", Box::pin(echo(inbound.stream)));
            }
        };
        self.runtime().spawn("echo server", Box::pin(serving));
    }
}

impl Deref for TestNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

fn tcp(ip: IpAddr) -> Multiaddr {
    Multiaddr::from_socket_addr((ip, PORT).into())
}

fn waiting(events: &mut Subscription) -> Vec<Event> {
    std::iter::from_fn(|| events.try_next()).collect()
}

/// Sends a word to a peer that echoes, and reads it back. The stream stays open.
async fn assert_echoes(stream: &mut Stream) {
    stream.send(b"hello").await.unwrap();
    assert_eq!(stream.read_chunk().await.unwrap().unwrap(), &b"hello"[..]);
}
