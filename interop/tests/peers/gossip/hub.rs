//! A hub with more clients than fit into its mesh. No client listens, so the hub is the only neighbour of each.

use std::time::Duration;

use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node,
    mesh::{Mesh, Topic, gossip::Config},
};
use tokio::time::{sleep, timeout};

use super::steps::{TOPIC, connect, receive, subscriber};
use crate::{
    peer::{ANSWER, Peer, Program},
    wait::{until, until_listed},
};

/// A Septa node that only dials the hub.
struct Client {
    node: Node,
    topic: Topic,
}

mod js {
    use crate::peer::Program;

    #[tokio::test]
    async fn a_subscriber_outside_the_mesh_of_a_hub_gets_every_message() {
        super::gets_every_message(Program::Js).await;
    }
}

async fn gets_every_message(program: Program) {
    let mesh_high = Config::default().mesh_high;
    let mut hub = subscriber(Program::Septa, 1, "").await;
    let mut clients = Vec::new();
    for seed in (10..).take(2 * mesh_high) {
        clients.push(Client::join(&mut hub, seed).await);
    }

    // A full mesh refuses the GRAFT of a peer that has dialed.
    let mesh = format!("mesh {TOPIC}");
    until(&mut hub, &mesh, "a full mesh", |peers| peers.len() >= mesh_high).await;
    let mut stock = subscriber(program, 2, "no-listen").await;
    connect(&mut stock, &mut hub).await;

    let (author, readers) = clients.split_first().unwrap();
    // Messages in many heartbeats, and then a burst that is too long for the offers of a few heartbeats.
    for (count, length, pause) in [(40, 100, Duration::from_millis(100)), (30, 50_000, Duration::ZERO)] {
        assert!(!hub.ask(&mesh).await.contains(stock.id()), "the stock peer is in the mesh");

        let mut published = Vec::new();
        for number in 0..count {
            author.topic.publish(format!("{number:.<length$}")).await.unwrap();
            published.push(format!("{number}:{length}@{}", author.node.peer_id()));
            sleep(pause).await;
        }

        receive(&mut stock, TOPIC, &published).await;
        for reader in readers {
            for number in 0..count {
                let message = timeout(ANSWER, reader.topic.recv()).await;
                let message = message.unwrap_or_else(|_| panic!("a Septa client got {number} of {count} messages"));
                assert_eq!(message.unwrap().data.len(), length);
            }
        }
    }
    assert_eq!(stock.ask(&format!("subscribers {TOPIC}")).await, hub.id(), "the stock peer has another neighbour");
}

impl Client {
    /// Returns once the client and the hub know of each other's subscription.
    async fn join(hub: &mut Peer, seed: u8) -> Self {
        let node = septa_tokio::start_node(Node::builder(Identity::from_ed25519_seed([seed; 32]))).await.unwrap();
        let topic = Mesh::builder(&node).build().unwrap().subscribe(TOPIC).unwrap();
        node.keep(hub.addr.parse::<Multiaddr>().unwrap()).unwrap();

        until_listed(hub, &format!("subscribers {TOPIC}"), &node.peer_id().to_string()).await;
        Self { node, topic }
    }
}
