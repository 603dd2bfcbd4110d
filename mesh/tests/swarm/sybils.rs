//! Four sybils for each honest node, which graft and then drop everything.

use std::time::Duration;

use septa_mesh::adversary::{Adversary, Sybil};

use crate::network::{INTERVAL, Network, SECOND, Settings, TOPIC, size};

/// Of a node's 50 connections.
const SYBIL_CONNECTIONS: usize = 40;
const HONEST_DIALS: usize = 5;

/// Returns the percentage of deliveries in time, and the percentage of places in meshes that sybils hold at the end.
fn besiege(expected_interval: Option<Duration>) -> (f64, usize) {
    let (nodes, messages) = size((40, 200), (200, 400));
    let sybils = (0..4 * nodes).map(|_| Adversary::new(Sybil));
    let mut net = Network::new(Settings { expected_interval, ..Settings::default() }, nodes, sybils);
    // The worst case: sybils come first, and nodes dial half of them, which defeats the quota of outbound peers.
    for node in net.honest() {
        for link in 0..SYBIL_CONNECTIONS {
            let sybil = net.draw_stranger(node, net.hostile()).unwrap();
            if link % 2 == 0 { net.swarm.connect(sybil, node) } else { net.swarm.connect(node, sybil) }
        }
    }
    net.run(SECOND);
    net.connect_honest(HONEST_DIALS);
    net.run(SECOND);
    assert!(percent_of_sybils(&net) > 90, "the attack has failed by itself");
    net.publish_steadily(messages);
    let (share, delays, wronged) = (percent_of_sybils(&net), net.finish(), net.wronged.len());
    println!(
        "sybils, expecting {expected_interval:?}: {delays}; {share} % of meshes; {wronged} honest peers penalised"
    );
    (delays.percent_in_time(), share)
}

fn percent_of_sybils(net: &Network) -> usize {
    let honest = Vec::from_iter(net.honest().map(|node| net.peer_id(node)));
    let places = Vec::from_iter(net.honest().flat_map(|node| net.node(node).gossip.mesh(TOPIC)));
    100 * places.iter().filter(|peer| !honest.contains(peer)).count() / places.len()
}

#[test]
fn with_an_expected_rate_sybils_stop_at_most_one_delivery_in_a_thousand() {
    assert!(besiege(Some(INTERVAL)).0 >= 99.9);
}

#[test]
fn without_an_expected_rate_gossip_still_delivers_most_messages() {
    assert!(besiege(None).0 > 50.0);
}
