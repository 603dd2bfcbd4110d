//! A DHT server for a private IPFS swarm. It keeps the swarm's IPNS names while their publishers are offline.

mod record;

use std::{env, fs, future::pending, time::SystemTime};

use septa::{
    Node, PublicKey, SwarmKey,
    dht::{Config, Dht, Key, Mode, Validator, Values},
};

#[tokio::main]
async fn main() -> septa::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [key_file, address] = &arguments[..] else {
        return Err("usage: ipns SWARM-KEY-FILE LISTEN-ADDRESS".into());
    };
    let saved = fs::read(key_file).map_err(|error| format!("cannot read {key_file}: {error}"))?;
    let builder = Node::builder(septa::new_identity()?).swarm_key(SwarmKey::from_saved(&saved)?);
    let node = septa::start_node(builder).await?;

    // Kubo has one DHT for peers with public addresses, and one for the others.
    let _public = serve(&node, "ipfs")?;
    let _local = serve(&node, "ipfs/lan")?;

    println!("listening on {}", node.bind(address).await?);
    pending().await
}

fn serve(node: &Node, network: &str) -> septa::Result<Dht> {
    let config = Config { mode: Mode::Server, ..Config::new(network)? };
    let names = Validator::new(is_valid_name).selector(|_, first, second| record::compare(first, second));
    let values = Values::default().namespace("ipns", names).namespace("pk", Validator::new(is_valid_public_key));
    Ok(Dht::with_values(node, config, values)?)
}

#[allow(clippy::disallowed_methods, reason = "a record expires by the wall clock")]
fn is_valid_name(key: &Key, value: &[u8]) -> bool {
    let expiry = key.as_bytes().strip_prefix(b"/ipns/").and_then(|name| record::verify(name, value));
    expiry.is_some_and(|expiry| expiry > SystemTime::now())
}

/// Kubo publishes a key that is too long for its peer id, such as one of RSA, beside the name.
fn is_valid_public_key(key: &Key, value: &[u8]) -> bool {
    let name = key.as_bytes().strip_prefix(b"/pk/");
    PublicKey::from_protobuf(value).is_ok_and(|public_key| name == Some(public_key.peer_id().as_bytes()))
}
