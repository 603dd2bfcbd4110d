//! Whom a node is connected to, and what it knows of a peer.

use septa_core::{
    Identity,
    connection::{Config, HandshakeMode},
};
use septa_driver::node::{Intent, Provenance};

use super::Nodes;
use crate::world::calm;

#[test]
fn connected_peers_are_those_with_an_open_connection() {
    let config = Config { handshake: HandshakeMode::APPLICATION, ..Config::default() };
    for config in [Config::default(), config] {
        let nodes = Nodes::with(calm(), 3, |_, builder| builder.connection_config(config.clone()));
        let [alice, bob, carol] = [0, 1, 2].map(|number| nodes.nodes[number].clone());
        nodes.run(async {
            let addr = alice.bind(&nodes.addr(0)).await.unwrap();
            assert_eq!(alice.connected_peers(), []);
            for other in [&bob, &carol] {
                other.add_peer(alice.peer_id(), std::slice::from_ref(&addr), Intent::Persistent).unwrap();
            }
            nodes.sleep(std::time::Duration::from_secs(5)).await;
            let mut both = vec![bob.peer_id(), carol.peer_id()];
            both.sort_unstable();
            assert_eq!(alice.connected_peers(), both);
            bob.disconnect(alice.peer_id()).unwrap();
            assert_eq!(bob.connected_peers(), [], "it is being closed");
            nodes.sleep(std::time::Duration::from_secs(5)).await;
            assert_eq!(alice.connected_peers(), [carol.peer_id()]);
        });
        nodes.end();
    }
}

#[test]
fn the_book_can_be_asked_about_a_peer() {
    let nodes = Nodes::new(calm(), 1);
    let alice = &nodes.nodes[0];
    let other = Identity::from_ed25519_seed([9; 32]).peer_id();
    assert_eq!(alice.known_peer(&other), None);
    nodes.run(async {
        alice.add_peer(other, &[nodes.addr(1)], Intent::Dormant).unwrap();
        alice.protect(other, true).unwrap();
        alice.set_metadata(other, "name", b"bob").unwrap();
        let known = alice.known_peer(&other).unwrap();
        assert_eq!((known.peer, known.intent, known.protected), (other, Intent::Dormant, true));
        assert_eq!(known.metadata["name"], b"bob");
        let [addr] = known.addrs.as_slice() else { panic!("{known:?}") };
        assert_eq!((&addr.addr, addr.provenance, addr.failures), (&nodes.addr(1), Provenance::Manual, 0));
        alice.connect(other).await.unwrap_err();
        assert_eq!(alice.known_peer(&other).unwrap().addrs[0].failures, 1);
        alice.remove_peer(other).unwrap();
        assert_eq!(alice.known_peer(&other), None);
    });
    nodes.end();
}
