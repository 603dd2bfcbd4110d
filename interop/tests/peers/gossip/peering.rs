//! Peer scoring, explicit peers, peer exchange in PRUNE and floodsub, each with a stock peer.

use super::{
    gossip_table, peering as cases,
    steps::{TOPIC, both_ways, connect, deliver, link, subscriber, until_mutual},
};
use crate::{peer::Program, wait::until_listed};

/// Two clients dial only a bootstrapper without a mesh, and must end up in each other's.
async fn meet_through(bootstrapper: Program, client: Program) {
    let has_records = ![bootstrapper, client].iter().any(|program| matches!(program, Program::Rust));
    let needs_identify = matches!(bootstrapper, Program::Go | Program::Js);
    let (mut bootstrapper, mut first, mut second) = tokio::join!(
        subscriber(bootstrapper, 1, "meshless px"),
        subscriber(client, 2, ""),
        subscriber(client, 3, "px")
    );
    if !has_records {
        second.ask(&format!("know {}", first.addr)).await;
    }

    connect(&mut first, &mut bootstrapper).await;
    if needs_identify {
        // Unlike Septa, the stock routers do not wait for identify, which brings the record.
        until_listed(&mut bootstrapper, &format!("identified {}", first.id()), "true").await;
    }
    connect(&mut second, &mut bootstrapper).await;
    until_mutual(&mut first, &mut second, &format!("mesh {TOPIC}")).await;
    both_ways(&mut first, &mut second, TOPIC, "met:20").await;
}

async fn septa_follows_the_prune_of_a_bootstrapper(program: Program) {
    meet_through(program, Program::septa()).await;
}

async fn septa_is_a_bootstrapper(program: Program) {
    meet_through(Program::septa(), program).await;
}

async fn explicit_peers_forward_without_a_mesh_and_reconnect(program: Program) {
    let mut septa = subscriber(Program::septa(), 1, "no-offers").await;
    let mut stock = subscriber(program, 2, &format!("explicit={}", septa.id())).await;
    let mut left = subscriber(Program::septa(), 3, "").await;
    let mut right = subscriber(Program::septa(), 4, "").await;
    septa.ask(&format!("explicit {}", stock.addr)).await;
    until_mutual(&mut septa, &mut stock, &format!("subscribers {TOPIC}")).await;
    link(&mut left, &mut septa).await;
    link(&mut right, &mut stock).await;

    both_ways(&mut left, &mut right, TOPIC, "through:20").await;
    assert_eq!(septa.ask(&format!("mesh {TOPIC}")).await, left.id());
    assert_eq!(stock.ask(&format!("mesh {TOPIC}")).await, right.id());

    stock.restart().await;
    stock.ask(&format!("subscribe {TOPIC}")).await;
    until_mutual(&mut stock, &mut septa, &format!("subscribers {TOPIC}")).await;
    deliver(&mut left, &mut stock, TOPIC, "again:20").await;
}

/// A bridge passes messages between its mesh and a peer that speaks only floodsub.
async fn bridge_to_floodsub(bridge: Program, edge: Program) {
    // The heartbeat of js-libp2p also takes floodsub peers into its mesh, without a GRAFT from them.
    let meshes_floodsub = matches!(bridge, Program::Js);
    let mut bridge = subscriber(bridge, 1, "also-floodsub").await;
    let mut edge = subscriber(edge, 2, "only-floodsub").await;
    let mut member = subscriber(Program::septa(), 3, "").await;
    connect(&mut edge, &mut bridge).await;
    link(&mut member, &mut bridge).await;

    both_ways(&mut member, &mut edge, TOPIC, "flooded:2000").await;
    if !meshes_floodsub {
        assert_eq!(bridge.ask(&format!("mesh {TOPIC}")).await, member.id());
    }
}

async fn septa_serves_a_floodsub_peer(program: Program) {
    bridge_to_floodsub(Program::septa(), program).await;
}

async fn septa_is_a_floodsub_peer(program: Program) {
    bridge_to_floodsub(program, Program::septa()).await;
}

/// Each implementation has its own form of ids, and none may look like a broken promise.
async fn septa_scores_a_peer_that_keeps_its_promises(program: Program) {
    let mut septa = subscriber(Program::septa(), 1, "meshless scored").await;
    let mut stock = subscriber(program, 2, "meshless archive").await;
    let mut author = subscriber(Program::septa(), 3, "meshless").await;
    connect(&mut septa, &mut stock).await;
    connect(&mut author, &mut stock).await;

    deliver(&mut author, &mut septa, TOPIC, "one:20 two:20").await;
    until_listed(&mut septa, "promises", "0").await;
    assert_eq!(septa.ask(&format!("score {}", stock.id())).await, "1", "two first deliveries at a weight of 0.5");
}

gossip_table! {
    go: Go
    js: Js
    rust: Rust
    => [
        septa_follows_the_prune_of_a_bootstrapper
        septa_is_a_bootstrapper
        explicit_peers_forward_without_a_mesh_and_reconnect
        septa_serves_a_floodsub_peer
        septa_is_a_floodsub_peer
        septa_scores_a_peer_that_keeps_its_promises
    ]
}
