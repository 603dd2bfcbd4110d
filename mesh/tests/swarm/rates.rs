//! Floods of valid messages, and a network at a high rate.

use std::time::Duration;

use septa_core::{Identity, crypto::RustCrypto, node::Rate};
use septa_mesh::{
    adversary::{Adversary, Sybil},
    gossip::{
        Config,
        wire::{self, RpcBuilder},
    },
};

use crate::{
    network::{INTERVAL, Network, SECOND, Settings, TOPIC, size},
    node::{SHORT_LEN, payload},
};

const AUTHOR_RATE: Rate = Rate { burst: 6, interval: Duration::from_millis(500) };
/// The numbers of the flood begin here.
const FLOOD: u64 = 1 << 32;
/// Messages of the flood in each [`INTERVAL`], to each neighbour: 1,000 a second.
const FLOOD_BATCH: u64 = 100;
const FLOODED: usize = 10;

/// Floods the first nodes, beside sybils that are a fifth of the network. `author` signs the flood's message.
///
/// The first `speakers` nodes publish in turn, and have done so once before the flood.
fn flood(name: &str, nodes: usize, speakers: usize, author: impl Fn(u64) -> Identity) -> Network {
    let forwarder_rate = Some(Rate { burst: 100, interval: Duration::from_millis(20) });
    let settings = Settings {
        expected_interval: Some(INTERVAL),
        forwarder_rate,
        author_rate: Some(AUTHOR_RATE),
        ..Settings::default()
    };
    let mut net = Network::new(settings, nodes, (0..=nodes / 4).map(|_| Adversary::new(Sybil)));
    let flooder = net.hostile().start;
    (0..FLOODED).for_each(|node| net.swarm.connect(flooder, node));
    for sybil in net.hostile().skip(1).flat_map(|sybil| [sybil; 20]) {
        let node = net.draw_stranger(sybil, net.honest()).unwrap();
        net.swarm.connect(sybil, node);
    }
    net.connect_honest(8);
    net.run(2 * SECOND);
    (0..speakers).for_each(|speaker| net.publish(speaker));
    net.run(2 * SECOND);

    for round in 0..size(15, 100) {
        let mut rpc = RpcBuilder::new();
        for number in (FLOOD + round * FLOOD_BATCH..).take(FLOOD_BATCH as usize) {
            let data = &payload(number)[..SHORT_LEN];
            rpc.message(&wire::signed(&author(number), &RustCrypto, number, TOPIC.as_bytes(), data));
        }
        net.outbox(flooder).broadcast(&mut rpc);
        net.publish(round as usize % speakers);
        net.run(INTERVAL);
    }
    let delays = net.finish();
    println!("{name}: {delays}; at most {} of the flood delivered", most_of_flood(&net));
    assert_eq!(delays.missed(), 0);
    net.assert_no_honest_peer_was_penalised();
    net
}

fn most_of_flood(net: &Network) -> usize {
    net.honest().map(|node| net.node(node).arrivals.range(FLOOD..).count()).max().unwrap()
}

#[test]
fn a_thousand_nodes_deliver_every_honest_message_beside_a_flood_and_sybils() {
    let mut net = flood("one author floods", 1000, size(5, 20), |_| Identity::from_ed25519_seed([0xf1; 32]));
    // The flood, and the time in which its last messages can be requested.
    let seconds = size(2, 10) + 4;
    assert!((1..=AUTHOR_RATE.burst as usize + 2 * seconds).contains(&most_of_flood(&net)));
    let heap = (0..FLOODED).map(|node| net.heap(node)).max().unwrap();
    println!("heap of a flooded node: {heap} KiB");
    assert!(heap < 512);
}

#[test]
fn invented_authors_do_not_crowd_out_known_ones() {
    let author = |number: u64| Identity::from_ed25519_seed(number.to_be_bytes().repeat(4).try_into().unwrap());
    let net = flood("invented authors flood", size(40, 100), 10, author);
    assert!(most_of_flood(&net) < size(15, 100) * FLOOD_BATCH as usize / 5);
}

#[test]
fn a_thousand_messages_a_second_fill_the_tables_and_no_more() {
    const NODES: usize = 8;
    let config = Config { seen_time: size(4 * SECOND, Config::default().seen_time), ..Config::default() };
    let seconds = config.seen_time.as_secs() as usize + 3;
    let (forwarder_rate, author_rate) = (Some(Rate::per_second(4000)), Some(Rate::per_second(250)));
    let mut net = Network::new(Settings { config, forwarder_rate, author_rate, ..Settings::default() }, NODES, []);
    net.connect_honest(2);
    net.run(2 * SECOND);
    for number in 0..seconds * 1000 {
        net.publish_part(number % NODES, SHORT_LEN);
        net.run(SECOND / 1000);
    }
    let memory = net.node(0).gossip.memory();
    net.run(SECOND / 2);
    let (delays, heap) = (net.delays(|_, _| true), net.heap(0));
    println!("1,000 messages a second for {seconds} s: {delays}; heap {heap} KiB; {memory:?}");
    assert_eq!(delays.missed(), 0);
    // Ids expire in heartbeats, and the first ones have.
    assert!(((seconds - 4) * 1000..=(seconds - 2) * 1000).contains(&memory.seen));
    assert!(heap < size(8, 32) * 1024);
}
