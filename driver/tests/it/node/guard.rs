//! A node that ends with its last handle, and one that does not.

use std::time::Duration;

use septa_driver::{
    Node,
    node::{PeerState, ShutDown},
};

use super::{Nodes, states, until};
use crate::world::calm;

#[test]
fn a_node_shuts_down_when_its_last_guard_is_dropped() {
    let mut nodes = Nodes::new(calm(), 2);
    let bob = nodes.nodes.pop().unwrap();
    let (alice, bobs_id) = (nodes.nodes[0].clone(), bob.peer_id());
    let host = nodes.hosts[1].clone();
    nodes.run(async {
        let guard = bob.shutdown_on_drop();
        let addr = guard.bind(&nodes.addr(1)).await.unwrap();
        let mut seen = states(&alice, bobs_id);
        alice.connect_to(&addr).await.unwrap();
        // A handle that does not hold it.
        let handle: Node = Node::clone(&guard);
        let other = guard.clone();
        drop(guard);
        nodes.sleep(Duration::from_secs(5)).await;
        assert_eq!(alice.state(&bobs_id), PeerState::Established, "there is another guard");
        drop(other);
        // Nobody waits for anything, and the address is free.
        drop(host.listen(addr.socket_addr().unwrap()).await.unwrap());
        assert_eq!(handle.disconnect(alice.peer_id()), Err(ShutDown));
        until(&mut seen, PeerState::Disconnected).await;
        nodes.sleep(Duration::from_secs(5)).await;
        assert_eq!((handle.live_tasks(), handle.stats().connections), (0, 0));
    });
    nodes.end();
}

#[test]
fn a_node_without_a_guard_runs_on_when_its_handles_are_dropped() {
    let mut nodes = Nodes::new(calm(), 2);
    let bob = nodes.nodes.pop().unwrap();
    let (alice, bobs_id) = (nodes.nodes[0].clone(), bob.peer_id());
    nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        drop(bob);
        nodes.sleep(Duration::from_secs(60)).await;
        alice.connect_to(&addr).await.unwrap().ping().await.unwrap();
        assert_eq!(alice.state(&bobs_id), PeerState::Established);
    });
}
