//! What identify tells: everything, however much it is, and the same record to everybody.

use std::time::Duration;

use septa_core::{ExpectedPeer, Identity, Multiaddr, ProtocolId, SignedPeerRecord};
use septa_driver::{Connection, Endpoint};

use crate::world::{World, calm, conditions};

fn names(count: usize, len: usize) -> Vec<ProtocolId> {
    (0..count).map(|number| ProtocolId::new(&format!("/{number:0>len$}")).unwrap()).collect()
}

async fn record(connection: &Connection) -> SignedPeerRecord {
    connection.identify().await.unwrap().peer_record.valid().unwrap().clone()
}

#[test]
fn all_protocols_and_the_record_arrive_however_many_there_are() {
    for conditions in conditions(4) {
        let world = World::new(conditions);
        world.run(async {
            let (near, far, listener) = world.connected().await;
            for count in [50, 500, 1000] {
                world.bob.serve(names(count, 40));
                let answer = near.identify().await.unwrap();
                assert_eq!(answer.info.protocols.len(), 3 + count, "{conditions:?}");
                assert_eq!(answer.peer_record.valid().unwrap().addrs(), [listener.local_addr()]);
                let pushed = near.remote_identify().unwrap();
                assert_eq!(pushed.info().protocols.len(), 3 + count);
            }
            assert_eq!(world.bob.stats().unannounced, 0);
            // A push takes as many messages.
            world.simulation.sleep(Duration::from_secs(2)).await;
            let revision = near.remote_identify().unwrap().revision();
            world.bob.serve(names(999, 40));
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
        let (near, _far, _listener) = world.connected().await;
        let most = names(500, 200);
        world.bob.serve(most.clone());
        let answer = near.identify().await.unwrap();
        let unannounced = world.bob.stats().unannounced;
        assert!(unannounced > 0);
        assert_eq!(answer.info.protocols.len() + unannounced, 503);
        assert!(answer.peer_record.valid().is_some());
        let untold = most.iter().find(|name| !answer.info.protocols.contains(name)).unwrap();
        near.open_stream(std::slice::from_ref(untold)).await.unwrap().negotiated().await.unwrap();

        world.bob.serve([]);
        near.identify().await.unwrap();
        assert_eq!(world.bob.stats().unannounced, 0);
    });
    world.end();
}

/// Each comes to a listener on all addresses by another one.
#[test]
fn peers_on_different_interfaces_get_the_same_record() {
    let world = World::new(calm());
    world.run(async {
        let listener = world.bob.listen(&"/ip4/0.0.0.0/tcp/4001".parse().unwrap()).await.unwrap();
        let neighbour =
            Endpoint::builder(Identity::from_ed25519_seed([3; 32])).build(world.bob.runtime().clone()).unwrap();
        let inside: Multiaddr = "/ip4/127.0.0.1/tcp/4001".parse().unwrap();
        let far = world.alice.connect(&world.bob_addr(), ExpectedPeer::Any).await.unwrap();
        let first = record(&far).await;
        assert_eq!(first.addrs(), [world.bob_addr()]);
        let near = neighbour.connect(&inside, ExpectedPeer::Any).await.unwrap();
        // Held, as those that were not accepted end with their listener.
        let _accepted = [listener.accept().await.unwrap(), listener.accept().await.unwrap()];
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
        let second = world.bob.listen(&"/ip4/10.0.0.2/tcp/4000".parse().unwrap()).await.unwrap();
        let three = record(&far).await;
        drop(listener);
        let _again = world.bob.listen(&"/ip4/0.0.0.0/tcp/4001".parse().unwrap()).await.unwrap();
        assert_eq!(record(&near).await, three);
        drop(second);
        neighbour.shutdown(Duration::from_secs(20)).await;
    });
    world.end();
}
