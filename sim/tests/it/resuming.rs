//! The services of a node go on when the transport in use is blocked, or its line is slow.

use std::time::Duration;

use septa_core::{
    Identity, Multiaddr, ProtocolId,
    multiaddr::Transport::{self, Quic, Tcp},
};
use septa_driver::{
    Node,
    cluster::{self, Cluster, ClusterOptions},
    dht::{self, Dht},
    mesh::Mesh,
    requests::RequestOptions,
};
use septa_sim::{LinkOptions, Simulation, plan::Plan};

const SECOND: Duration = Duration::from_secs(1);
const FAILOVER: Duration = Duration::from_secs(10);
const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");

/// Two nodes that listen on both transports, and are connected over one.
struct Pair {
    simulation: Simulation,
    nodes: [Node; 2],
    transport: Transport,
}

impl Pair {
    fn new(transport: Transport) -> Self {
        let simulation = Simulation::new(1);
        simulation.set_link(LinkOptions { latency: Duration::from_millis(20), ..LinkOptions::default() });
        let nodes = [1, 2].map(|number| {
            let builder = Node::builder(Identity::from_ed25519_seed([number; 32]));
            builder.build(simulation.host(&format!("node {number}"))).unwrap()
        });

        let pair = Self { simulation, nodes, transport };
        for (host, node) in (1..).zip(&pair.nodes) {
            for transport in [Tcp, Quic] {
                pair.within(SECOND, node.bind(&transport.at((pair.simulation.ip(host), 4001).into()))).unwrap();
            }
        }
        drop(pair.within(SECOND, pair.nodes[1].connect_to(&pair.first_addr())).unwrap());
        pair
    }

    fn first_addr(&self) -> Multiaddr {
        self.transport.at((self.simulation.ip(1), 4001).into()).with_peer(self.nodes[0].peer_id()).unwrap()
    }

    /// Begins a fault once the nodes have settled.
    fn begin(&self, fault: &str) {
        self.simulation.run_for(20 * SECOND).unwrap();
        let plan: Plan = format!("at 0s for 600s {fault}").parse().unwrap();
        self.simulation.play(&plan.faults).unwrap();
        self.simulation.run_for(Duration::from_millis(1)).unwrap();
    }

    fn block(&self) {
        self.begin(if self.transport == Tcp { "block-tcp 2" } else { "block-udp 2" });
    }

    #[track_caller]
    fn within<T>(&self, time: Duration, future: impl Future<Output = T>) -> T {
        let outcome = self.simulation.block_on(self.nodes[0].runtime().timeout(time, future)).unwrap();
        let Ok(value) = outcome else { panic!("not within {time:?} over {}", self.transport) };
        value
    }
}

#[test]
fn gossip_resumes() {
    for pair in [Tcp, Quic].map(Pair::new) {
        let meshes = pair.nodes.each_ref().map(|node| Mesh::builder(node).exchange(false).build().unwrap());
        let topics = meshes.each_ref().map(|mesh| mesh.subscribe("news").unwrap());
        pair.block();

        pair.within(FAILOVER, async {
            for [from, to] in [[0, 1], [1, 0]] {
                while topics[to].try_recv().unwrap().is_none() {
                    topics[from].publish("hello").await.unwrap();
                    pair.simulation.sleep(SECOND / 4).await;
                }
            }
        });
    }
}

#[test]
fn a_cluster_keeps_its_members_and_delivers_a_write() {
    for pair in [Tcp, Quic].map(Pair::new) {
        let options = || ClusterOptions::new("shop", cluster::Key::from_bytes([1; 32])).seeds([pair.first_addr()]);
        let [first, second] = pair.nodes.each_ref().map(|node| Cluster::start(node, options()).unwrap());
        pair.block();

        first.state().set("price", "7").unwrap();
        pair.within(FAILOVER, async {
            while second.state().get::<String>("price") == Ok(None) {
                pair.simulation.sleep(SECOND / 4).await;
                assert_eq!([first.members().len(), second.members().len()], [2, 2]);
            }
        });
    }
}

#[test]
fn the_dht_keeps_its_only_peer() {
    for pair in [Tcp, Quic].map(Pair::new) {
        let config = || dht::Config { mode: dht::Mode::Server, ..dht::Config::new("test").unwrap() };
        let [_first, second] = pair.nodes.each_ref().map(|node| Dht::with_config(node, config()).unwrap());
        pair.block();

        pair.within(FAILOVER, async {
            while second.closest(dht::Key::sha256(b"key")).await.unwrap_or_default().is_empty() {
                pair.simulation.sleep(SECOND / 4).await;
            }
        });
    }
}

#[test]
fn a_large_request_and_its_response_pass_a_slow_line() {
    for pair in [Tcp, Quic].map(Pair::new) {
        let requests = pair.nodes.each_ref().map(|node| node.requests("echo", RequestOptions::default()).unwrap());
        let exchanges = pair.nodes.each_ref().map(|node| node.exchanges(ECHO, RequestOptions::default()).unwrap());
        pair.begin("slow-link 2 bandwidth=8000");

        for [server, client] in [requests, exchanges] {
            pair.simulation.spawn("server", async move {
                while let Some(request) = server.next().await {
                    request.respond(vec![2; 600_000]).unwrap();
                }
            });
            let request = client.request(pair.nodes[0].peer_id(), vec![1; 300_000], 200 * SECOND);
            assert_eq!(pair.within(200 * SECOND, request).map(|body| body.len()), Ok(600_000), "{}", pair.transport);
        }
    }
}
