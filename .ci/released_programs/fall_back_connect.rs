//! Sends each line of input as a request to the first server that it can connect to. Written for 83cbcfa.

use std::{env, error::Error, io, time::Duration};

use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node, Runtime as _,
    node::ReachError,
    requests::{RequestOptions, Requests},
};
use septa_tokio::TokioRuntime;

async fn ask(node: &Node, requests: &Requests, line: &str) -> Result<String, Box<dyn Error>> {
    for server in env::args().skip(1) {
        let address: Multiaddr = server.parse()?;
        match node.connect_to(&address).await {
            Ok(_) => {}
            Err(ReachError::Failed { .. }) => continue,
            Err(error) => return Err(error.into()),
        }

        let peer = address.peer_id().ok_or("the address names no peer")?;
        let response = requests.request(peer, line.as_bytes(), Duration::from_secs(20)).await?;
        return Ok(String::from_utf8(response.to_vec())?);
    }
    Ok("not connected".to_owned())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let identity = Identity::generate(TokioRuntime::current()?.seed());
    let node = septa_tokio::build_node(Node::builder(identity))?;
    let requests = node.requests("name", RequestOptions::default())?;

    println!("ready");
    for line in io::stdin().lines() {
        let line = line?;
        println!("{line}: {}", ask(&node, &requests, &line).await?);
    }
    Ok(())
}
