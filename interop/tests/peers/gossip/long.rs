//! RPCs and messages beyond the lengths that every implementation reads.

use super::steps::{TOPIC, both_ways, connect, deliver, link, publish, receive, subscriber};
use crate::{peer::Program, wait::until_listed};

/// Sends long messages through two Septa nodes. A rust-libp2p peer at the second one must not be sent any.
async fn passes_on_long_messages(author: Program, reader: Program) {
    let (mut author, mut reader) = (subscriber(author, 1, "").await, subscriber(reader, 2, "").await);
    let (mut first, mut second) = (subscriber(Program::Septa, 3, "").await, subscriber(Program::Septa, 4, "").await);
    let mut rust = subscriber(Program::Rust, 5, "").await;
    link(&mut author, &mut first).await;
    for peer in [&mut first, &mut reader, &mut rust] {
        link(peer, &mut second).await;
    }
    // More than the four streams that rust-libp2p accepts.
    let texts = "a:66000 b:100000 c:1048000 between:20 d:300000 e:300000 last:20";
    let messages = publish(&mut author, TOPIC, texts).await;
    for peer in [&mut first, &mut second, &mut reader] {
        receive(peer, TOPIC, &messages).await;
    }
    receive(&mut rust, TOPIC, &[messages[3].clone(), messages[6].clone()]).await;
    assert_eq!(rust.ask(&format!("lowest-score {}", second.id())).await, "0");
}

mod go {
    mod js {
        use crate::{gossip::long::passes_on_long_messages, peer::Program};

        #[tokio::test]
        async fn septa_passes_on_1_mib_in_both_directions() {
            passes_on_long_messages(Program::Go, Program::Js).await;
            passes_on_long_messages(Program::Js, Program::Go).await;
        }
    }
}

mod js {
    use super::*;

    #[tokio::test]
    async fn septa_delivers_4_mb() {
        let (mut js, mut septa) = (subscriber(Program::Js, 1, "").await, subscriber(Program::Septa, 2, "").await);
        link(&mut js, &mut septa).await;
        deliver(&mut js, &mut septa, TOPIC, "long:4000000").await;
        deliver(&mut js, &mut septa, TOPIC, "after:20").await;
    }

    /// js-libp2p has all messages before Septa connects, so one IHAVE offers them all.
    async fn offers(count: usize, len: usize) {
        let mut holder = subscriber(Program::Js, 1, "meshless archive").await;
        let mut author = subscriber(Program::Js, 2, "meshless").await;
        let mut septa = subscriber(Program::Septa, 3, "meshless").await;
        connect(&mut author, &mut holder).await;
        let texts: Vec<String> = (0..count).map(|number| format!("{number}:{len}")).collect();
        let mut messages = Vec::new();
        // In portions, because js-libp2p resets a stream on which 4 MiB are unread.
        for portion in texts.chunks(count / 6) {
            messages.extend(publish(&mut author, TOPIC, &portion.join(" ")).await);
            receive(&mut holder, TOPIC, &messages).await;
        }
        connect(&mut holder, &mut septa).await;
        receive(&mut septa, TOPIC, &messages).await;
        both_ways(&mut holder, &mut septa, TOPIC, "after:20").await;
    }

    #[tokio::test]
    async fn septa_gets_120_messages_of_20_kb() {
        offers(120, 20_000).await;
    }

    #[tokio::test]
    async fn septa_gets_more_than_fits_into_a_response() {
        offers(120, 60_000).await;
    }

    #[tokio::test]
    async fn talks_again_after_septa_has_reset_its_stream() {
        let (mut js, mut septa) = (subscriber(Program::Js, 1, "").await, subscriber(Program::Septa, 2, "").await);
        connect(&mut js, &mut septa).await;
        septa.ask("subscribe later").await;
        js.ask(&format!("garble {}", septa.id())).await;
        // This follows the malformed RPC, so only a new stream can bring it.
        js.ask("subscribe later").await;
        until_listed(&mut septa, "subscribers later", js.id()).await;
        both_ways(&mut js, &mut septa, TOPIC, "after:20").await;
    }
}
