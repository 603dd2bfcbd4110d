//! Four sybils for each honest node, which graft and then drop everything.

use std::time::Duration;

use septa_core::{Instant, machine::Peer};
use septa_mesh::{
    adversary::{Adversary, Outbox, Sybil, Tactic},
    gossip::wire::{Message, RpcBuilder},
};

use crate::network::{INTERVAL, Network, SECOND, Settings, TOPIC, size};

/// Of a node's 50 connections.
const SYBIL_CONNECTIONS: usize = 40;
const HONEST_DIALS: usize = 5;

/// Returns the percentage of deliveries in time, and the percentage of places in meshes that sybils hold at the end.
fn besiege(name: &str, sybil: fn() -> Adversary, expected_interval: Option<Duration>) -> (f64, usize) {
    let (nodes, messages) = size((40, 200), (200, 400));
    let sybils = (0..4 * nodes).map(|_| sybil());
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
    let (share, delays) = (percent_of_sybils(&net), net.finish());
    println!("{name}, expecting {expected_interval:?}: {delays}; {share} % of meshes");
    net.assert_no_honest_peer_was_penalised();
    (delays.percent_in_time(), share)
}

fn percent_of_sybils(net: &Network) -> usize {
    let honest = Vec::from_iter(net.honest().map(|node| net.peer_id(node)));
    let places = Vec::from_iter(net.honest().flat_map(|node| net.node(node).gossip.mesh(TOPIC)));
    100 * places.iter().filter(|peer| !honest.contains(peer)).count() / places.len()
}

#[test]
fn with_an_expected_rate_sybils_stop_at_most_one_delivery_in_a_thousand() {
    let (in_time, share) = besiege("sybils", || Adversary::new(Sybil), Some(INTERVAL));
    assert!(in_time >= 99.9);
    assert!(share < 50, "the meshes have not recovered");
}

#[test]
fn without_an_expected_rate_gossip_still_delivers_most_messages() {
    assert!(besiege("sybils", || Adversary::new(Sybil), None).0 > 90.0);
}

/// A sybil that returns each message to its sender, so that it seems to deliver.
struct Echo;

impl Tactic for Echo {
    fn handle_subscriber(&mut self, peer: Peer, topic: &[u8], outbox: &mut Outbox) {
        Sybil.handle_subscriber(peer, topic, outbox);
    }

    fn handle_message(&mut self, _: Instant, peer: Peer, message: Message<'_>, outbox: &mut Outbox) {
        outbox.send(peer, RpcBuilder::new().message(message.encoded));
    }
}

#[test]
fn sybils_that_echo_stop_at_most_one_delivery_in_a_thousand() {
    let (in_time, share) = besiege("echoing sybils", || Adversary::new(Echo), Some(INTERVAL));
    assert!(in_time >= 99.9);
    assert!(share < 80, "echoes count as deliveries");
}
