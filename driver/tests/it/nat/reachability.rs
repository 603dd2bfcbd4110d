//! What a node concludes about its own addresses, and which of them it tells to whom.

use septa_core::Multiaddr;
use septa_driver::nat::{Reachability, Reason, RelayConfig};

use super::{CARRIER, FORWARDED, HOME, Internet, SECOND, SYMMETRIC, TestNode};

/// The addresses that `of` announces to `to`, which must be connected. The signed record must have the same.
async fn announced(of: &TestNode, to: &TestNode) -> Vec<Multiaddr> {
    let received = to.connection(&of.peer_id()).unwrap().identify().await.unwrap();
    assert_eq!(received.addrs(), received.info.listen_addrs);
    received.info.listen_addrs
}

#[test]
fn a_public_host_and_a_forwarded_port_are_public() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let public = internet.public(relay.as_relay()).await;
        // A router that filters by IP passes the test too, because the server is the relay. So the circuit stays.
        let forwarded = internet.behind(FORWARDED, relay.as_relay()).await;
        for (host, circuit) in [(public, None), (forwarded, relay.addr.to_circuit())] {
            let expected = Reachability::Public { addrs: vec![host.addr.clone()], reason: Reason::DialedBack };
            assert_eq!(host.reachability().await, expected);
            let addrs: Vec<_> = host.addr.without_peer().into_iter().chain(circuit).collect();
            assert_eq!(announced(&host, &relay).await, addrs);
        }
    });
}

#[test]
fn a_home_is_behind_a_nat_because_the_dial_back_fails() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let (start, host) = (internet.now(), internet.behind(HOME, relay.as_relay()).await);
        let relays = vec![relay.addr.to_circuit().unwrap().with_peer(host.peer_id()).unwrap()];
        let expected = Reachability::BehindNat { relays, symmetric: false, reason: Reason::DialBackFailed };
        assert_eq!(host.reachability().await, expected);
        println!("known after {:?}", internet.since(start));
        assert!(internet.since(start) <= 11 * SECOND);
    });
}

#[test]
fn without_a_server_only_the_interfaces_count() {
    Internet::run(async |internet| {
        let (peer, host) = (internet.public(|node| node).await, internet.behind(FORWARDED, |node| node).await);
        host.connect_to(&peer.addr).await.unwrap();
        let expected = Reachability::BehindNat { relays: vec![], symmetric: false, reason: Reason::PrivateAddresses };
        assert_eq!(host.reachability().await, expected);
        let expected = Reachability::Public { addrs: vec![peer.addr.clone()], reason: Reason::PublicInterface };
        assert_eq!(peer.reachability().await, expected);
    });
}

#[test]
fn two_relays_show_whether_a_nat_is_symmetric() {
    for (router, is_symmetric) in [(SYMMETRIC, true), (CARRIER, false), (HOME, false)] {
        Internet::run(async |internet| {
            let relays = [internet.relay(RelayConfig::default()).await, internet.relay(RelayConfig::default()).await];
            let host = internet.behind(router, |node| node.relays(relays.map(|relay| relay.addr))).await;
            let known = host.reachability().await;
            let Reachability::BehindNat { relays, symmetric, .. } = &known else { panic!("{known:?}") };
            assert_eq!((relays.len(), *symmetric, host.health().symmetric_nat), (2, is_symmetric, is_symmetric));
        });
    }
}

#[test]
fn without_peers_only_the_user_knows() {
    Internet::run(async |internet| {
        assert_eq!(internet.behind(HOME, |node| node).await.reachability().await, Reachability::Unknown);

        let addr: Multiaddr = "/dns4/home.example/tcp/443".parse().unwrap();
        let named = internet.behind(HOME, |node| node.announce([addr.clone()])).await;
        let addrs = vec![addr.with_peer(named.peer_id()).unwrap()];
        assert_eq!(named.reachability().await, Reachability::Public { addrs, reason: Reason::Announced });
    });
}

#[test]
fn only_near_peers_learn_private_addresses() {
    Internet::run(async |internet| {
        let relay = internet.relay(super::unlimited()).await;
        let ip = internet.add_router(HOME, &[2, 3]).ip();
        let (bob, neighbour) = (internet.start(ip, relay.as_relay()).await, internet.start(ip, |node| node).await);
        let relayed = internet.behind(SYMMETRIC, |node| node).await;
        let punched = internet.behind(HOME, |node| node).await;
        for far in [&relayed, &punched] {
            far.connect_to(&bob.circuit().await).await.unwrap();
        }
        neighbour.connect_to(&bob.private.with_peer(bob.peer_id()).unwrap()).await.unwrap();
        internet.sleep(20 * SECOND).await;

        let circuit = relay.addr.to_circuit().unwrap();
        for far in [&relay, &relayed, &punched] {
            assert_eq!(announced(&bob, far).await, std::slice::from_ref(&circuit));
        }
        let near = announced(&bob, &neighbour).await;
        assert!(near.contains(&bob.private) && near.contains(&circuit), "{near:?}");
    });
}
