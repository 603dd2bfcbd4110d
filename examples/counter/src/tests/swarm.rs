use std::time::Duration;

use septa::protocol::{Swarm, peer_id};

use crate::Counter;

#[test]
fn ten_thousand_nodes_agree() {
    let machines = (0..10_000).map(|_| Counter::default());
    let latency = Duration::from_millis(20);
    let mut swarm = Swarm::new(machines, latency);
    for node in 1..10_000 {
        swarm.connect(node, node / 2);
        swarm.connect(node, node - 1);
    }

    for node in [5, 4_000, 9_999] {
        swarm.machine_mut(node).increase(peer_id(node));
    }
    swarm.run(Duration::from_secs(1));
    assert!(swarm.machines().iter().all(|counter| counter.total() == 3));
}
