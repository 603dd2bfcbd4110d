//! Sends each line of input as a request to a server, which it keeps with `--keep`. Written for 83cbcfa.

use std::{env, error::Error, io, time::Duration};

use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node, Runtime as _,
    node::Intent,
    requests::{RequestError, RequestOptions},
};
use septa_tokio::TokioRuntime;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let identity = Identity::generate(TokioRuntime::current()?.seed());
    let node = septa_tokio::build_node(Node::builder(identity))?;
    let requests = node.requests("name", RequestOptions::default())?;

    let address: Multiaddr = env::args().nth(1).ok_or("the address is missing")?.parse()?;
    let server = address.peer_id().ok_or("the address names no peer")?;
    if env::args().any(|argument| argument == "--keep") {
        node.add_peer(server, &[address], Intent::Persistent)?;
    } else {
        node.connect_to(&address).await?;
    }

    println!("ready");
    for line in io::stdin().lines() {
        let line = line?;
        match requests.request(server, line.as_bytes(), Duration::from_secs(20)).await {
            Ok(response) => println!("{line}: {}", String::from_utf8_lossy(&response)),
            Err(RequestError::NotConnected { .. }) => println!("{line}: not connected"),
            Err(RequestError::TimedOut { .. }) => println!("{line}: timed out"),
            Err(error) => println!("{line}: {error:?}"),
        }
    }
    Ok(())
}
