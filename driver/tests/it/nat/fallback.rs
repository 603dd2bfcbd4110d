//! The addresses that a peer can fall back on, although it was given only one.

use std::net::Ipv6Addr;

use septa_contract::world::ECHO;
use septa_driver::NodeBuilder;

use super::{Internet, SECOND, SYMMETRIC, assert_echoes, tcp, unlimited};

#[test]
fn a_relay_that_only_the_peer_has_named_takes_over() {
    Internet::run(async |internet| {
        let first = internet.relay(unlimited()).await;
        let second = internet.relay(unlimited()).await;
        let alice = internet.behind(SYMMETRIC, |node| node).await;
        let bob = internet.behind(SYMMETRIC, |node| node.relays([first.addr.clone(), second.addr.clone()])).await;
        bob.serve_echo();
        bob.relays_tried().await;
        alice.connect_to(&bob.circuit().await).await.unwrap();
        internet.sleep(SECOND).await;

        first.shutdown_gracefully(SECOND).await.unwrap_err();
        internet.sleep(SECOND).await;
        let connection = alice.connect(bob.peer_id()).await.unwrap();
        assert_eq!(connection.path().circuit().unwrap().relay, second.peer_id());
        assert_echoes(&mut connection.open_stream(&[ECHO]).await.unwrap()).await;
    });
}

#[test]
fn a_peer_that_arrives_over_ipv6_learns_the_ipv4_address_unless_the_user_has_named_one() {
    let plain: fn(NodeBuilder) -> NodeBuilder = |node| node;
    for (configure, is_told) in [
        (plain, true),
        (|node| node.serve_relay(unlimited()), true),
        (|node| node.announce([tcp([11, 9, 9, 9].into())]), false),
    ] {
        Internet::run(async |internet| {
            let bob = internet.start(internet.ip(1), configure).await;
            let alice = internet.start(internet.ip(2), plain).await;
            bob.bind(&tcp(Ipv6Addr::UNSPECIFIED.into())).await.unwrap();

            let addr = tcp(internet.ip6(1)).with_peer(bob.peer_id()).unwrap();
            let connection = alice.connect_to(&addr).await.unwrap();
            internet.sleep(SECOND).await;
            let info = connection.remote_identify().unwrap();
            assert_eq!(info.addrs().contains(&bob.private), is_told, "{info:?}");
        });
    }
}
