//! Content from hostile providers, and for many nodes at once. Each node has 1 Gbit/s in each direction.

mod disk;
mod hostile;
mod hosts;
mod node;
mod speed;

use std::time::Duration;

use septa_core::{SeedStream, testing::swarm::Swarm};
use septa_mesh::{
    content::Request,
    hash::{HashList, Kind, Layout},
};

use node::Node;

const GIB: u64 = 1 << 30;
/// In bytes per second.
const GIGABIT: u64 = 125_000_000;
const MILLI: Duration = Duration::from_millis(1);

/// Invents the hashes of a file.
fn file(size: u64, rng: &mut SeedStream) -> HashList {
    let layout = Layout::new(size).unwrap();
    HashList::new(Kind::File, layout, (0..layout.pieces()).map(|_| rng.next_key()).collect()).unwrap()
}

/// Creates unconnected nodes. `latency` is for one direction.
fn swarm(nodes: usize, latency: Duration, rng: &mut SeedStream) -> Swarm<Node> {
    Swarm::of_exchanges((0..nodes).map(|number| Node::new(number, rng)), latency)
        .with_upload(GIGABIT.try_into().unwrap())
        .with_sizes(disk::wire_len)
}

/// Begins a fetch, which resumes if the node's disk is not empty.
fn fetch(swarm: &mut Swarm<Node>, node: usize, file: &HashList) {
    let (now, node) = (swarm.now(), swarm.machine_mut(node));
    let request = Request { resume: !node.disk.pieces.is_empty(), ..Request::default() };
    node.fetched_at = None;
    node.machine.fetch(now, file.id(), request).unwrap();
}

fn run_until(swarm: &mut Swarm<Node>, mut holds: impl FnMut(&[Node]) -> bool) {
    let deadline = swarm.now().saturating_add(Duration::from_secs(50));
    while !holds(swarm.machines()) {
        assert!(swarm.now() < deadline, "the fetch takes too long");
        swarm.run(MILLI);
    }
}

/// Checks that the nodes have fetched the right pieces, and returns the seconds until the last one had them.
fn seconds_to_fetch(nodes: &[Node], file: &HashList) -> f64 {
    assert!(nodes.iter().all(|node| node.disk.pieces == file.pieces()), "a node has wrong pieces");
    nodes.iter().map(|node| node.fetched_at.unwrap().as_nanos()).max().unwrap() as f64 / 1e9
}
