//! Nodes that use everything that has metrics: three members and a relay as processes, and three applications.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    sync::Arc,
    thread,
    time::Duration,
};

use septa_core::{Multiaddr, connection::Config as ConnectionConfig};
use septa_driver::{
    Channel, Node, NodeBuilder, Requests,
    content::Content,
    dht::{Dht, Key},
    mesh::{Mesh, Topic},
    node::{Config, Provenance, Rate},
    requests::{CircuitBreaker, InboundLimits, RequestOptions},
};
use tokio::runtime::Runtime;

use crate::support::{
    DEADLINE, Folder, command,
    node::{Node as Process, eventually},
    relay::ANY_PORT,
};

/// The size of an application's address book.
const BOOK: usize = 100;

pub(super) struct Load {
    pub(super) members: Vec<Process>,
    relay: Process,
    applications: [Application; 3],
    rounds: u32,
    runtime: Runtime,
}

/// A node of the library, for what the program does not do: channels, requests, topics and content.
struct Application {
    node: Node,
    address: Multiaddr,
    http: String,
    channel: Channel,
    requests: Requests,
    topic: Topic,
    dht: Dht,
    content: Content,
    _mesh: Mesh,
}

fn builder() -> NodeBuilder {
    Node::builder(septa_driver::adapter::new_identity().unwrap()).hole_punching(false).allow_limited_relays(true)
}

impl Application {
    async fn start(builder: NodeBuilder, store: String) -> Self {
        let (mut config, mut connection) = (Config::default(), ConnectionConfig::default());
        config.book.max_peers = BOOK;
        // Round trips are those of keep-alive pings.
        Arc::make_mut(&mut connection.yamux).keep_alive.as_mut().unwrap().interval = Duration::from_millis(100);
        let node = septa_tokio::build_node(builder.config(config).connection_config(connection)).unwrap();
        let address = node.bind(ANY_PORT[1]).await.unwrap();
        let requests = node.requests("echo", RequestOptions::default()).unwrap();
        let rate = Rate { burst: 100, interval: Duration::from_millis(10) };
        requests.set_inbound_limits(InboundLimits::default().per_peer(rate));
        requests.set_circuit_breaker(Some(CircuitBreaker::default()));
        let server = requests.clone();
        tokio::spawn(async move {
            while let Some(request) = server.next().await {
                let _ = request.respond(b"pong");
            }
        });
        let mesh = Mesh::builder(&node).build().unwrap();
        Self {
            address,
            http: serve_metrics(node.clone()),
            channel: node.channel("orders").unwrap(),
            requests,
            topic: mesh.subscribe("news").unwrap(),
            dht: Dht::join(&node, "shop").unwrap(),
            content: Content::open(&node, store).await.unwrap(),
            _mesh: mesh,
            node,
        }
    }

    /// Uses each protocol once.
    async fn work_with(&self, other: &Self, round: u32) {
        let (peer, data) = (other.node.peer_id(), format!("{} {round}", self.address).into_bytes());
        self.channel.send(peer, &data[..]).await.unwrap();
        other.channel.recv().await.unwrap();
        self.requests.request(peer, b"ping", DEADLINE).await.unwrap();
        self.topic.publish(data.clone()).await.unwrap();
        other.topic.recv().await.unwrap();
        self.dht.closest(Key::sha256(&data)).await.unwrap();
        let id = other.content.add_bytes(data).await.unwrap();
        self.content.fetch(id).from(peer).bytes().await.unwrap();
    }
}

/// Answers each request with the node's metrics, until the tests end. Returns the address.
fn serve_metrics(node: Node) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            BufReader::new(&socket).lines().map_while(Result::ok).find(String::is_empty);
            let page = format!("HTTP/1.0 200 OK\r\ncontent-type: text/plain; version=0.0.4\r\n\r\n{}", node.metrics());
            let _ = socket.write_all(page.as_bytes());
        }
    });
    address
}

