use std::{error::Error, time::Duration};

// Every adapter exports the same types.
use septa_tokio::{BuildError, Node, NodeBuilder, new_identity};

use crate::Counter;

async fn count(build: fn(NodeBuilder) -> Result<Node, BuildError>) -> Result<(), Box<dyn Error>> {
    let (mut members, mut previous) = (Vec::new(), None);
    for _ in 0..4 {
        let node = build(Node::builder(new_identity()?))?;
        let counter = node.run(Counter::default())?;
        counter.with(|counter, _now| counter.increase(node.peer_id()));

        let address = node.listen(&"/ip4/127.0.0.1/tcp/0".parse()?).await?;
        if let Some(previous) = previous.replace(address) {
            node.connect_to(&previous).await?;
        }
        members.push((node, counter));
    }
    for (_, counter) in &members {
        assert!(counter.until(|counter| counter.total() == 4).await);
    }
    for (node, _) in &members {
        node.shutdown(Duration::from_secs(5)).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn on_tokio() -> Result<(), Box<dyn Error>> {
    count(septa_tokio::build_node).await
}

#[test]
fn on_smol() -> Result<(), Box<dyn Error>> {
    smol::block_on(count(septa_smol::build_node))
}

#[test]
fn on_async_std() -> Result<(), Box<dyn Error>> {
    async_std::task::block_on(count(septa_async_std::build_node))
}
