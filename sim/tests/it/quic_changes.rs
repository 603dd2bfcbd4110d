//! Nodes on QUIC that move, listen late, or get more streams than they have room for.

use std::{net::Ipv4Addr, time::Duration};

use septa_core::{Identity, Multiaddr, ProtocolId, multiaddr::Transport::Quic, node::Intent};
use septa_driver::{Node, NodeBuilder, nat::RelayConfig, node::NodeLimits, requests::RequestOptions};
use septa_sim::{LinkOptions, NatOptions, Simulation, plan::Plan};

const SECOND: Duration = Duration::from_secs(1);
const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");

fn node(simulation: &Simulation, number: u8, configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Node {
    let builder = configure(Node::builder(Identity::from_ed25519_seed([number; 32])));
    builder.build(simulation.host(&format!("node {number}"))).unwrap()
}

fn listen(simulation: &Simulation, node: &Node, port: u16) -> Multiaddr {
    simulation.block_on(node.listen(&Quic.at((Ipv4Addr::UNSPECIFIED, port).into()))).unwrap().unwrap()
}

/// Starts the first host, and returns its public address.
fn server(configure: impl FnOnce(NodeBuilder) -> NodeBuilder) -> (Simulation, Node, Multiaddr) {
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

/// Sends 200 framed requests, each on its own stream. Only after a pause does `serve` begin to echo them.
fn assert_all_echoed(simulation: &Simulation, addr: &Multiaddr, serve: impl Future<Output = ()> + Send + 'static) {
    simulation.make_public(2);
    let client = node(simulation, 2, |node| node);
    let connection = simulation.block_on(client.connect_to(addr)).unwrap().unwrap();
    let requests = async {
        let mut streams = Vec::new();
        for _ in 0..200 {
            let mut stream = connection.open_stream(&[ECHO]).await.unwrap();
            stream.send(b"\x02hi").await.unwrap();
            stream.finish().unwrap();
            streams.push(stream);
        }

        simulation.sleep(SECOND).await;
        simulation.spawn("server", serve);
        for mut stream in streams {
            assert_eq!(&stream.read_all(9).await.unwrap()[..], b"\x02hi");
        }
    };
    simulation.block_on(requests).unwrap();
}

#[test]
fn streams_beyond_the_accept_queue_wait() {
    let limits = NodeLimits { max_waiting_streams_per_connection: 4, ..NodeLimits::default() };
    let (simulation, server, addr) = server(|node| node.limits(limits));
    let mut incoming = server.accept(ECHO).unwrap();
    assert_all_echoed(&simulation, &addr, async move {
        while let Some(mut inbound) = incoming.next().await {
            let request = inbound.stream.read_all(9).await.unwrap();
            inbound.stream.send(&request).await.unwrap();
            inbound.stream.finish().unwrap();
        }
    });
}

#[test]
fn exchanges_beyond_the_limit_of_a_peer_wait() {
    let (simulation, server, addr) = server(|node| node);
    let requests = server.exchanges(ECHO, RequestOptions::default()).unwrap();
    assert_all_echoed(&simulation, &addr, async move {
        while let Some(request) = requests.next().await {
            request.respond("hi").unwrap();
        }
    });
}
