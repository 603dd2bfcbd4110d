//! What stock peers do in a DHT beyond plain lookups. Septa runs inside the test.

use std::time::Duration;

use septa_core::Multiaddr;
use septa_driver::{
    Node, NodeBuilder,
    dht::{Dht, Error, Key},
    nat::RelayConfig,
};
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use crate::{
    netns::rerun,
    peer::{ANSWER, Peer, Program},
    wait::{self, until_listed},
};

/// More violations than it takes to be banned.
const ROUNDS: usize = 6;

fn builder() -> NodeBuilder {
    Node::builder(septa_driver::adapter::new_identity().unwrap())
}

async fn listen(node: &Node) -> Multiaddr {
    node.bind("/ip4/127.0.0.1/tcp/0").await.unwrap()
}

async fn server(program: Program) -> Peer {
    Peer::start_on(program, "ed25519", 1, 0, "dht server").await
}

/// Starts a node that knows only `server`, and does not listen.
async fn join(builder: NodeBuilder, server: &str) -> (Node, Dht) {
    let node = septa_tokio::build_node(builder).unwrap();
    let dht = Dht::join(&node, "septa-interop").unwrap();
    node.connect_to(&server.parse().unwrap()).await.unwrap();
    timeout(ANSWER, dht.wait_for_peers(1)).await.unwrap().unwrap();
    (node, dht)
}

async fn until(what: &str, mut is_done: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !is_done().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(ANSWER, waiting).await.expect(what);
}

async fn provide_fails_without_an_address(program: Program) -> (Peer, Node, Dht) {
    let server = server(program).await;
    let (node, dht) = join(builder(), &server.addr).await;
    assert_eq!(dht.provide(Key::sha256(b"printer")).await, Err(Error::NoAddress));
    listen(&node).await;
    assert_eq!(dht.provide(Key::sha256(b"printer")).await.map(|provided| provided.servers), Ok(1));
    (server, node, dht)
}

mod js {
    use super::*;

    #[tokio::test]
    async fn provide_needs_an_address_and_a_key_that_is_a_cid() {
        let (_js, _node, dht) = provide_fails_without_an_address(Program::Js).await;
        assert_eq!(dht.provide(Key::new(b"printer").unwrap()).await, Err(Error::Refused));
    }
}

async fn provide_needs_an_address(program: Program) {
    let _ended = provide_fails_without_an_address(program).await;
}

async fn a_provider_is_reached_through_its_relay(program: Program) {
    let (go, identity) = (server(program).await, septa_driver::adapter::new_identity().unwrap());
    let relay = septa_tokio::build_node(builder().serve_relay(RelayConfig::allowing([identity.peer_id()]))).unwrap();
    let (provider, dht) = join(Node::builder(identity).relays([listen(&relay).await]), &go.addr).await;
    provider.relay_addrs().await.unwrap();
    dht.provide(Key::sha256(b"printer")).await.unwrap();
    // A relay that the user has not named counts as limited, and a provider that does not listen cannot punch.
    let (node, dht) = join(builder().allow_limited_relays(true), &go.addr).await;
    assert_eq!(dht.find_holders(Key::sha256(b"printer"), 1).await.unwrap()[0].id, provider.peer_id());
    node.connect(provider.peer_id()).await.unwrap();
}

async fn a_provider_is_reached_through_the_name_of_its_relay(program: Program) {
    let (mut go, identity) = (server(program).await, septa_driver::adapter::new_identity().unwrap());
    let relay = septa_tokio::build_node(builder().serve_relay(RelayConfig::allowing([identity.peer_id()]))).unwrap();
    let provider = septa_tokio::build_node(Node::builder(identity).relays([listen(&relay).await])).unwrap();
    let circuit = provider.relay_addrs().await.unwrap()[0].without_peer().unwrap().to_string();
    let named = circuit.replace("/ip4/127.0.0.1", "/dns4/localhost");
    assert_ne!(named, circuit);
    go.ask(&format!("record printer {} {named}", provider.peer_id())).await;
    let (node, dht) = join(builder().allow_limited_relays(true), &go.addr).await;
    assert_eq!(dht.find_holders(Key::sha256(b"printer"), 1).await.unwrap()[0].id, provider.peer_id());
    node.connect(provider.peer_id()).await.unwrap();
}

