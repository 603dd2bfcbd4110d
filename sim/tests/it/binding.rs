//! `Node::bind` and `Node::keep`, between machines.

use std::{assert_matches, time::Duration};

use septa_core::{
    Identity,
    multiaddr::Transport,
    node::{Component, Event, PeerState},
};
use septa_driver::{ListenError, Node, NodeBuilder};
use septa_sim::Simulation;

const SECOND: Duration = Duration::from_secs(1);

fn builder(number: u8) -> NodeBuilder {
    Node::builder(Identity::from_ed25519_seed([number; 32]))
}

fn sendable<T: Send>(future: T) -> T {
    future
}

#[test]
fn the_printed_result_of_bind_reaches_the_node() {
    for (text, listeners) in [("0.0.0.0:0", 2), ("4001", 4), ("[::]:0", 2), ("quic://:0", 2), ("localhost:0", 2)] {
        let simulation = Simulation::new(1);
        let machine = simulation.host("server");
        let server = builder(1).build(machine.clone()).unwrap();
        let address = simulation.block_on(sendable(server.bind(text))).unwrap().unwrap();
        assert_eq!(server.listen_addrs().len(), listeners, "{text}");

        let machine = if text == "localhost:0" { machine } else { simulation.host("client") };
        let client = builder(2).build(machine).unwrap();
        let peer = client.keep(address.to_string()).unwrap();
        simulation.run_for(SECOND).unwrap();
        assert_eq!(client.state(&peer), PeerState::Established, "{text}: {address}");
    }
}

#[test]
fn a_taken_udp_port_is_reported_unless_the_node_has_no_quic() {
    for has_quic in [true, false] {
        let simulation = Simulation::new(1);
        let machine = simulation.host("shared");
        let other = builder(1).build(machine.clone()).unwrap();
        simulation.block_on(other.bind("quic://0.0.0.0:7")).unwrap().unwrap();

        let node = builder(2).quic(has_quic).build(machine).unwrap();
        let mut events = node.events();
        simulation.block_on(node.bind("0.0.0.0:7")).unwrap().unwrap();
        let failed = match simulation.block_on(node.runtime().timeout(SECOND, events.next())).unwrap() {
            Ok(Some(Event::Failing { component: Component::Listener(address), .. })) => address.transport(),
            _ => None,
        };
        assert_eq!(failed, has_quic.then_some(Transport::Quic));

        assert_matches!(simulation.block_on(node.bind("7")).unwrap(), Err(ListenError::Io { .. }));
        assert_matches!(simulation.block_on(node.bind("host:8")).unwrap(), Err(ListenError::Address(_)));
        assert_eq!(node.listen_addrs().len(), 1);
    }
}
