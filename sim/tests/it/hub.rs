//! Clients that do not listen share a topic through one hub.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node,
    mesh::{Mesh, Notice, Topic},
};
use septa_sim::{LinkOptions, Simulation};

const SECOND: Duration = Duration::from_secs(1);

struct Member {
    node: Node,
    mesh: Mesh,
    topic: Arc<Topic>,
    received: Arc<AtomicUsize>,
}

/// The first member is the hub.
struct Room {
    simulation: Simulation,
    members: Vec<Member>,
}

impl Room {
    fn new(clients: u16) -> Self {
        Self::with(clients, false)
    }

    fn with(clients: u16, do_clients_listen: bool) -> Self {
        let simulation = Simulation::new(1);
        simulation.set_max_steps(u64::MAX);
        simulation.set_link(LinkOptions { latency: Duration::from_millis(10), ..LinkOptions::default() });
        let mut room = Self { simulation, members: Vec::new() };
        room.join(0);

        let addr = Multiaddr::from_socket_addr((room.simulation.ip(1), 4001).into());
        let addr = room.simulation.block_on(room.members[0].node.bind(&addr)).unwrap().unwrap();
        for number in 1..=clients {
            let client = room.join(number);
            if do_clients_listen {
                room.simulation.block_on(client.bind("/ip4/0.0.0.0/tcp/4001")).unwrap().unwrap();
            }
            client.keep(&addr).unwrap();
            room.simulation.run_for(Duration::from_millis(10)).unwrap();
        }
        room.simulation.run_for(5 * SECOND).unwrap();
        room
    }

    fn join(&mut self, number: u16) -> Node {
        let identity = Identity::from_ed25519_seed(number.to_be_bytes().repeat(16).try_into().unwrap());
        let node = Node::builder(identity).build(self.simulation.host(&format!("node {number}"))).unwrap();
        let mesh = Mesh::builder(&node).build().unwrap();
        let topic = Arc::new(mesh.subscribe("room").unwrap());
        let received = Arc::new(AtomicUsize::new(0));
        self.members.push(Member { node: node.clone(), mesh, topic: topic.clone(), received: received.clone() });

        self.simulation.spawn("reader", async move {
            while topic.recv().await.is_ok() {
                received.fetch_add(1, Relaxed);
            }
        });
        node
    }

    fn publish(&self, member: usize, len: usize) {
        self.simulation.block_on(self.members[member].topic.publish(vec![0; len])).unwrap().unwrap();
    }

    #[track_caller]
    fn assert_received(&self, first_member: usize, expected: usize) {
        self.simulation.run_for(10 * SECOND).unwrap();
        let received = Vec::from_iter(self.members[first_member..].iter().map(|member| member.received.load(Relaxed)));
        assert!(received.iter().all(|count| *count == expected), "{received:?} of {expected}");
    }
}

fn all_publish(clients: u16) {
    let room = Room::new(clients);
    for client in 1..=clients {
        room.publish(client.into(), 100);
        room.simulation.run_for(Duration::from_millis(20)).unwrap();
    }
    room.assert_received(1, usize::from(clients) - 1);
}

#[test]
fn sixty_clients_get_each_others_messages() {
    all_publish(60);
}

#[test]
fn five_hundred_clients_get_each_others_messages() {
    all_publish(500);
}

#[test]
fn a_burst_arrives_whole_if_the_author_and_the_hub_shut_down_at_once() {
    let room = Room::new(16);
    (0..30).for_each(|_| room.publish(1, 50_000));
    for member in [1, 0] {
        room.simulation.block_on(room.members[member].node.shutdown_gracefully(30 * SECOND)).unwrap().unwrap();
    }
    room.assert_received(2, 30);
}

#[test]
fn a_publisher_that_has_not_joined_is_told_of_each_client_that_is_cut_off() {
    let room = Room::new(8);
    let _topics = Vec::from_iter(room.members[1..].iter().map(|member| member.mesh.subscribe("prices").unwrap()));
    room.simulation.run_for(SECOND).unwrap();
    room.simulation.cut_network();

    let hub = room.members[0].mesh.clone();
    room.simulation.spawn("publisher", async move {
        for _ in 0..200 {
            hub.publish("prices", [0; 10_000]).await.unwrap();
        }
    });
    room.simulation.run_for(120 * SECOND).unwrap();
    room.simulation.block_on(room.members[0].mesh.shutdown()).unwrap();

    let mut named = BTreeSet::new();
    while let Some(notice) = room.simulation.block_on(room.members[0].mesh.next_notice()).unwrap() {
        if let Notice::LossBegan(topic, _, peer) = notice {
            assert_eq!(&*topic, "prices");
            named.insert(peer);
        }
    }
    assert_eq!(named, room.members[1..].iter().map(|member| member.node.peer_id()).collect());
}

/// The hub has written its first message, which has not arrived yet.
fn forwarding(clients: u16, do_clients_listen: bool) -> Room {
    let room = Room::with(clients, do_clients_listen);
    room.publish(1, 100);
    room.simulation.run_for(Duration::from_millis(15)).unwrap();
    room
}

#[test]
fn the_shutdown_of_a_hub_fails_if_it_cuts_off_forwarded_messages() {
    for room in [forwarding(16, false), forwarding(4, true)] {
        room.simulation.cut_network();
        let error = room.simulation.block_on(room.members[0].node.shutdown_gracefully(SECOND)).unwrap().unwrap_err();
        let named = BTreeSet::from_iter(error.undelivered.iter().filter_map(|report| report.peer));
        assert!(room.members[2..].iter().all(|member| named.contains(&member.node.peer_id())), "{error}");
    }
}

#[test]
fn clients_that_leave_with_the_hub_do_not_fail_its_shutdown() {
    for do_clients_listen in [false, true] {
        let room = Room::with(4, do_clients_listen);
        room.publish(1, 100);
        room.simulation.run_for(Duration::from_millis(9)).unwrap();
        for member in &room.members[2..] {
            member.node.begin_shutdown(30 * SECOND);
        }
        room.simulation.run_for(Duration::from_millis(2)).unwrap();
        room.simulation.block_on(room.members[0].node.shutdown_gracefully(30 * SECOND)).unwrap().unwrap();
    }
}
