//! Nodes that know only each other's IDs, and a relay or a DHT.

use std::assert_matches;

use futures_util::future::join_all;
use septa_contract::world::ECHO;
use septa_core::{Format, Identity, Multiaddr, channel::Received, node::Provenance};
use septa_driver::{
    Node,
    dht::{self, Dht},
    mesh::{Mesh, PeerChange},
    nat::{Path, RelayConfig},
};

use super::{HOME, Internet, SECOND, SYMMETRIC, TestNode, assert_echoes, unlimited};

/// A relay, and a server and a client behind such routers that name it.
async fn trio(internet: &Internet, router: septa_sim::NatOptions) -> [TestNode; 3] {
    let relay = internet.relay(unlimited()).await;
    let server = internet.behind(router, relay.as_relay()).await;
    server.serve_echo();
    server.circuit().await;
    let client = internet.behind(router, relay.as_relay()).await;
    [relay, server, client]
}

#[test]
fn a_request_and_a_message_find_the_peer_at_a_shared_relay() {
    for router in [HOME, SYMMETRIC] {
        Internet::run(async |internet| {
            let [relay, server, client] = trio(internet, router).await;
            server.typed_requests("/double/1", Format::Cbor).unwrap().serve(|_, number: u8| async move { 2 * number });
            let double = client.typed_requests::<u8, u8>("/double/1", Format::Cbor).unwrap();
            assert_eq!(double.request(server.peer_id(), &4).await, Ok(8));

            let sender = internet.behind(router, relay.as_relay()).await;
            let inbox = server.channel("news").unwrap();
            let outbox = sender.channel("news").unwrap();
            outbox.send(server.peer_id(), "hello").await.unwrap();
            let received = internet.within(5 * SECOND, inbox.recv()).await.flatten();
            assert_matches!(received, Some(Received::Message { body, .. }) if body == "hello");
        });
    }
}

#[test]
fn a_stream_waits_for_the_punch_and_outlives_the_relay() {
    Internet::run(async |internet| {
        let [relay, server, client] = trio(internet, HOME).await;
        let mut stream = client.open(server.peer_id(), ECHO).await.unwrap();
        // The replaced circuit can still be closing, which the relay reports.
        let _ = relay.shutdown_gracefully(SECOND).await;
        internet.sleep(60 * SECOND).await;
        assert_echoes(&mut stream).await;
    });
}

#[test]
fn a_punch_is_no_change_of_a_topics_peers() {
    Internet::run(async |internet| {
        let [_relay, server, client] = trio(internet, HOME).await;
        let meshes = [&server, &client].map(|node| Mesh::builder(node).build().unwrap());
        let [_far, near] = meshes.each_ref().map(|mesh| mesh.subscribe("news").unwrap());
        client.keep(server.peer_id()).unwrap();
        let is_direct = || client.connection(&server.peer_id()).unwrap().path() == Path::Direct;
        let next_change = async |limit| internet.within(limit, near.next_peer_change()).await.flatten();

        assert_eq!(next_change(5 * SECOND).await, Some(PeerChange::Joined(server.peer_id())));
        assert!(!is_direct());
        assert_eq!(next_change(20 * SECOND).await, None);
        assert!(is_direct());

        server.shutdown_gracefully(SECOND).await.unwrap();
        assert_eq!(next_change(SECOND).await, Some(PeerChange::Left(server.peer_id())));
    });
}

#[test]
fn a_stream_waits_only_once_for_a_punch_that_fails() {
    Internet::run(async |internet| {
        let [_relay, server, client] = trio(internet, SYMMETRIC).await;
        for limit in [3 * SECOND, SECOND] {
            let mut stream = internet.within(limit, client.open(server.peer_id(), ECHO)).await.unwrap().unwrap();
            assert_echoes(&mut stream).await;
            internet.sleep(10 * SECOND).await;
            drop(stream);
            client.disconnect(server.peer_id()).unwrap();
            internet.sleep(10 * SECOND).await;
        }
    });
}

