//! Waits for a peer's answer to change.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::peer::Peer;

/// The bound of a wait. It is below the 60 s of backoff that an early GRAFT earns, so such a GRAFT fails its test.
const TIMEOUT: Duration = Duration::from_secs(45);

/// Repeats `question` until the words of the answer satisfy `done`.
pub(crate) async fn until(peer: &mut Peer, question: &str, wanted: &str, done: impl Fn(&[&str]) -> bool) {
    let start = Instant::now();
    loop {
        let answer = peer.ask(question).await;
        let words: Vec<&str> = answer.split_whitespace().collect();
        if done(&words) {
            return;
        }
        let (waited, count) = (start.elapsed(), words.len());
        assert!(waited < TIMEOUT, "{peer:?}, `{question}`: expected {wanted:.200}, got {count} words: {answer:.500}");
        sleep((waited / 4).min(Duration::from_millis(200))).await;
    }
}

/// Waits until the answer to `question` contains `word`.
pub(crate) async fn until_listed(peer: &mut Peer, question: &str, word: &str) {
    until(peer, question, word, |words| words.contains(&word)).await;
}

/// Waits until the answer to `question` is empty.
pub(crate) async fn until_empty(peer: &mut Peer, question: &str) {
    until(peer, question, "nothing", |words| words.is_empty()).await;
}
