//! Gives its node 1 s to shut down while it holds a request that it never answers. Written for 83cbcfa.

use std::{env, error::Error, time::Duration};

use septa_core::Identity;
use septa_driver::{Node, Runtime as _, requests::RequestOptions};
use septa_tokio::TokioRuntime;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let identity = Identity::generate(TokioRuntime::current()?.seed());
    let node = septa_tokio::build_node(Node::builder(identity))?;
    let requests = node.requests("work", RequestOptions::default())?;

    let peer = env::args().nth(1).ok_or("the address is missing")?;
    node.connect_to(&peer.parse()?).await?;
    let _request = requests.next().await.ok_or("the requests have ended")?;

    println!("closing");
    node.shutdown(Duration::from_secs(1)).await;
    println!("closed");
    Ok(())
}
