//! Clients whose only neighbours are hubs. All lines have 20 Mbit/s of upload, so the hub's line is the bottleneck.

use std::{
    ops::{ControlFlow, Range},
    sync::Arc,
    time::Duration,
};

use septa_core::{Identity, Instant, Seed, crypto::RustCrypto, machine::Protocol, testing::swarm::Swarm};
use septa_mesh::gossip::{Config, Event, Gossip, Signing};

use crate::network::{INTERVAL, SECOND, TOPIC, UPLOAD_BYTES_PER_SECOND, latency, rng};

/// The hubs are numbered from 0 and connected to each other. The clients follow.
struct Room {
    swarm: Swarm<Gossip>,
    hubs: usize,
    published: Vec<u64>,
    losses: usize,
}

impl Room {
    fn new(hubs: usize, clients: usize, signing: Signing) -> Self {
        let mut rng = rng();
        let identities = (0..hubs + clients).map(|_| Arc::new(Identity::from_ed25519_seed(rng.next_key())));
        let identities = Vec::from_iter(identities);
        let nodes = identities.iter().map(|identity| {
            let config = Config { signing, ..Config::default() };
            let seed = Seed::from_bytes(rng.next_key());
            let mut node =
                Gossip::new(config, identity.clone(), Arc::new(RustCrypto), seed, Instant::EPOCH, 1).unwrap();
            node.subscribe(Instant::EPOCH, TOPIC).unwrap();
            node
        });

        let mut swarm = Swarm::new(nodes, Duration::ZERO)
            .with_peer_ids(identities.iter().map(|identity| identity.peer_id()))
            .with_latencies(latency)
            .with_upload(UPLOAD_BYTES_PER_SECOND.try_into().unwrap());
        for hub in 0..hubs {
            for other in 0..hub {
                swarm.connect(hub, other);
            }
        }
        Self { swarm, hubs, published: vec![0; hubs + clients], losses: 0 }
    }

    /// One hub. Signatures would only slow down a test with many messages.
    fn star(clients: usize) -> Self {
        let mut room = Self::new(1, clients, Signing::Unsigned);
        room.connect(|_| 0..1);
        room
    }

    fn connect(&mut self, hubs_of: impl Fn(usize) -> Range<usize>) {
        for client in self.hubs..self.published.len() {
            for hub in hubs_of(client) {
                self.swarm.connect(client, hub);
            }
        }
        self.run(2 * SECOND);
    }

    fn run(&mut self, time: Duration) {
        self.swarm.run_with(time, |_, _, node| {
            while let Some(event) = node.poll_event() {
                self.losses += usize::from(matches!(event, Event::LossBegan { .. }));
            }
            ControlFlow::Continue(())
        });
    }

    /// Publishes as fast as the author's queues allow.
    fn publish(&mut self, author: usize, topic: &str, count: usize, len: usize) {
        for _ in 0..count {
            while !self.swarm.machines()[author].can_publish(topic, len) {
                self.run(Duration::from_millis(5));
            }
            let mut data = vec![0; len];
            data[..8].copy_from_slice(&self.published.iter().sum::<u64>().to_be_bytes());
            let now = self.swarm.now();
            self.swarm.machine_mut(author).publish(now, topic, &data).unwrap();
            self.published[author] += 1;
        }
    }

    #[track_caller]
    fn assert_complete_after(&mut self, time: Duration) {
        self.run(time);
        let total: u64 = self.published.iter().sum();
        let nodes = self.swarm.machines().iter().zip(&self.published);
        let missing = Vec::from_iter(nodes.map(|(node, own)| total - own - node.stats().delivered));
        assert!(missing.iter().all(|count| *count == 0), "of {total} messages, the nodes miss {missing:?}");
        assert_eq!(self.losses, 0, "a loss was reported");
        assert!(self.swarm.machines().iter().all(|node| node.stats().penalties == 0));
    }
}

#[test]
fn each_message_arrives_at_once_over_several_backoffs() {
    let mut room = Room::new(1, 60, Signing::Signed);
    room.connect(|_| 0..1);
    for round in 0..100 {
        room.publish(1 + round % 60, TOPIC, 1, 100);
        room.assert_complete_after(3 * INTERVAL);
        room.run(2 * SECOND);
    }
    assert!(room.swarm.machines().iter().all(|node| node.stats().duplicates == 0));
}

#[test]
fn a_burst_arrives_whole_from_a_client_or_from_the_hub() {
    for (clients, author) in [(8, 1), (16, 1), (100, 1), (16, 0), (100, 0)] {
        let mut room = Room::star(clients);
        room.publish(author, TOPIC, 30, 50_000);
        room.assert_complete_after(70 * SECOND);
    }
}

#[test]
fn an_author_waits_for_a_hub_whose_line_is_slower() {
    // Both are more than the backlog and the cache hold.
    for (count, len) in [(600, 50_000), (50_000, 100)] {
        let mut room = Room::star(14);
        room.publish(1, TOPIC, count, len);
        room.assert_complete_after(60 * SECOND);
    }
}

#[test]
fn every_client_publishes_a_burst_on_its_own_topic() {
    let mut room = Room::star(20);
    let topics = Vec::from_iter((0..20).map(|number| format!("topic {number}")));
    for node in 0..=20 {
        let now = room.swarm.now();
        for topic in &topics {
            room.swarm.machine_mut(node).subscribe(now, topic).unwrap();
        }
    }
    room.run(SECOND);

    for (number, topic) in topics.iter().enumerate() {
        room.publish(1 + number, topic, 20, 5000);
    }
    room.assert_complete_after(30 * SECOND);
}

#[test]
fn several_hubs_serve_their_own_clients_or_shared_ones() {
    for (hubs, is_shared) in [(2, false), (3, false), (2, true), (3, true)] {
        let mut room = Room::new(hubs, 45, Signing::Signed);
        room.connect(|client| if is_shared { 0..hubs } else { client % hubs..client % hubs + 1 });
        for author in hubs..hubs + 45 {
            room.publish(author, TOPIC, 1, 100);
            room.run(2 * SECOND);
        }
        room.assert_complete_after(5 * SECOND);

        room.publish(hubs, TOPIC, 30, 50_000);
        room.assert_complete_after(60 * SECOND);
    }
}

#[test]
fn clients_that_return_within_their_backoff_get_a_burst() {
    let mut room = Room::star(30);
    for client in 1..=30 {
        room.swarm.disconnect(client, 0);
    }
    room.connect(|_| 0..1);
    room.publish(1, TOPIC, 30, 50_000);
    room.assert_complete_after(30 * SECOND);
}

#[test]
fn a_group_with_a_complete_mesh_of_its_own_gets_the_messages_of_the_hub() {
    let mut room = Room::new(1, 47, Signing::Signed);
    let group = 41..48;
    for member in group.clone() {
        for other in group.start..member {
            room.swarm.connect(member, other);
        }
    }
    room.connect(|client| 0..usize::from(client < group.start));
    room.swarm.connect(group.start, 0);
    room.run(2 * SECOND);

    for _ in 0..20 {
        room.publish(1, TOPIC, 1, 100);
        room.assert_complete_after(5 * SECOND);
    }
    room.run(120 * SECOND);
    room.publish(1, TOPIC, 30, 50_000);
    room.assert_complete_after(40 * SECOND);
}
