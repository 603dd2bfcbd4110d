//! Nodes on QUIC that move or listen late.

use std::{net::Ipv4Addr, time::Duration};

use septa_core::{Identity, Multiaddr, multiaddr::Transport::Quic, node::Intent};
use septa_driver::{Node, NodeBuilder, nat::RelayConfig};
use septa_sim::{LinkOptions, NatOptions, Simulation, plan::Plan};

const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn node(simulation: &Simulation, number: u8, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Node {
    let builder = configure(Node::builder(Identity::from_ed25519_seed([number; 32])));
    builder.build(simulation.host(&format!("node {number}"))).unwrap()
}

fn listen(simulation: &Simulation, node: &Node, port: u16) -> Multiaddr {
    simulation.block_on(node.bind(&Quic.at((Ipv4Addr::UNSPECIFIED, port).into()))).unwrap().unwrap()
}

/// Starts the first host, and returns its public address.
pub(crate) fn server(configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> (Simulation, Node, Multiaddr) {
    let simulation = Simulation::new(1);
    simulation.set_link(LinkOptions { latency: Duration::from_millis(5), ..LinkOptions::default() });
    let ip = simulation.make_public(1);
    let server = node(&simulation, 1, configure);
    listen(&simulation, &server, 4001);
    let addr = Quic.at((ip, 4001).into()).with_peer(server.peer_id()).unwrap();
    (simulation, server, addr)
}

fn seen_at(server: &Node, client: &Node) -> Multiaddr {
    server.connection(&client.peer_id()).unwrap().remote_addr()
}

fn port(addr: &Multiaddr) -> u16 {
    addr.socket().unwrap().1.port()
}

#[test]
fn an_idle_connection_outlasts_a_change_of_address_and_its_dialer_learns_the_new_one() {
    let cases = [
        ("new-ip 2", true, true),
        ("new-ip 2", false, true),
        ("udp 2 new-ports", false, true),
        ("extra-ip 2", false, false),
    ];
    for (fault, has_router, moves) in cases {
        let (simulation, server, addr) = server(|node| node);
        if has_router {
            simulation.add_router(NatOptions::default(), &[2]);
        } else {
            simulation.make_public(2);
        }
        let client = node(&simulation, 2, |node| node);
        let connection = simulation.block_on(client.connect_to(&addr)).unwrap().unwrap();
        simulation.run_for(2 * SECOND).unwrap();
        let before = seen_at(&server, &client);

        let plan: Plan = format!("seed 1\nat 0s for 600s {fault}\n").parse().unwrap();
        simulation.play(&plan.faults).unwrap();
        simulation.run_for(8 * SECOND).unwrap();

        let after = seen_at(&server, &client);
        assert_eq!(after != before, moves, "{fault}");
        assert_eq!(connection.remote_identify().unwrap().info().observed_addr, Some(after), "{fault}");
        simulation.block_on(connection.ping()).unwrap().unwrap();
    }
}

#[test]
fn a_relay_sees_the_port_of_a_listener_that_was_started_later() {
    for delay in [0, 55, 65, 75, 1000].map(Duration::from_millis) {
        for wanted in [0, 4002] {
            let (simulation, relay, addr) = server(|node| node.serve_relay(RelayConfig::default()));
            simulation.make_public(2);
            let client = node(&simulation, 2, |node| node.relays([addr]));
            simulation.run_for(delay).unwrap();

            let listener = listen(&simulation, &client, wanted);
            let start = simulation.now();
            simulation.block_on(client.relay_addrs()).unwrap().unwrap();
            assert_eq!(port(&seen_at(&relay, &client)), port(&listener), "{delay:?}");
            assert!(simulation.now().saturating_duration_since(start) < SECOND, "{delay:?}");
        }
    }
}

#[test]
fn a_persistent_peer_is_dialed_from_a_listener_that_follows_the_build() {
    let (simulation, server, addr) = server(|node| node);
    simulation.make_public(2);
    let client = node(&simulation, 2, |node| node);
    client.add_peer(server.peer_id(), &[addr], Intent::Persistent).unwrap();
    simulation.run_for(Duration::from_millis(10)).unwrap();

    listen(&simulation, &client, 4002);
    simulation.run_for(SECOND).unwrap();
    assert_eq!(port(&seen_at(&server, &client)), 4002);
}
