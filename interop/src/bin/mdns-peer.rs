//! A node that prints what mDNS finds: `mdns-peer rust LISTEN` or `mdns-peer septa LISTEN [SERVICE]`. Run it under
//! `netns`.

use std::error::Error;

use futures::StreamExt as _;
use libp2p::{SwarmBuilder, mdns, noise, swarm::SwarmEvent, tcp, yamux};
use septa_core::node::Component;
use septa_driver::{
    Node,
    mesh::{Mesh, mdns::Service},
    node::Event,
};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    match &std::env::args().collect::<Vec<_>>()[..] {
        [_, kind, listen] if kind == "rust" => rust(listen).await,
        [_, kind, listen] if kind == "septa" => septa(listen, Service::default()).await,
        [_, kind, listen, service] if kind == "septa" => septa(listen, service.parse()?).await,
        _ => Err("usage: mdns-peer rust LISTEN | septa LISTEN [SERVICE]".into()),
    }
}

/// Stock rust-libp2p, which dials no peer.
async fn rust(listen: &str) -> Result<(), Box<dyn Error>> {
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?
        .with_behaviour(|key| Ok(mdns::tokio::Behaviour::new(mdns::Config::default(), key.public().to_peer_id())?))?
        .build();
    swarm.listen_on(listen.parse()?)?;
    println!("ready {}", swarm.local_peer_id());
    loop {
        if let SwarmEvent::Behaviour(mdns::Event::Discovered(found)) = swarm.select_next_some().await {
            found.iter().for_each(|(_, addr)| println!("found {addr}"));
        }
    }
}

async fn septa(listen: &str, service: Service) -> Result<(), Box<dyn Error>> {
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity()?))?;
    let mut events = node.events();
    println!("ready {}", node.bind(listen).await?);
    let _mesh = Mesh::builder(&node).mdns(true).mdns_service(service).exchange(false).build()?;
    while let Some(event) = events.next().await {
        match event {
            Event::Opened { peer, .. } => println!("connected {peer}"),
            // These depend on how soon the test starts another peer, not on mDNS.
            Event::Failing { component: Component::Bootstrap, .. }
            | Event::Recovered { component: Component::Bootstrap } => {}
            Event::Failing { cause, .. } => println!("failing {cause}"),
            Event::Recovered { .. } => println!("recovered"),
            _ => {}
        }
    }
    Ok(())
}
