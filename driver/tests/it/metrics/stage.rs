//! A simulated node whose snapshots are recorded after every step.

use std::{
    cell::Cell,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{Identity, Multiaddr};
use septa_driver::{Node, NodeBuilder, cluster::Cluster};
use septa_sim::{LinkOptions, Simulation};

use super::Snapshot;

const PORT: u16 = 4001;

pub(super) struct Stage {
    pub(super) simulation: Simulation,
    /// On host 1.
    pub(super) node: Node,
    hosts: Cell<u32>,
    recording: Arc<Mutex<Recording>>,
}

#[derive(Default)]
struct Recording {
    cluster: Option<Cluster>,
    history: Vec<Snapshot>,
}

impl Stage {
    pub(super) fn new(configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Self {
        let simulation = Simulation::new(1);
        simulation.set_link(LinkOptions { latency: Duration::from_millis(10), ..LinkOptions::default() });
        let (node, recording) = (start(&simulation, 1, configure), Arc::<Mutex<Recording>>::default());
        let stage = Self { simulation, node: node.clone(), hosts: Cell::new(1), recording: recording.clone() };
        stage.simulation.add_invariant("recording", 1, move |_| {
            let Recording { cluster, history } = &mut *recording.lock().unwrap();
            let snapshot = Snapshot::take(&node, cluster.as_ref());
            if history.last() != Some(&snapshot) {
                history.push(snapshot);
            }
            Ok(())
        });
        stage.wait(1);
        stage
    }

    /// Starts a peer, and connects it to the node.
    pub(super) fn connected(&self, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Node {
        let peer = self.peer(configure);
        self.run(peer.connect_to(&self.node.listen_addrs()[0])).unwrap();
        peer
    }

    /// Restarts the recording, with the node's cluster.
    pub(super) fn watch(&self, cluster: &Cluster) {
        let history = vec![Snapshot::take(&self.node, Some(cluster))];
        *self.recording.lock().unwrap() = Recording { cluster: Some(cluster.clone()), history };
    }

    /// Starts a node on the next host.
    pub(super) fn peer(&self, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Node {
        self.hosts.set(self.hosts.get() + 1);
        start(&self.simulation, self.hosts.get(), configure)
    }

    /// Lets a new peer dial the node.
    pub(super) fn visit(&self) -> Node {
        let peer = self.peer(|builder| builder);
        self.run(peer.dial_addr(&self.addr(1))).unwrap();
        self.wait(1);
        peer
    }

    pub(super) fn socket_addr(&self, host: u32) -> SocketAddr {
        (self.simulation.ip(host), PORT).into()
    }

    pub(super) fn addr(&self, host: u32) -> Multiaddr {
        Multiaddr::from_socket_addr(self.socket_addr(host))
    }

    pub(super) fn run<T>(&self, future: impl Future<Output = T>) -> T {
        self.simulation.block_on(future).unwrap()
    }

    pub(super) fn wait(&self, seconds: u64) {
        self.simulation.run_for(Duration::from_secs(seconds)).unwrap();
    }

    /// Lets timers expire, and returns the snapshots.
    pub(super) fn finish(self) -> Vec<Snapshot> {
        self.wait(30);
        self.history()
    }

    pub(super) fn history(&self) -> Vec<Snapshot> {
        std::mem::take(&mut self.recording.lock().unwrap().history)
    }
}

fn start(simulation: &Simulation, host: u32, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Node {
    let runtime = simulation.host("node");
    let node = configure(Node::builder(Identity::generate(runtime.seed()))).build(runtime).unwrap();
    let addr = Multiaddr::from_socket_addr((simulation.ip(host), PORT).into());
    simulation.block_on(node.bind(&addr)).unwrap().unwrap();
    node
}
