//! The chat on a simulated network that breaks again and again.

use std::time::Duration;

use chat::Chat;
use septa::sim::{Context, FaultKind, Test};

async fn alice(cx: Context) -> septa::Result<()> {
    let chat = Chat::join(cx.node())?;
    while let Some((_, line)) = chat.hear().await {
        let number: u64 = line.parse()?;
        cx.shared(|last_heard: &mut u64| {
            assert!(number > *last_heard, "repeated or out of order");
            *last_heard = number;
        });
    }
    Ok(())
}

async fn bob(cx: Context) -> septa::Result<()> {
    let chat = Chat::join(cx.node())?;
    let alice = cx.node().keep(cx.address("alice"))?;

    let mut number = 1;
    while cx.chaos_for(Duration::from_secs(1)).await {
        let heard = chat.say(&number.to_string()).await;
        if heard == 1 {
            cx.shared(|last_heard: &mut u64| assert_eq!(*last_heard, number));
        }
        number += 1;
    }

    // The faults have ended.
    cx.node().connect(alice).await?;
    let heard = chat.say(&number.to_string()).await;
    assert_eq!(heard, 1);
    Ok(())
}

#[test]
fn confirmed_lines_were_heard() {
    let faults = [FaultKind::Partition, FaultKind::Reset];
    Test::new().faults(faults).host("alice", alice).client("bob", bob).check(0..50);
}
