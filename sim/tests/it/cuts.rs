//! Two nodes with TCP and QUIC that talk on a topic while their path is cut.

use std::{iter, net::Ipv4Addr, time::Duration};

use septa_core::{
    Identity,
    multiaddr::Transport::{self, Quic, Tcp},
};
use septa_driver::{
    Connection, Node,
    mesh::{Mesh, Topic},
};
use septa_sim::{LinkOptions, NatOptions, Simulation, plan::Plan};

const SECOND: Duration = Duration::from_secs(1);

/// Host 1 is public. Host 2 is behind a router, so only it can dial.
struct Talk {
    simulation: Simulation,
    nodes: [Node; 2],
    topics: [Topic; 2],
    /// The length of each host's messages. With 0 it only receives.
    lens: [usize; 2],
    sent: [usize; 2],
    arrived: [usize; 2],
}

impl Talk {
    fn new(transport: Transport, lens: [usize; 2]) -> Self {
        let simulation = Simulation::new(1);
        simulation.set_link(LinkOptions { latency: Duration::from_millis(5), ..LinkOptions::default() });
        let ip = simulation.make_public(1);
        simulation.add_router(NatOptions::default(), &[2]);
        let nodes = [1, 2].map(|number| {
            let host = simulation.host(&format!("node {number}"));
            Node::builder(Identity::from_ed25519_seed([number; 32])).build(host).unwrap()
        });
        let topics = nodes.each_ref().map(|node| Mesh::builder(node).build().unwrap().subscribe("talk").unwrap());

        for transport in [Tcp, Quic] {
            simulation.block_on(nodes[0].bind(&transport.at((Ipv4Addr::UNSPECIFIED, 4001).into()))).unwrap().unwrap();
        }
        let addr = transport.at((ip, 4001).into()).with_peer(nodes[0].peer_id()).unwrap();
        simulation.block_on(nodes[1].connect_to(&addr)).unwrap().unwrap();

        let mut talk = Self { simulation, nodes, topics, lens, sent: [0; 2], arrived: [0; 2] };
        talk.run(3);
        talk
    }

    fn begin(&self, fault: &str, seconds: u32) {
        let plan: Plan = format!("at 0s for {seconds}s {fault}").parse().unwrap();
        self.simulation.play(&plan.faults).unwrap();
    }

    /// Publishes once a second.
    fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            for from in [0, 1].into_iter().filter(|from| self.lens[*from] > 0) {
                self.simulation.block_on(self.topics[from].publish(vec![0; self.lens[from]])).unwrap().unwrap();
                self.sent[from] += 1;
            }

            self.simulation.run_for(SECOND).unwrap();
            for from in [0, 1] {
                self.arrived[from] += iter::from_fn(|| self.topics[1 - from].try_recv().unwrap()).count();
            }
        }
    }

    fn connection(&self) -> Connection {
        self.nodes[1].connection(&self.nodes[0].peer_id()).unwrap()
    }
}

#[test]
fn the_other_transport_takes_over_and_no_message_is_lost() {
    let cases = [
        (Quic, "block-udp-from 1", Tcp),
        (Quic, "block-udp-from 2", Tcp),
        (Quic, "block-udp 2", Tcp),
        (Tcp, "block-tcp 2", Quic),
        // As when only long packets are lost, the next handshake over TCP passes.
        (Tcp, "router-restart 2", Quic),
    ];
    for (before, fault, after) in cases {
        for lens in [[100, 100], [2000, 0], [0, 2000]] {
            let mut talk = Talk::new(before, lens);
            talk.begin(fault, 60);
            talk.run(10);
            assert_eq!(talk.connection().remote_addr().transport(), Some(after), "{fault}, {lens:?}");
            assert_eq!(talk.arrived, talk.sent, "{fault}, {lens:?}");
        }
    }
}

#[test]
fn quic_outlasts_an_outage_even_with_a_full_congestion_window() {
    for seconds in [4, 8, 15] {
        for lens in [[8000, 8000], [8000, 0], [0, 8000]] {
            let mut talk = Talk::new(Quic, lens);
            let before = talk.connection().id();
            talk.begin("isolate 2", seconds);
            talk.run(seconds + 3);
            assert_eq!(talk.connection().id(), before, "{seconds} s, {lens:?}");
            assert_eq!(talk.arrived, talk.sent, "{seconds} s, {lens:?}");
        }
    }
}

#[test]
fn a_full_slow_line_is_not_cut_even_after_an_outage() {
    for transport in [Tcp, Quic] {
        for lens in [[4000, 0], [4000, 10], [10, 4000]] {
            let mut talk = Talk::new(transport, lens);
            let before = talk.connection().id();
            talk.begin("slow-link 2 bandwidth=2000", 60);
            talk.run(20);
            talk.begin("isolate 2", 5);
            talk.run(25);
            assert_eq!(talk.connection().id(), before, "{transport:?}, {lens:?}");
        }
    }
}

#[test]
fn a_line_that_slows_down_under_a_burst_is_not_cut() {
    for transport in [Tcp, Quic] {
        let mut talk = Talk::new(transport, [50_000, 0]);
        let before = talk.connection().id();
        talk.begin("slow-link 2 bandwidth=4000", 60);
        talk.run(20);
        assert_eq!(talk.connection().id(), before, "{transport:?}");
    }
}
