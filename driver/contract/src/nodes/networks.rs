//! The settings with which a node joins an existing network: names, a secp256k1 key and a swarm key.

use septa_core::{SwarmKey, connection::DialSecurity, node::Event};
use septa_nat::RelayConfig;

use super::{
    pair::{each_pair, end},
    relays::meet,
    streams::exchange,
    subject::Setup,
};
use crate::{
    ends::Ends,
    network::Network,
    world::{SECP256K1, identity},
};

fn member_of(network: Network) -> Setup {
    Setup { network, ..Setup::default() }
}

/// The key and the names hold on the connections to a relay, and on the circuit between its clients.
pub fn a_private_network_has_relays_and_reports_its_version(ends: &Ends) {
    each_pair(ends, async |pair| {
        let config = RelayConfig::allowing([identity(2).peer_id()]);
        let [relay, alice, bob] = meet(pair, member_of(Network::private()), config, false).await;
        for (from, to) in [(&alice, &bob), (&bob, &alice), (&bob, &relay)] {
            let known = from.identified(to, 0).await;
            assert_eq!(known.info().protocol_version.as_deref(), Some("contract/1"));
        }
        end([&alice, &bob]).await;
        relay.shutdown().await;
    });
}

/// A circuit in a private network becomes a direct connection.
pub fn a_private_network_punches_holes(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [relay, alice, bob] = meet(pair, member_of(Network::private()), RelayConfig::default(), true).await;
        end([&alice, &bob]).await;
        relay.shutdown().await;
    });
}

/// Nodes with different keys or names do not connect, and each reports the cause.
pub fn both_ends_name_the_setting_that_differs(ends: &Ends) {
    let key = |byte| Network { swarm_key: Some(SwarmKey::from_bytes([byte; 32])), ..Network::default() };
    let renamed = || Network { swarm_key: None, ..Network::private() };
    let public = Network::default;

    each_pair(ends, async |pair| {
        for (dialer, listener, at_dialer, at_listener) in [
            (key(1), key(2), "probably has another swarm key;", "probably has another swarm key;"),
            (public(), key(2), "whose swarm key this node lacks", "has no swarm key"),
            (key(1), public(), "another swarm key or none", "whose swarm key this node lacks"),
            (renamed(), public(), "/noise/contract", "Noise under the same name"),
            (public(), renamed(), "Noise under the same name", "/noise/contract"),
        ] {
            let alice = pair.start_dialer(1, member_of(dialer)).await;
            let bob = pair.start_listener(2, member_of(listener)).await;

            let failure = alice.connect(&bob.addr).await.unwrap_err()[0].to_string();
            assert!(failure.contains(at_dialer), "{failure}");
            let reported = bob.event(|event| match event {
                Event::HandshakeFailed { reason, .. } => Some(reason.to_string()),
                _ => None,
            });
            let reason = reported.await;
            assert!(reason.contains(at_listener), "{reason}");
            end([&alice, &bob]).await;
        }
    });
}

/// Such a key proves itself in each handshake, and signs the node's addresses.
pub fn secp256k1_keys_sign_handshakes_and_records(ends: &Ends) {
    each_pair(ends, async |pair| {
        for security in [DialSecurity::Noise, DialSecurity::Tls] {
            let mut setup = Setup::default();
            setup.connections.dial_security = security;
            let alice = pair.start_dialer(SECP256K1[0], setup).await;
            let bob = pair.start_listener(SECP256K1[1], Setup::default()).await;
            assert!(bob.id.to_string().starts_with("16Uiu2"));

            alice.connect(&bob.addr).await.unwrap();
            exchange(&alice, &bob, b"signed").await;
            let known = alice.identified(&bob, 0).await;
            assert_eq!(known.peer_record().unwrap().addrs(), [bob.addr.without_peer().unwrap()]);
            end([&alice, &bob]).await;
        }
    });
}

/// A subscriber accepts the messages of an author with such a key.
#[cfg(feature = "mesh")]
pub fn secp256k1_keys_sign_messages(ends: &Ends) {
    each_pair(ends, async |pair| {
        let alice = pair.start_dialer(SECP256K1[0], Setup::default()).await;
        let bob = pair.start_listener(2, Setup::default()).await;
        let far = bob.subscribe(None, None);
        let near = alice.subscribe(Some(bob.addr.clone()), None);

        near.wait_for_peers(1).await;
        near.publish(b"signed").await;
        assert_eq!(far.recv().await.from, alice.id);
        end([&alice, &bob]).await;
    });
}
