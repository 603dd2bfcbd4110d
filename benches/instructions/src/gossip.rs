//! A gossip router without connections, which receives messages from its mesh and forwards them.

use std::{hint::black_box, sync::Arc, time::Duration};

use bytes::Bytes;
use septa_core::{
    Identity, Instant, Multiaddr, Role, Seed,
    crypto::RustCrypto,
    machine::{Arrival, Machine, Out, Peer, Protocol},
    testing::identity,
};
use septa_mesh::gossip::{
    Config, Gossip, MESHSUB_1_2, Scoring, Signing, TopicScoring,
    wire::{self, RpcBuilder},
};

use crate::{SetUp, repeat};

pub(crate) const PATHS: &[(&str, SetUp)] = &[
    ("signed", || repeat(Router::new(Signing::Signed, false), 1, Router::round)),
    ("signed-scored", || repeat(Router::new(Signing::Signed, true), 1, Router::round)),
    ("unsigned", || repeat(Router::new(Signing::Unsigned, false), 1, Router::round)),
    ("unsigned-scored", || repeat(Router::new(Signing::Unsigned, true), 1, Router::round)),
];

const PEERS: usize = 50;
const TOPICS: usize = 10;
/// These peers are in every mesh, and each sends a copy of every message.
const MESH: usize = 6;
const MESSAGES_PER_ROUND: usize = 1000;
/// A round has ten heartbeats and decays.
const INTERVAL: Duration = Duration::from_millis(10);
/// The round that warms up, and the counted one.
const ROUNDS: usize = 2;

struct Router {
    gossip: Gossip,
    now: Instant,
    /// Made beforehand, so that signing is not counted.
    frames: Vec<Bytes>,
    out: Out,
}

fn topic(number: usize) -> String {
    format!("topic/{}", number % TOPICS)
}

fn frame(author: &Identity, signing: Signing, number: usize) -> Bytes {
    let topic = topic(number);
    let data = format!("{number:100}");
    let message = match signing {
        Signing::Signed => wire::signed(author, &RustCrypto, number as u64 + 1, topic.as_bytes(), data.as_bytes()),
        Signing::Unsigned => wire::unsigned(topic.as_bytes(), data.as_bytes()),
    };
    RpcBuilder::new().message(&message).finish().into()
}

impl Router {
    fn new(signing: Signing, is_scored: bool) -> Self {
        let now = Instant::EPOCH;
        let config = Config { signing, mesh_low: MESH, ..Config::default() };
        let seed = Seed::from_bytes([1; 32]);
        let mut gossip = Gossip::new(config, Arc::new(identity(255)), Arc::new(RustCrypto), seed, now, 1).unwrap();
        if is_scored {
            let topics = (0..TOPICS).map(|number| (topic(number), TopicScoring::default())).collect();
            gossip = gossip.with_scoring(Scoring { topics, ..Scoring::default() }).unwrap();
        }

        let mut greeting = RpcBuilder::new();
        for name in (0..TOPICS).map(topic) {
            gossip.subscribe(now, &name).unwrap();
            greeting.subscription(name.as_bytes(), true);
        }
        for number in 0..PEERS as u8 {
            let remote = Multiaddr::from_socket_addr(([192, 0, 2, number], 1).into());
            let arrival = Arrival::new(identity(number).peer_id(), Role::Dialer, remote, [0; 32], None);
            gossip.handle_peer(now, Peer::new(number.into()), &MESHSUB_1_2, &arrival);
            gossip.handle_message(now, Peer::new(number.into()), greeting.clone().finish().into()).unwrap();
        }

        let author = identity(200);
        let frames = (0..ROUNDS * MESSAGES_PER_ROUND).rev().map(|number| frame(&author, signing, number)).collect();
        Self { gossip, now, frames, out: Out::unframed() }
    }

    fn round(&mut self) {
        let before = self.gossip.stats().sent;
        for number in 0..MESSAGES_PER_ROUND {
            self.now = self.now.saturating_add(INTERVAL);
            if self.gossip.poll_timeout().is_some_and(|due| due <= self.now) {
                self.gossip.handle_timeout(self.now);
            }

            let frame = self.frames.pop().expect("only one round is counted");
            for sender in number..number + MESH {
                let peer = Peer::new((sender % MESH).try_into().unwrap());
                self.gossip.handle_message(self.now, peer, frame.clone()).unwrap();
                self.take_output();
            }
        }
        assert_eq!((self.gossip.stats().sent - before) as usize, MESSAGES_PER_ROUND * (MESH - 1));
    }

    fn take_output(&mut self) {
        while let Some(peer) = self.gossip.poll_peer() {
            self.gossip.poll_message(self.now, peer, &mut self.out);
            while black_box(self.out.drain().count()) > 0 {
                self.gossip.poll_message(self.now, peer, &mut self.out);
            }
        }
        while black_box(self.gossip.poll_event()).is_some() {}
    }
}
