//! The `NetworkBehaviour` of docs/from-rust-libp2p.md talks to its port.

mod behaviour;
mod machine;

use std::{collections::VecDeque, time::Duration};

use futures::StreamExt as _;
use libp2p::{Swarm, SwarmBuilder, noise, swarm::SwarmEvent, tcp, yamux};
use septa_driver::machine::Running;
use tokio::time::timeout;

const RUST_HEIGHT: u64 = 700;
const SEPTA_HEIGHT: u64 = 90_000;
const DEADLINE: Duration = Duration::from_secs(60);

fn swarm() -> Swarm<behaviour::Heights> {
    SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|_| behaviour::Heights { own: RUST_HEIGHT, events: VecDeque::new() })
        .unwrap()
        .build()
}

async fn each_learns_the_other_height(mut swarm: Swarm<behaviour::Heights>, port: Running<machine::Heights>) {
    let at_rust = async {
        loop {
            if let SwarmEvent::Behaviour((_, height)) = swarm.select_next_some().await {
                return height;
            }
        }
    };
    assert_eq!(timeout(DEADLINE, at_rust).await, Ok(SEPTA_HEIGHT));

    let rust_id = swarm.local_peer_id().to_string().parse().unwrap();
    assert_eq!(timeout(DEADLINE, port.next()).await, Ok(Some((rust_id, RUST_HEIGHT))));
}

#[tokio::test]
async fn the_behaviour_dials_its_port() {
    let node = septa_tokio::start().await.unwrap();
    let port = node.run(machine::Heights::new(SEPTA_HEIGHT)).unwrap();
    let address = node.bind("tcp://127.0.0.1:0").await.unwrap();

    let mut swarm = swarm();
    swarm.dial(address.to_string().parse::<libp2p::Multiaddr>().unwrap()).unwrap();
    each_learns_the_other_height(swarm, port).await;
}

#[tokio::test]
async fn the_port_dials_its_behaviour() {
    let mut swarm = swarm();
    swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
    let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await else { panic!("no listener") };

    let node = septa_tokio::start().await.unwrap();
    let port = node.run(machine::Heights::new(SEPTA_HEIGHT)).unwrap();
    node.keep(format!("{address}/p2p/{}", swarm.local_peer_id())).unwrap();
    each_learns_the_other_height(swarm, port).await;
}

#[test]
fn the_page_shows_these_files() {
    let page = include_str!("../../../../docs/from-rust-libp2p.md");
    let files = [include_str!("behaviour.rs"), include_str!("machine.rs")];

    let blocks: Vec<_> = page.split("```rust\n").skip(1).map(|rest| rest.split_once("```").unwrap().0).collect();
    assert_eq!(blocks.len(), files.len());
    for (block, file) in blocks.iter().zip(files) {
        assert!(file.contains(block), "this block is not in its file:\n{block}");
    }
}
