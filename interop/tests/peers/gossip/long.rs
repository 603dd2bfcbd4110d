//! RPCs and messages beyond the lengths that every implementation reads.

use super::steps::{TOPIC, both_ways, connect, publish, receive, subscriber};
use crate::{peer::Program, wait::until_listed};

mod js {
    use super::*;

    /// js-libp2p has all messages before Septa connects, so it answers one IWANT with all of them.
    async fn answers_in_one_rpc(count: usize, len: usize) {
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
    async fn septa_reads_a_response_of_2_mb() {
        answers_in_one_rpc(120, 20_000).await;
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
