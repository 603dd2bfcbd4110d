use std::{future::pending, time::Duration};

use septa::sim::{Context, FaultKind, Test};

use crate::Counter;

/// Alice counts while faults strike. Her count must reach Carol through a host "bob", which the caller adds.
pub(super) fn counting() -> Test {
    Test::new()
        .faults([FaultKind::Partition, FaultKind::Reset])
        .chaos_length(Duration::from_secs(4))
        .host("alice", alice)
        .client("carol", carol)
}

async fn alice(cx: Context) -> septa::Result<()> {
    let counter = cx.node().run(Counter::default())?;
    cx.node().keep(cx.address("bob"))?;

    for _ in 0..3 {
        cx.sleep(Duration::from_secs(1)).await;
        counter.with(|counter, _now| counter.increase(cx.node().peer_id()));
    }

    // Returning would drop the handle, which stops the machine.
    pending().await
}

async fn bob(cx: Context) -> septa::Result<()> {
    let _counter = cx.node().run(Counter::default())?;
    pending().await
}

async fn carol(cx: Context) -> septa::Result<()> {
    let counter = cx.node().run(Counter::default())?;
    cx.node().keep(cx.address("bob"))?;

    cx.chaos().await;
    cx.sleep(Duration::from_secs(120)).await;

    let total = counter.with(|counter, _now| counter.total());
    if total != 3 {
        return Err(format!("the total is {total} instead of 3").into());
    }
    Ok(())
}

#[test]
fn nodes_agree_after_every_fault() {
    counting().host("bob", bob).check(0..40);
}
