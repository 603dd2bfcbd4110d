//! Forged messages under the ids of real ones.

use std::{collections::BTreeSet, time::Duration};

use septa_core::{Instant, machine::Peer};
use septa_mesh::{
    adversary::{Adversary, Outbox, Tactic, forgery},
    gossip::{
        Config,
        wire::{Message, Origin, RpcBuilder},
    },
};

use crate::{
    network::{INTERVAL, Network, SECOND, Settings, TOPIC, UPLOAD_BYTES_PER_SECOND, size},
    node::MESSAGE_LEN,
};

/// Stays out of the way. The test sends its forgeries.
struct Forger;

impl Tactic for Forger {}

fn forged(origin: &Origin) -> RpcBuilder {
    let data = Vec::from_iter((0..=u8::MAX).cycle().take(MESSAGE_LEN));
    RpcBuilder::new().message(&forgery(origin, TOPIC.as_bytes(), &data)).clone()
}

/// Sends every node a forgery before each message. Each comes from a new identity, so that penalties do not help.
fn forge_ahead(config: Config, nodes: usize, messages: usize) -> Network {
    let forgers = (0..messages).map(|_| Adversary::new(Forger));
    let mut net = Network::new(Settings { config, ..Settings::default() }, nodes, forgers);
    net.connect_honest(10);
    net.run(2 * SECOND);
    net.publish(0);
    net.run(SECOND);
    let mut origin = Origin { author: net.peer_id(0), seqno: net.node(1).last_seqno.unwrap() };
    let upload = Duration::from_secs((nodes * MESSAGE_LEN) as u64) / UPLOAD_BYTES_PER_SECOND as u32;
    for forger in net.hostile() {
        origin.seqno += 1;
        net.honest().for_each(|node| net.swarm.connect(forger, node));
        net.outbox(forger).broadcast(&mut forged(&origin));
        // Long enough for any IDONTWANT that the forgery causes to arrive, too.
        net.run(upload + 4 * INTERVAL);
        assert!(net.honest().skip(1).all(|node| net.penalty(node, forger) > 0), "a forgery was not examined");
        net.swarm.set_online(forger, false);
        net.publish(0);
    }
    let delays = net.finish();
    println!("forger, {nodes} nodes: {delays}");
    assert_eq!(delays.missed(), 0);
    assert!(delays.percentile(99) < 3 * INTERVAL, "messages were declined, and came by gossip");
    assert_eq!(net.node(1).last_seqno, Some(origin.seqno), "the forger guessed wrong");
    net.assert_no_honest_peer_was_penalised();
    net
}

#[test]
fn a_forgery_ahead_of_each_message_suppresses_none() {
    forge_ahead(Config::default(), size(100, 1000), size(20, 30));
}

#[test]
fn a_forgery_ahead_of_each_message_suppresses_none_among_ten_fully_meshed_nodes() {
    let net = forge_ahead(Config { mesh_size: 9, mesh_low: 9, ..Config::default() }, 10, size(120, 1000));
    assert!(net.honest().all(|node| net.node(node).gossip.mesh(TOPIC).count() == 9));
}

/// Answers each new message with an altered copy to all of its peers.
#[derive(Default)]
struct Racer {
    seen: BTreeSet<Origin>,
}

impl Tactic for Racer {
    fn handle_message(&mut self, _: Instant, _: Peer, message: Message<'_>, outbox: &mut Outbox) {
        let Some(origin) = message.origin().filter(|origin| self.seen.insert(*origin)) else { return };
        let mut altered = message.encoded.to_vec();
        match self.seen.len() % 3 {
            0 => return outbox.broadcast(&mut forged(&origin)),
            // Other data under the real signature.
            1 => altered[MESSAGE_LEN / 2] ^= 1,
            // An unknown field, for which no penalty is given.
            _ => altered.extend([15 << 3, 1]),
        }
        outbox.broadcast(RpcBuilder::new().message(&altered));
    }
}

#[test]
fn altered_copies_that_race_with_each_message_suppress_none() {
    let racers = (0..size(5, 30)).map(|_| Adversary::new(Racer::default()));
    let mut net = Network::new(Settings::default(), 100, racers);
    net.connect_honest(4);
    net.run(2 * SECOND);
    // A new identity takes over before the last one is ignored.
    for racer in net.hostile() {
        net.honest().for_each(|node| net.swarm.connect(racer, node));
        net.run(3 * INTERVAL);
        net.publish_steadily(6);
        net.run(3 * INTERVAL);
        assert!(net.honest().all(|node| net.penalty(node, racer) > 0));
        net.swarm.set_online(racer, false);
    }
    let delays = net.finish();
    println!("racing forger: {delays}");
    assert_eq!(delays.missed(), 0);
    net.assert_no_honest_peer_was_penalised();
}
