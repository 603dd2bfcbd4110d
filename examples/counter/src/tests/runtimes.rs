use std::time::Duration;

use septa::Node;

use crate::Counter;

async fn count(alice: Node, bob: Node) -> septa::Result<()> {
    let at_alice = alice.run(Counter::default())?;
    let at_bob = bob.run(Counter::default())?;
    let address = alice.bind("127.0.0.1:0").await?;
    bob.keep(&address)?;

    at_alice.with(|counter, _now| counter.increase(alice.peer_id()));
    at_bob.with(|counter, _now| counter.increase(bob.peer_id()));
    for handle in [&at_alice, &at_bob] {
        let has_agreed = handle.until(|counter| counter.total() == 2).await;
        assert!(has_agreed);
    }

    alice.shutdown_gracefully(Duration::from_secs(5)).await?;
    bob.shutdown_gracefully(Duration::from_secs(5)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn on_tokio() -> septa::Result<()> {
    let alice = septa::start().await?;
    let bob = septa::start().await?;
    count(alice, bob).await
}

#[test]
fn on_smol() -> septa::Result<()> {
    smol::block_on(async {
        let alice = septa::smol::start().await?;
        let bob = septa::smol::start().await?;
        count(alice, bob).await
    })
}

#[test]
fn on_async_std() -> septa::Result<()> {
    async_std::task::block_on(async {
        let alice = septa::async_std::start().await?;
        let bob = septa::async_std::start().await?;
        count(alice, bob).await
    })
}