impl Load {
    pub(super) fn start(folder: &Folder) -> Self {
        let (key, mut members) = (folder.key("key"), Vec::<Process>::new());
        let store = folder.file("snapshots");
        std::fs::create_dir(&store).unwrap();
        for name in ["a", "b", "c"] {
            let mut args = vec!["--cluster", "shop", "--key-file", &key, "--dht", "shop", "--http", "0"];
            args.extend(["--snapshots", &store]);
            args.extend(members.iter().flat_map(|seed| ["--seed", &seed.address]));
            let member = Process::start(folder, name, &args);
            member.after("READY");
            members.push(member);
        }
        for member in &members {
            let count = || member.ask(&["members"])["members"].as_array().unwrap().len();
            eventually("three members", || Some(count()).filter(|count| *count == 3).ok_or("fewer"));
        }
        let mut relay = command(&["relay", "--http", "0", "--identity", &folder.identity("relay.id")]);
        relay.args(ANY_PORT).args(["--listen", "wss://127.0.0.1:0"]);
        relay.arg("--tls-cert").arg(super::path("cli/tests/certificates/first.crt"));
        relay.arg("--tls-key").arg(super::path("cli/tests/certificates/first.key"));
        let relay = Process::spawn(folder, "relay", &mut relay);

        let runtime = Runtime::new().unwrap();
        let applications = run(&runtime, async {
            let hidden = builder().relays([relay.address.parse().unwrap()]);
            let applications = [
                Application::start(hidden, folder.file("store-0")).await,
                Application::start(builder(), folder.file("store-1")).await,
                Application::start(builder(), folder.file("store-2")).await,
            ];
            for (index, application) in applications.iter().enumerate() {
                application.node.connect_to(&members[index].address.parse().unwrap()).await.unwrap();
                application.node.connect_to(&applications[(index + 1) % 3].address).await.unwrap();
            }
            for application in &applications {
                application.topic.wait_for_peers(2).await.unwrap();
                application.dht.wait_for_peers(1).await.unwrap();
            }
            applications
        });
        Self { members, relay, applications, rounds: 0, runtime }
    }

    /// The HTTP addresses for each job of Prometheus.
    pub(super) fn jobs(&self) -> [(&str, Vec<String>); 3] {
        [
            ("shop", self.members.iter().map(|member| member.after("HTTP ")).collect()),
            ("relay", vec![self.relay.after("HTTP ")]),
            ("application", self.applications.iter().map(|application| application.http.clone()).collect()),
        ]
    }

    /// Does a little of everything.
    pub(super) fn round(&mut self) {
        self.rounds += 1;
        let key = self.rounds.to_string();
        self.members[0].ask(&["cache", "put", &key, "value"]);
        self.members[1].ask(&["cache", "get", &key]);
        self.members[2].ask(&["state", "set", &key, "value"]);
        run(&self.runtime, async {
            for (index, application) in self.applications.iter().enumerate() {
                application.work_with(&self.applications[(index + 1) % 3], self.rounds).await;
            }
            // A new peer, which dials through the relay.
            let (visitor, host) = (septa_tokio::build_node(builder()).unwrap(), &self.applications[0].node);
            visitor.connect_to(&host.relay_addrs().await.unwrap()[0]).await.unwrap();
            visitor.shutdown_gracefully(DEADLINE).await.unwrap();
            // And one that an application dials.
            let visitor = septa_tokio::build_node(builder()).unwrap();
            let address = visitor.bind(ANY_PORT[1]).await.unwrap();
            host.connect_to(&address).await.unwrap();
            host.remove_peer(visitor.peer_id()).unwrap();
            visitor.shutdown_gracefully(DEADLINE).await.unwrap();
        });
        // Within the rate of handshakes that a node allows one network.
        thread::sleep(Duration::from_millis(500));
    }

    /// Fills the address book of an application.
    pub(super) fn reach_a_limit(&self) {
        let Application { node, address, .. } = &self.applications[2];
        let address = address.without_peer().unwrap();
        while node.stats().known_peers < BOOK {
            node.add_addr(septa_driver::adapter::new_identity().unwrap().peer_id(), &address, Provenance::Manual)
                .unwrap();
        }
    }
}

fn run<T>(runtime: &Runtime, work: impl Future<Output = T>) -> T {
    runtime.block_on(async { tokio::time::timeout(DEADLINE, work).await }).expect("the load is stuck")
}
