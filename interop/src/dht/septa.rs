//! A Septa node with Kademlia.

use septa_core::{Multiaddr, PeerId};
use septa_driver::{
    Node,
    dht::{Config, Contact, Dht, Key, Mode},
};
use tokio::io::{AsyncBufReadExt as _, BufReader, stdin};

use crate::commands::{Failure, report};

/// Listens on `addr` and executes commands until standard input ends.
///
/// # Errors
/// The node cannot start, or standard input cannot be read.
pub async fn run(node: Node, addr: &Multiaddr, is_server: bool) -> Result<(), Failure> {
    let mode = if is_server { Mode::Server } else { Mode::Client };
    let dht = Dht::with_config(&node, Config { mode, ..Config::new("septa-interop")? })?;
    println!("ready {}", node.bind(addr).await?);
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        report(command(&node, &dht, &line).await);
    }
    Ok(())
}

async fn command(node: &Node, dht: &Dht, line: &str) -> Result<String, Failure> {
    Ok(match line.split_once(' ') {
        Some(("dial", addr)) => node.connect_to(&addr.parse()?).await?.peer_id().to_string(),
        Some(("knows", peer)) => {
            let peer: PeerId = peer.parse()?;
            dht.peers().iter().any(|contact| contact.id == peer).to_string()
        }
        Some(("find", peer)) => addresses(dht.find_peer(peer.parse()?).await?.as_slice()),
        Some(("provide", name)) => format!("{:?}", dht.provide(Key::sha256(name.as_bytes())).await?),
        Some(("holders", name)) => addresses(&dht.find_holders(Key::sha256(name.as_bytes()), 20).await?),
        _ => return Err(format!("unknown command: {line}").into()),
    })
}

fn addresses(peers: &[Contact]) -> String {
    peers.iter().flat_map(|peer| peer.addrs.iter().map(|addr| format!("{addr}/p2p/{} ", peer.id))).collect()
}
