//! What identify tells: everything, however much it is, and the same record to everybody.

use std::time::Duration;

use septa_core::{Identity, Multiaddr, ProtocolId, SignedPeerRecord};
use septa_driver::{Connection, Node, node::IncomingStreams};

use crate::world::{World, calm, conditions};

/// Lets bob serve `count` protocols with long names, until the result is dropped.
fn serve(world: &World, count: usize, len: usize) -> Vec<IncomingStreams> {
    let name = |number| ProtocolId::new(&format!("/{number:0>len$}")).unwrap();
    (0..count).map(|number| world.bob.accept(name(number)).unwrap()).collect()
}

async fn record(connection: &Connection) -> SignedPeerRecord {
    connection.identify().await.unwrap().peer_record.valid().unwrap().clone()
}

#[test]
fn all_protocols_and_the_record_arrive_however_many_there_are() {
    for conditions in conditions(4) {
        let world = World::new(conditions);
        world.run(async {
            drop(world.take_streams());
            let (near, far) = world.connected().await;
            let mut served = Vec::new();
            for count in [50, 500, 1000] {
                served.clear();
                served = serve(&world, count, 40);
                let answer = near.identify().await.unwrap();
                assert_eq!(answer.info.protocols.len(), 3 + count, "{conditions:?}");
                assert_eq!(answer.peer_record.valid().unwrap().addrs(), [world.bob_addr()]);
                let pushed = near.remote_identify().unwrap();
                assert_eq!(pushed.info().protocols.len(), 3 + count);
            }
            assert_eq!(world.bob.health().unannounced, 0);
            // A push takes as many messages.
            world.simulation.sleep(Duration::from_secs(2)).await;
            let revision = near.remote_identify().unwrap().revision();
            served.pop();
            let pushed = near.remote_identify_after(revision).await.unwrap();
            assert_eq!((pushed.info().protocols.len(), pushed.addrs().len()), (1002, 1));
            drop(far);
        });
        world.end();
    }
}

#[test]
fn what_peers_would_not_read_is_counted_and_served_all_the_same() {
    let world = World::new(calm());
    world.run(async {
        let (near, _far) = world.connected().await;
        drop(world.take_streams());
        let served = serve(&world, 500, 200);
        let answer = near.identify().await.unwrap();
        let unannounced = world.bob.health().unannounced;
        assert!(unannounced > 0);
        assert_eq!(answer.info.protocols.len() + unannounced, 503);
        assert!(answer.peer_record.valid().is_some());
        let untold =
            served.iter().map(IncomingStreams::protocol).find(|name| !answer.info.protocols.contains(name)).unwrap();
        near.open_stream(std::slice::from_ref(untold)).await.unwrap().negotiated().await.unwrap();

        drop(served);
        near.identify().await.unwrap();
        assert_eq!(world.bob.health().unannounced, 0);
    });
    world.end();
}

/// Each comes to a listener on all addresses by another one.
#[test]
fn peers_on_different_interfaces_get_the_same_record() {
    let world = World::new(calm());
    world.run(async {
        world.bob.bind("/ip4/0.0.0.0/tcp/4001").await.unwrap();
        let named = |addr: &Multiaddr| addr.clone().with_peer(world.bob.peer_id()).unwrap();
        let neighbour = Node::builder(Identity::from_ed25519_seed([3; 32])).build(world.bob.runtime().clone()).unwrap();
        let inside: Multiaddr = "/ip4/127.0.0.1/tcp/4001".parse().unwrap();
        let far = world.alice.connect_to(&named(&world.bob_addr())).await.unwrap();
        let first = record(&far).await;
        assert_eq!(first.addrs(), [world.bob_addr()]);
        let near = neighbour.connect_to(&named(&inside)).await.unwrap();
        let both = record(&near).await;
        assert_eq!(both.addrs(), [world.bob_addr(), inside.clone()]);
        assert!(both.is_newer_than(&first));
        for _ in 0..3 {
            assert_eq!((record(&far).await, record(&near).await), (both.clone(), both.clone()));
            world.simulation.sleep(Duration::from_secs(60)).await;
        }
        // What is not signed is what the peer itself has used.
        assert_eq!(near.identify().await.unwrap().info.listen_addrs, std::slice::from_ref(&inside));

        // Long after, another one is in use and the connection still is.
        world.simulation.sleep(Duration::from_secs(4000)).await;
        assert_eq!(record(&far).await, both);
        // The same addresses in another order are the same.
        world.bob.bind("/ip4/10.0.0.2/tcp/4000").await.unwrap();
        let three = record(&far).await;
        assert!(world.bob.stop_listening(&world.bob.listen_addrs()[0]));
        world.bob.bind("/ip4/0.0.0.0/tcp/4001").await.unwrap();
        assert_eq!(record(&near).await, three);
        let _losses = neighbour.shutdown_gracefully(Duration::from_secs(20)).await;
    });
    world.end();
}
