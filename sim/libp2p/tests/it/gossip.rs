//! Stock gossipsub, with peer scoring, beside Septa's under the standard faults.

use std::{collections::BTreeSet, time::Duration};

use septa::{
    sim::{Context, Test},
    topics::Mesh,
};
use tokio::time::sleep;

use crate::{
    line::{HOSTS, RECOVERY, keep_neighbours},
    v0_56, v0_57,
};

pub(crate) const TOPIC: &str = "news";
/// How often each host publishes.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// The payload of a message is its index in here.
#[derive(Default)]
struct Ledger(Vec<Published>);

struct Published {
    author: String,
    readers: BTreeSet<String>,
}

pub(crate) fn new_message(cx: &Context) -> String {
    cx.shared(|ledger: &mut Ledger| {
        let index = ledger.0.len();
        ledger.0.push(Published { author: cx.name().to_owned(), readers: BTreeSet::new() });
        index.to_string()
    })
}

pub(crate) fn record_delivery(cx: &Context, author: &[u8], payload: &[u8]) -> septa::Result<()> {
    let index: usize = str::from_utf8(payload)?.parse()?;
    cx.note(&format!("received {index}"));
    cx.shared(|ledger: &mut Ledger| {
        let message = &mut ledger.0[index];
        assert_eq!(cx.peer_id(&message.author).as_bytes(), author);
        assert_ne!(message.author, cx.name(), "a host received its own message");
        message.readers.insert(cx.name().to_owned());
    });
    Ok(())
}

async fn septa_host(cx: Context) -> septa::Result<()> {
    let topic = Mesh::builder(cx.node()).build()?.subscribe(TOPIC)?;
    keep_neighbours(&cx)?;

    let mut ticks = tokio::time::interval(INTERVAL);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                topic.publish(new_message(&cx)).await?;
            }
            message = topic.recv() => {
                let message = message?;
                record_delivery(&cx, message.from.as_bytes(), &message.data)?;
            }
        }
    }
}

async fn judge(cx: Context) -> septa::Result<()> {
    cx.chaos().await;
    sleep(RECOVERY).await;

    let first = cx.shared(|ledger: &mut Ledger| ledger.0.len());
    sleep(2 * INTERVAL).await;
    let end = cx.shared(|ledger: &mut Ledger| ledger.0.len());
    sleep(INTERVAL).await;

    cx.shared(|ledger: &mut Ledger| {
        let messages = &ledger.0[first..end];
        let authors = BTreeSet::from_iter(messages.iter().map(|message| message.author.as_str()));
        assert_eq!(authors, HOSTS.into(), "a host has stopped publishing");
        match messages.iter().find(|message| message.readers.len() != HOSTS.len() - 1) {
            Some(lost) => Err(format!("a message is lost: from {}, only to {:?}", lost.author, lost.readers).into()),
            None => Ok(()),
        }
    })
}

#[test]
fn after_the_faults_every_message_reaches_every_host() {
    Test::new()
        .host("septa-a", septa_host)
        .host("rust-56", v0_56::programs::gossip)
        .host("septa-b", septa_host)
        .host("rust-57", v0_57::programs::gossip)
        .host("septa-c", septa_host)
        .observer("judge", judge)
        .check(0..20);
}