#[test]
fn a_stream_does_not_wait_for_a_peer_that_never_punches() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        let server = internet.behind(HOME, |node| relay.as_relay()(node).hole_punching(false)).await;
        server.serve_echo();
        let client = internet.behind(HOME, |node| node).await;
        let circuit = server.circuit().await;
        internet.within(3 * SECOND / 2, client.open(circuit, ECHO)).await.unwrap().unwrap();
    });
}

#[test]
fn a_kept_id_is_reached_once_its_peer_has_a_reservation() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        let client = internet.behind(HOME, relay.as_relay()).await;
        let identity = || Identity::from_ed25519_seed([7; 32]);
        let id = client.keep(identity().peer_id()).unwrap();
        let error = client.connect(id).await.unwrap_err().to_string();
        assert!(error.contains("reservation"), "{error}");

        internet.behind(HOME, |_| relay.as_relay()(Node::builder(identity()))).await;
        internet.sleep(10 * SECOND).await;
        assert!(client.connection(&id).is_some());
    });
}

#[test]
fn the_dht_finds_a_peer_without_an_address_or_with_an_old_one() {
    Internet::run(async |internet| {
        let join = |node: &Node| Dht::join(node, "office").unwrap();
        let first = internet.public(|node| node).await;
        let mut dhts = vec![join(&first)];
        let mut nodes = Vec::new();
        for _ in 0..40 {
            let node = internet.public(|node| node).await;
            node.serve_echo();
            node.keep(&first.addr).unwrap();
            dhts.push(join(&node));
            nodes.push(node);
        }
        internet.sleep(60 * SECOND).await;

        let silent: Multiaddr = "/ip4/9.9.9.9/tcp/4001".parse().unwrap();
        for (target, old_addr) in nodes.iter().zip([None, Some(&silent)].repeat(4)) {
            let client = internet.behind(HOME, |node| node).await;
            let config = dht::Config { mode: dht::Mode::Client, ..dht::Config::new("office").unwrap() };
            let _dht = Dht::with_config(&client, config).unwrap();
            client.keep(&first.addr).unwrap();
            if let Some(addr) = old_addr {
                client.add_addr(target.peer_id(), addr, Provenance::Manual).unwrap();
            }
            let opened = internet.within(4 * SECOND, client.open(target.peer_id(), ECHO)).await;
            assert_echoes(&mut opened.unwrap().unwrap()).await;

            let stranger = Identity::from_ed25519_seed([7; 32]).peer_id();
            let error = internet.within(10 * SECOND, client.connect(stranger)).await.unwrap().unwrap_err();
            assert_eq!(error.code(), "no_address");
        }
    });
}

#[test]
fn an_own_relay_brings_a_server_as_many_clients_as_it_takes() {
    const CLIENTS: usize = 700;
    Internet::run(async |internet| {
        let identity = Identity::from_ed25519_seed([7; 32]);
        let relay = internet.relay(RelayConfig::allowing([identity.peer_id()])).await;
        let server =
            internet.behind(SYMMETRIC, |_| relay.as_relay()(Node::builder(identity)).hole_punching(false)).await;
        server.typed_requests("/double/1", Format::Cbor).unwrap().serve(|_, number: usize| async move { 2 * number });
        let circuit = server.relay_addrs().await.unwrap().remove(0);

        let mut clients = Vec::new();
        for _ in 0..CLIENTS {
            clients.push(internet.behind(SYMMETRIC, |node| node).await);
        }
        let call = async |(number, client): (usize, &TestNode)| {
            let double = client.typed_requests::<usize, usize>("/double/1", Format::Cbor).unwrap();
            assert_eq!(double.request(client.keep(&circuit).unwrap(), &number).await, Ok(2 * number));
        };
        join_all(clients.iter().enumerate().map(call)).await;

        internet.sleep(120 * SECOND).await;
        let is_relayed =
            |client: &&TestNode| client.connection(&server.peer_id()).is_some_and(|it| it.path() != Path::Direct);
        assert_eq!(clients.iter().filter(is_relayed).count(), CLIENTS);
    });
}
