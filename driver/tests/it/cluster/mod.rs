//! The async API of clusters, in virtual time.

mod lifecycle;
mod loads;
mod scale;
mod shutdown;
mod snapshots;
mod values;

use std::time::Duration;

use futures_util::{FutureExt, future::select};
use septa_core::{Multiaddr, testing::identity};
use septa_driver::{
    Node,
    cluster::{self, Cache, CacheOptions, Cluster, ClusterOptions, Key},
};
use septa_sim::Simulation;

const SECOND: Duration = Duration::from_secs(1);

fn options(key: u8) -> ClusterOptions {
    ClusterOptions::new("shop", Key::from_bytes([key; 32]))
}

/// Nodes that listen.
struct Site {
    simulation: Simulation,
    nodes: Vec<Node>,
}

impl Site {
    fn new(identities: impl IntoIterator<Item = u8>) -> Self {
        let mut site = Self { simulation: Simulation::new(1), nodes: Vec::new() };
        for (host, seed) in (1..).zip(identities) {
            let node = Node::builder(identity(seed)).build(site.simulation.host(&format!("node {host}"))).unwrap();
            site.run(node.bind(&site.addr(host))).unwrap();
            site.nodes.push(node);
        }
        site
    }

    /// Returns a cluster of one, and a cache of it.
    fn alone(cache: CacheOptions) -> (Self, Cluster, Cache) {
        let site = Self::new([1]);
        let cluster = site.join(0, options(1)).unwrap();
        let cache = cluster.cache("prices", cache).unwrap();
        (site, cluster, cache)
    }

    fn addr(&self, host: u32) -> Multiaddr {
        Multiaddr::from_socket_addr((self.simulation.ip(host), 4001).into())
    }

    /// Joins with the first node as the seed.
    fn join(&self, node: usize, options: ClusterOptions) -> Result<Cluster, cluster::JoinError> {
        self.run(Cluster::join(&self.nodes[node], options.seeds([self.addr(1)])))
    }

    fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let hangs = self.simulation.sleep(100 * SECOND).map(|()| panic!("the test hangs"));
        self.simulation.block_on(select(Box::pin(hangs), Box::pin(future))).unwrap().factor_first().0
    }

    fn wait(&self, seconds: u32) {
        self.simulation.run_for(seconds * SECOND).unwrap();
    }
}
