//! Registries on links of 10 to 100 ms. Node 0 is the owner.

mod histories;
mod node;
mod speed;

use std::{ops::Range, time::Duration};

use septa_core::{Instant, SeedStream, testing::swarm::Swarm};
use septa_mesh::registry::{Record, Saved, fixtures::key};

use crate::network::{SECOND, latency, rng};
use node::Node;

const DAY: Duration = Duration::from_secs(86_400);
const TODAY: Duration = Duration::from_secs(1_800_000_000);

struct Net {
    swarm: Swarm<Node>,
    rng: SeedStream,
}

impl Net {
    /// Creates unconnected nodes with their saved state, and this many bytes a second of upload each.
    fn new(count: usize, upload: u64, saved: impl Fn(usize) -> Vec<Saved>) -> Self {
        let swarm = Swarm::new((0..count).map(|n| Node::new(Instant::EPOCH, n, n, saved(n))), Duration::ZERO);
        let swarm = swarm.with_peer_ids((0..count).map(key)).with_latencies(latency);
        Self { swarm: swarm.with_upload(upload.try_into().unwrap()), rng: rng() }
    }

    /// Links the nodes in a row, so that none is cut off, and lets each dial random others.
    fn link(&mut self, nodes: Range<usize>, dials: usize) {
        for node in nodes.clone() {
            self.swarm.connect(node, (node + 1).min(nodes.end - 1));
            for _ in 1..dials {
                self.swarm.connect(node, nodes.start + self.rng.next_u64() as usize % nodes.len());
            }
        }
        self.swarm.run(3 * SECOND);
    }

    /// Signs a record at a node whose clock showed `clock` at the start.
    fn append(&mut self, node: usize, clock: Duration, record: &Record) {
        let now = self.swarm.now();
        self.swarm.machine_mut(node).append(now, clock + now.saturating_duration_since(Instant::EPOCH), record);
    }

    /// Returns the time until each of `nodes` knows this many releases.
    fn until_known(&mut self, nodes: Range<usize>, releases: usize) -> Duration {
        let mut time = Duration::ZERO;
        while self.swarm.machines()[nodes.clone()].iter().any(|node| node.follower.catalogue().log().len() < releases) {
            assert!(time < 60 * SECOND, "a node never gets {releases} releases");
            self.swarm.run(SECOND / 100);
            time += SECOND / 100;
        }
        time
    }
}
