//! Addresses as people have them.

use std::time::Duration;

use septa_core::Multiaddr;
use septa_driver::node::{BookError, DialError, Event, EventFilter, EventKind, Intent, ReachError};

use super::Nodes;
use crate::world::calm;

/// What `ipfs id` prints of a peer that listens on TCP too, which comes last here.
fn printed(host: &str, peer: &str) -> Vec<Multiaddr> {
    let hash = "uEiAkH5a4DPGKUuOBjYw0CgwjvcJCJMD2K_1aluKR_tpevQ";
    let of = |ip: &str| {
        [
            format!("/{ip}/udp/4001/quic"),
            format!("/{ip}/udp/4001/quic-v1/webtransport/certhash/{hash}/certhash/{hash}"),
            format!("/{ip}/udp/4001/webrtc-direct/certhash/{hash}"),
            format!("/{ip}/tcp/4001/tls/sni/{host}.libp2p.direct/http"),
        ]
    };
    let foreign = ["ip4/127.0.0.1", "ip4/203.0.113.1", "ip6/::1", "ip6/2001:db8::1"].into_iter().flat_map(of);
    let all = foreign.chain([format!("/ip4/{host}/tcp/4001")]);
    all.map(|addr| format!("{addr}/p2p/{peer}").parse().unwrap()).collect()
}

#[test]
fn a_peer_is_reached_by_the_one_address_of_many_that_can_be_dialed() {
    let nodes = Nodes::new(calm(), 2);
    let (alice, bob) = (nodes.nodes[0].clone(), nodes.nodes[1].clone());
    nodes.run(async {
        bob.bind(&nodes.addr(1)).await.unwrap();
        let addrs = printed("10.0.0.2", &bob.peer_id().to_string());
        assert_eq!(addrs.len(), 17);
        let mut refused = alice.subscribe(EventFilter::new().kind(EventKind::AddrRefused));
        alice.add_peer(bob.peer_id(), &addrs, Intent::Persistent).unwrap();
        alice.connect(bob.peer_id()).await.unwrap();
        for expected in &addrs[..16] {
            let Some(Event::AddrRefused { addr, error, .. }) = refused.next().await else { panic!() };
            assert_eq!((&addr, error), (expected, BookError::NoTransport { addr: addr.clone() }));
        }
    });
    nodes.end();
}

#[test]
fn an_address_that_is_wrong_is_refused_at_once() {
    let nodes = Nodes::new(calm(), 3);
    let alice = nodes.nodes[0].clone();
    let (bob, carol) = (nodes.peer(1), nodes.peer(2));
    nodes.run(async {
        let of_carol = nodes.addr(1).with_peer(carol).unwrap();
        let error = alice.add_peer(bob, &[nodes.addr(1), of_carol], Intent::Persistent).unwrap_err();
        assert_eq!(error, DialError::OtherPeer { other: carol });
        assert!(alice.known_peers().is_empty());

        let quic: Multiaddr = format!("/ip4/10.0.0.2/udp/4001/quic/p2p/{bob}").parse().unwrap();
        let error = alice.connect_to(&quic).await.unwrap_err();
        assert_eq!(error, ReachError::Unsupported { addr: quic });
        assert!(error.to_string().contains("/tcp/<port>"), "{error}");
    });
    nodes.end();
}

#[test]
fn an_address_that_a_peer_pushes_enters_the_book() {
    let nodes = Nodes::new(calm(), 2);
    let (alice, bob) = (nodes.nodes[0].clone(), nodes.nodes[1].clone());
    nodes.run(async {
        alice.bind(&nodes.addr(0)).await.unwrap();
        bob.add_peer(alice.peer_id(), &[nodes.addr(0)], Intent::Persistent).unwrap();
        nodes.sleep(Duration::from_secs(1)).await;
        bob.bind(&nodes.addr(1)).await.unwrap();
        nodes.sleep(Duration::from_secs(1)).await;
        let addrs = alice.known_peer(&bob.peer_id()).into_iter().flat_map(|known| known.addrs).map(|known| known.addr);
        assert_eq!(Vec::from_iter(addrs), [nodes.addr(1)]);
    });
    nodes.end();
}
