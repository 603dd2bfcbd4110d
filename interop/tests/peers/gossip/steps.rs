//! The steps that the gossip cases are made of.

use crate::{
    peer::{Peer, Program},
    wait::{until, until_listed},
};

pub(crate) const TOPIC: &str = "news";

/// True if the checks that need ten minutes or an idle machine are wanted.
pub(super) fn in_full() -> bool {
    std::env::var_os("INTEROP_GOSSIP_FULL").is_some()
}

/// Starts a peer that subscribes to [`TOPIC`].
pub(crate) async fn subscriber(program: Program, seed: u8, options: &str) -> Peer {
    subscriber_with_key(program, "ed25519", seed, options).await
}

pub(super) async fn subscriber_with_key(program: Program, key_type: &str, seed: u8, options: &str) -> Peer {
    let mut peer = Peer::start_on(program, key_type, seed, 0, &format!("gossip {options}")).await;
    peer.ask(&format!("subscribe {TOPIC}")).await;
    peer
}

/// Waits until each peer lists the other in its answer to `question`.
pub(super) async fn until_mutual(a: &mut Peer, b: &mut Peer, question: &str) {
    until_listed(a, question, b.id()).await;
    until_listed(b, question, a.id()).await;
}

/// Connects two subscribers, and waits until each knows of the other's subscription.
pub(crate) async fn connect(dialer: &mut Peer, listener: &mut Peer) {
    dialer.ask(&format!("dial {}", listener.addr)).await;
    until_mutual(dialer, listener, &format!("subscribers {TOPIC}")).await;
}

/// Connects two subscribers, and waits until each is in the other's mesh.
pub(super) async fn link(dialer: &mut Peer, listener: &mut Peer) {
    connect(dialer, listener).await;
    until_mutual(dialer, listener, &format!("mesh {TOPIC}")).await;
}

/// Publishes `messages`, each `TEXT:LENGTH`, without a pause. Returns them as a receiver lists them.
pub(crate) async fn publish(author: &mut Peer, topic: &str, messages: &str) -> Vec<String> {
    author.ask(&format!("publish {topic} {messages}")).await;
    let signer = if author.options.contains("unsigned") { "" } else { author.id() };
    messages.split_whitespace().map(|message| format!("{message}@{signer}")).collect()
}

/// Waits until all of `messages` have arrived.
pub(super) async fn receive(peer: &mut Peer, topic: &str, messages: &[String]) {
    let complete = |words: &[&str]| messages.iter().all(|message| words.contains(&message.as_str()));
    until(peer, &format!("received {topic}"), &messages.join(" "), complete).await;
}

/// Publishes `messages` once, and waits until `receiver` has them.
pub(super) async fn deliver(author: &mut Peer, receiver: &mut Peer, topic: &str, messages: &str) {
    receive(receiver, topic, &publish(author, topic, messages).await).await;
}

/// Delivers one message in each direction.
pub(crate) async fn both_ways(a: &mut Peer, b: &mut Peer, topic: &str, message: &str) {
    deliver(a, b, topic, &format!("ping-{message}")).await;
    deliver(b, a, topic, &format!("pong-{message}")).await;
}