async fn a_peer_is_reached_by_its_name(program: Program) {
    let (mut go, wanted) = (server(program).await, septa_tokio::build_node(builder()).unwrap());
    let port = listen(&wanted).await.socket_addr().unwrap().port();
    go.ask(&format!("record printer {} /dns4/localhost/tcp/{port}", wanted.peer_id())).await;
    let (_node, dht) = join(builder(), &go.addr).await;
    assert!(dht.find_peer(wanted.peer_id()).await.unwrap().is_some());
}

async fn providers_without_an_ip_are_looked_up_and_come_before_those_with_only_webtransport(program: Program) {
    let mut go = server(program).await;
    let (other, _dht) = join(builder(), &go.addr).await;
    let [named, forgotten] = [(); 2].map(|()| septa_tokio::build_node(builder()).unwrap());
    let port = listen(&named).await.socket_addr().unwrap().port();
    // Only the second server knows where this provider is.
    other.connect_to(&listen(&forgotten).await).await.unwrap();
    go.ask("invent printer 30 /ip4/127.0.0.1/udp/1/quic-v1/webtransport").await;
    go.ask(&format!("record printer {} /dns4/localhost/tcp/{port}", named.peer_id())).await;
    go.ask(&format!("record printer {}", forgotten.peer_id())).await;

    let (node, dht) = join(builder(), &go.addr).await;
    node.connect_to(&listen(&other).await).await.unwrap();
    dht.wait_for_peers(2).await.unwrap();
    let found = dht.find_holders(Key::sha256(b"printer"), 2).await.unwrap();
    assert_eq!(found.len(), 2);
    for provider in found {
        node.connect(provider.id).await.unwrap();
    }
}

async fn a_key_whose_providers_exceed_4_mib_is_found(program: Program) {
    let mut go = server(program).await;
    let addrs = Vec::from_iter((1..=10).map(|port| format!("/dns4/{}.invalid/udp/{port}/quic-v1", "a".repeat(60))));
    go.ask(&format!("invent popular 6000 /ip4/127.0.0.1/tcp/1 {}", addrs.join(" "))).await;
    let (node, dht) = join(builder(), &go.addr).await;
    for _ in 0..ROUNDS {
        assert_eq!(dht.find_holders(Key::sha256(b"popular"), 20).await.unwrap().len(), 20);
    }
    assert!(node.bans().is_empty());
}

async fn values_of_any_size_are_refused_without_a_penalty(program: Program) {
    let mut go = server(program).await;
    let (node, dht) = join(builder(), &go.addr).await;
    listen(&node).await;
    until_listed(&mut go, &format!("knows {}", node.peer_id()), "true").await;
    for length in [1, 1 << 20].repeat(ROUNDS) {
        go.ask(&format!("put name {length}")).await;
    }
    assert!(node.bans().is_empty() && dht.closest(Key::sha256(b"name")).await.is_ok());
}

async fn a_node_behind_a_router_is_a_server_and_a_provider_only_with_a_public_address(program: Program) {
    let mut lab = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/lab/run"));
    rerun(lab.args(["mapped", "restricted", "nsenter", "--net=/run/netns/a"]), async {
        let mut go = Peer::start_in_lab("relay", program, 1, "dht server lab").await;
        let server = format!("/ip4/192.0.0.101/tcp/4001/p2p/{}", go.id());
        let (hidden, dht) = join(builder(), &server).await;
        hidden.bind("/ip4/10.0.0.2/tcp/4002").await.unwrap();
        assert_eq!(dht.provide(Key::sha256(b"printer")).await, Err(Error::NoAddress));

        let (mapped, dht) = join(builder().announce(["/ip4/192.0.0.110/tcp/4001".parse().unwrap()]), &server).await;
        mapped.bind("/ip4/10.0.0.2/tcp/4001").await.unwrap();
        dht.provide(Key::sha256(b"printer")).await.unwrap();
        until_listed(&mut go, &format!("knows {}", mapped.peer_id()), "true").await;
        assert_eq!(go.ask(&format!("knows {}", hidden.peer_id())).await, "false");
    })
    .await;
}

