//! Nodes on QUIC, under the faults of datagrams.

use std::{sync::Arc, time::Duration};

use septa_core::{
    Identity, Multiaddr,
    multiaddr::Transport::{self, Quic, Tcp},
    node::Intent,
};
use septa_driver::{Connection, Node, Runtime};
use septa_sim::{LinkOptions, Simulation, TraceHash, plan::Plan};

const LATENCY: Duration = Duration::from_millis(20);

/// A dialer, and a listener with these transports. The faults are lines of a plan without their times.
fn start(seed: u64, transports: &[Transport], faults: &[&str]) -> (Simulation, [Node; 2], Vec<Multiaddr>) {
    let simulation = Simulation::new(seed);
    simulation.set_link(LinkOptions { latency: LATENCY, bandwidth: Some(10_000_000), ..LinkOptions::default() });
    let nodes = [1, 2].map(|number| {
        let runtime: Arc<dyn Runtime> = simulation.host(&format!("node {number}"));
        Node::builder(Identity::from_ed25519_seed([number; 32])).serve_perf(u64::MAX).build(runtime).unwrap()
    });
    let addrs = Vec::from_iter(transports.iter().map(|transport| transport.at((simulation.ip(2), 4001).into())));
    addrs.iter().for_each(|addr| _ = simulation.block_on(nodes[1].bind(addr)).unwrap().unwrap());
    play(&simulation, faults);
    (simulation, nodes, addrs)
}

fn play(simulation: &Simulation, faults: &[&str]) {
    let text = String::from_iter(faults.iter().map(|fault| format!("at 0s for 600s {fault}\n")));
    let plan: Plan = format!("seed 1\n{text}").parse().unwrap();
    assert!(plan.to_string().ends_with(&text), "{plan}");
    simulation.play(&plan.faults).unwrap();
    simulation.run_for(Duration::from_millis(1)).unwrap();
}

fn connect(simulation: &Simulation, [dialer, listener]: &[Node; 2], addrs: &[Multiaddr]) -> (Connection, Duration) {
    let start = simulation.now();
    dialer.add_peer(listener.peer_id(), addrs, Intent::Dormant).unwrap();
    let connection = simulation.block_on(dialer.connect(listener.peer_id())).unwrap().unwrap();
    (connection, simulation.now().saturating_duration_since(start))
}

fn transfer_under(seed: u64, faults: &[&str]) -> TraceHash {
    let (simulation, nodes, addrs) = start(seed, &[Quic], &[]);
    let (connection, _) = connect(&simulation, &nodes, &addrs);
    // The path has found its MTU by now.
    simulation.run_for(Duration::from_secs(2)).unwrap();
    play(&simulation, faults);
    let report = simulation.block_on(connection.perf(200_000, 200_000, |_| {})).unwrap().unwrap();
    assert_eq!((report.amounts.uploaded, report.amounts.downloaded), (200_000, 200_000));
    assert_eq!(simulation.faults_fired().len(), faults.len(), "{faults:?}");
    simulation.trace()
}

#[test]
fn a_transfer_outlasts_each_fault_of_datagrams_and_replays_from_its_seed() {
    let all = [
        "udp 1 loss percent=10",
        "udp 2 repeat percent=20",
        "udp 1 reorder by=30ms",
        "udp 2 mtu len=1200",
        "udp 1 new-ports",
    ];
    all.iter().for_each(|fault| _ = transfer_under(1, &[fault]));
    assert_eq!(transfer_under(1, &all), transfer_under(1, &all));
    assert_ne!(transfer_under(1, &all), transfer_under(2, &all));
}

#[test]
fn quic_connects_in_one_round_trip_and_tcp_takes_over_when_udp_is_blocked() {
    let dial = |transports: &[Transport], faults: &[&str]| {
        let (simulation, nodes, addrs) = start(1, transports, faults);
        let (connection, took) = connect(&simulation, &nodes, &addrs);
        (connection.remote_addr().transport().unwrap(), took)
    };
    let (over_tcp, (transport, took)) = (dial(&[Tcp], &[]).1, dial(&[Quic, Tcp], &[]));
    assert!(transport == Quic && took < 3 * LATENCY && over_tcp >= 4 * LATENCY, "{took:?}, {over_tcp:?}");
    let stagger = Duration::from_millis(250);
    assert_eq!(dial(&[Quic, Tcp], &["udp 1 loss percent=100"]), (Tcp, stagger + over_tcp));
    assert_eq!(dial(&[Quic, Tcp], &["dial 2 hanging"]), (Quic, took));
    assert_eq!(dial(&[Tcp, Quic], &["dial 2 hanging"]), (Quic, stagger + took));
}