/// All peers have the public address of the lab's relay.
async fn peers_at_one_hosting_provider_are_all_kept(program: Program) {
    /// More than the limits for an IP group allow.
    const PEERS: u8 = 5;
    let mut lab = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/lab/run"));
    rerun(lab.args(["restricted", "restricted", "nsenter", "--net=/run/netns/relay"]), async {
        let node = septa_tokio::build_node(builder()).unwrap();
        let dht = Dht::join(&node, "septa-interop").unwrap();
        let addr = node.bind("/ip4/192.0.0.101/tcp/0").await.unwrap();
        let join = async |seed, options| {
            let mut go = Peer::start_on(program, "ed25519", seed, 0, options).await;
            go.ask(&format!("dial {addr}")).await;
            until_listed(&mut go, &format!("knows {}", node.peer_id()), "true").await;
            go
        };
        // Septa is the only server so far, and no other can make up for a record that it drops.
        let (mut seeker, mut peers) = (join(1, "dht client lab").await, Vec::new());
        for seed in 10..10 + PEERS {
            let mut provider = join(seed, "dht client lab").await;
            provider.ask("provide printer").await;
            let is_named = |addrs: &[&str]| addrs.iter().any(|addr| addr.ends_with(provider.id()));
            wait::until(&mut seeker, "holders printer", provider.id(), is_named).await;
        }
        for seed in 20..20 + PEERS {
            peers.push(join(seed, "dht server lab").await);
        }
        timeout(ANSWER, dht.wait_for_peers(PEERS.into())).await.unwrap().unwrap();
        assert_eq!(dht.provide(Key::sha256(b"scanner")).await.unwrap().servers, peers.len());
    })
    .await;
}

/// Names a test for each case with go-libp2p of today and of two years ago: `dht_edges::old_go::CASE`.
macro_rules! with_go {
    ($($case:ident)*) => {
        with_go! { @peer go Go $($case)* }
        with_go! { @peer old_go OldGo $($case)* }
    };
    (@peer $peer:ident $program:ident $($case:ident)*) => {
        mod $peer {$(
            #[tokio::test]
            async fn $case() {
                crate::dht_edges::$case(crate::peer::Program::$program).await;
            }
        )*}
    };
}

with_go! {
    provide_needs_an_address
    a_provider_is_reached_through_its_relay
    a_provider_is_reached_through_the_name_of_its_relay
    a_peer_is_reached_by_its_name
    providers_without_an_ip_are_looked_up_and_come_before_those_with_only_webtransport
    a_key_whose_providers_exceed_4_mib_is_found
    values_of_any_size_are_refused_without_a_penalty
}

/// The name lets `--skip` leave these out if there is no lab.
mod nat {
    with_go! {
        a_node_behind_a_router_is_a_server_and_a_provider_only_with_a_public_address
        peers_at_one_hosting_provider_are_all_kept
    }
}

mod kubo {
    use super::*;
    use crate::{kubo::Kubo, netns::isolated};

    #[tokio::test]
    async fn survives_publishing_a_name_and_finds_a_provider() {
        isolated(async {
            let (kubo, node) = (Kubo::start_with_dht().await, septa_tokio::build_node(builder()).unwrap());
            let (dht, id) = (Dht::join(&node, "ipfs/lan").unwrap(), node.peer_id().to_string());
            kubo.line(&["swarm", "connect", &listen(&node).await.to_string()]).await;
            let table = async || String::from_utf8(kubo.bytes(&["stats", "dht", "lan"]).await).unwrap();
            until("Septa enters Kubo's table", async || table().await.contains(&id)).await;
            for _ in 0..ROUNDS {
                assert!(kubo.line(&["name", "publish", "/ipfs/bafkqaaa"]).await.starts_with("Published"));
            }
            assert!(node.bans().is_empty() && table().await.contains(&id));

            assert_eq!(dht.provide(Key::sha256(b"hello world")).await.unwrap().servers, 1);
            let cid = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
            assert_eq!(kubo.line(&["routing", "findprovs", "-n", "1", cid]).await, id);
        })
        .await;
    }
}
