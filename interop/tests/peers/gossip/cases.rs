//! The cases that run with every implementation.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::steps::{
    TOPIC, both_ways, connect, deliver, in_full, link, publish, receive, subscriber, subscriber_with_key, until_mutual,
};
use crate::{
    peer::{Peer, Program},
    wait::{until, until_empty, until_listed},
};

pub(super) async fn signed_on_1_1(program: Program) {
    exchange_and_forward(program, "", "1.1").await;
}

pub(crate) async fn signed_on_1_2(program: Program) {
    exchange_and_forward(program, "", "1.2").await;
}

pub(super) async fn unsigned_on_1_1(program: Program) {
    exchange_and_forward(program, "unsigned", "1.1").await;
}

pub(super) async fn unsigned_on_1_2(program: Program) {
    exchange_and_forward(program, "unsigned", "1.2").await;
}

/// Puts the stock peer between a Septa node that dials it and one that it dials.
async fn exchange_and_forward(program: Program, policy: &str, version: &str) {
    let only = if version == "1.1" { "v1.1" } else { "" };
    let mut stock = subscriber(program, 1, &format!("{policy} {only}")).await;
    let mut dialer = subscriber(Program::septa(), 2, policy).await;
    let mut listener = subscriber(Program::septa(), 3, policy).await;
    link(&mut dialer, &mut stock).await;
    link(&mut stock, &mut listener).await;
    // Above every implementation's threshold for IDONTWANT.
    deliver(&mut dialer, &mut listener, TOPIC, "forwarded:5000").await;
    // py-libp2p forwards only its first message without an author. Its `_check_equivocation` refuses all later ones.
    if program != Program::Py || policy != "unsigned" {
        deliver(&mut listener, &mut dialer, TOPIC, "returned:5000").await;
    }
    for (septa, name) in [(&mut dialer, "dialer"), (&mut listener, "listener")] {
        both_ways(septa, &mut stock, TOPIC, &format!("{name}:20")).await;
        has_penalised_no_peer(septa).await;
        // Two stock peers can agree on a later version.
        if Program::septa() == Program::Septa {
            until_listed(&mut stock, &format!("version {}", septa.id()), &format!("/meshsub/{version}.0")).await;
        }
    }
}

pub(super) async fn authors_with_every_key_type(program: Program) {
    let mut septa = subscriber(Program::septa(), 1, "").await;
    let mut reader = subscriber(Program::Rust, 2, "").await;
    link(&mut septa, &mut reader).await;
    for key_type in program.key_types() {
        let mut author = subscriber_with_key(program, key_type, 0, "").await;
        link(&mut author, &mut septa).await;
        deliver(&mut author, &mut reader, TOPIC, &format!("{key_type}:20")).await;
    }
}

pub(super) async fn a_hundred_topics(program: Program) {
    let (mut septa, mut stock) = (subscriber(Program::septa(), 1, "").await, subscriber(program, 2, "").await);
    let topics: Vec<String> = (2..=100).map(|number| format!("topic-{number}")).collect();
    for topic in &topics {
        septa.ask(&format!("subscribe {topic}")).await;
        stock.ask(&format!("subscribe {topic}")).await;
    }
    refuses(&mut septa, "subscribe one-more", &["100", "max_topics"]).await;
    link(&mut septa, &mut stock).await;
    for topic in topics.iter().map(String::as_str).chain([TOPIC]) {
        until_mutual(&mut septa, &mut stock, &format!("mesh {topic}")).await;
        both_ways(&mut septa, &mut stock, topic, &format!("{topic}:20")).await;
    }
}

/// Checks that Septa's error contains each of `parts`. A stock peer in its place has other limits.
async fn refuses(septa: &mut Peer, command: &str, parts: &[&str]) {
    if Program::septa() == Program::Septa {
        let error = septa.try_ask(command).await.expect_err(command);
        assert!(parts.iter().all(|part| error.contains(part)), "`{command}`: {error}");
    }
}

pub(crate) async fn long_frames_each_followed_by_another(program: Program) {
    let (mut septa, mut stock) = (subscriber(Program::septa(), 1, "").await, subscriber(program, 2, "").await);
    link(&mut septa, &mut stock).await;
    refuses(&mut septa, &format!("publish {TOPIC} too-long:56001"), &["56000", "max_message"]).await;
    deliver(&mut septa, &mut stock, TOPIC, "first:56000 second:56000").await;
    for frame in [57_300, 60_000] {
        let messages = format!("in:{} after-{frame}:20000", frame - overhead(program));
        deliver(&mut stock, &mut septa, TOPIC, &messages).await;
    }
    has_penalised_no_peer(&mut septa).await;

    let mut septa = subscriber(Program::septa(), 3, "long-messages").await;
    link(&mut septa, &mut stock).await;
    for frame in [57_300, 60_000] {
        // rust-libp2p counts up to 8 KiB of the next frame towards its limit of 65,536 bytes.
        let next = if program == Program::Rust && frame == 60_000 { 4000 } else { 20_000 };
        let messages = format!("out:{} after-{frame}:{next}", frame - overhead(Program::septa()));
        deliver(&mut septa, &mut stock, TOPIC, &messages).await;
    }
}

/// The bytes that a frame with one long message has besides the data. py-libp2p adds its peer record on top.
fn overhead(author: Program) -> usize {
    // Each with its tag and length.
    let (message, from, data, seqno, topic, signature) = (4, 40, 4, 10, 2 + TOPIC.len(), 66);
    let key = if matches!(author, Program::Js | Program::Py) { 38 } else { 0 };
    message + from + data + seqno + topic + signature + key
}

pub(super) async fn septa_repairs_by_iwant(program: Program) {
    repair(Program::septa(), program).await;
}

pub(super) async fn septa_is_repaired_by_iwant(program: Program) {
    repair(program, Program::septa()).await;
}

/// The holder is not the author, so after the cut it sends a message only in answer to an IWANT.
async fn repair(holder: Program, receiver: Program) {
    let options = "archive long-backoff";
    let (mut holder, mut receiver) = (subscriber(holder, 1, options).await, subscriber(receiver, 2, options).await);
    link(&mut receiver, &mut holder).await;
    let mut author = subscriber(Program::Rust, 4, "meshless").await;
    connect(&mut author, &mut holder).await;
    deliver(&mut author, &mut receiver, TOPIC, "forwarded:20").await;
    author.quit().await;
    until(&mut holder, &format!("mesh {TOPIC}"), "only the receiver", |peers| peers == [receiver.id()]).await;
    // After this, no GRAFT is in flight that could cross the PRUNE.
    both_ways(&mut holder, &mut receiver, TOPIC, "own:20").await;
    cut(&mut holder, &mut receiver).await;
    // An RSA key is not part of its peer ID, which changes the form of the message IDs.
    for key_type in ["ed25519", "rsa"] {
        let mut author = subscriber_with_key(Program::Rust, key_type, 3, "meshless").await;
        connect(&mut author, &mut holder).await;
        introduce(&mut author, &mut holder, &mut receiver).await;
        deliver(&mut author, &mut receiver, TOPIC, "one:20 two:2000 three:20").await;
    }
    assert!(!holder.ask(&format!("mesh {TOPIC}")).await.contains(receiver.id()), "{holder:?} has grafted again");
    assert_eq!(receiver.ask(&format!("mesh {TOPIC}")).await, "");
    has_penalised_no_peer(&mut holder).await;
    has_penalised_no_peer(&mut receiver).await;
}

/// The holder ends the mesh link with a PRUNE. Both peers are connected and subscribed afterwards.
async fn cut(holder: &mut Peer, receiver: &mut Peer) {
    let subscribers = format!("subscribers {TOPIC}");
    if holder.program == Program::Py {
        // By leaving the topic, py-libp2p would start a backoff of its own, during which it sends no IHAVE.
        holder.ask(&format!("prune {TOPIC} {}", receiver.id())).await;
    } else {
        holder.ask(&format!("unsubscribe {TOPIC}")).await;
        until_empty(receiver, &subscribers).await;
        holder.ask(&format!("subscribe {TOPIC}")).await;
    }
    until_mutual(holder, receiver, &subscribers).await;
    until_empty(receiver, &format!("mesh {TOPIC}")).await;
}

/// Repairs one message. Septa offers a second one only after it has seen the form of the receiver's IDs.
async fn introduce(author: &mut Peer, holder: &mut Peer, receiver: &mut Peer) {
    deliver(author, receiver, TOPIC, "first:20").await;
    if holder.program == Program::Septa {
        let form =
            if matches!(receiver.program, Program::OldGo | Program::Py) { Program::Go } else { receiver.program };
        until_listed(holder, &format!("id-form {}", receiver.id()), &format!("{form:?}")).await;
    }
}

pub(super) async fn septa_offers_400_ids(program: Program) {
    let mut receiver = subscriber(program, 1, "meshless archive").await;
    let mut septa = subscriber(Program::septa(), 2, "meshless archive slow-heartbeat").await;
    let mut author = subscriber(Program::Rust, 3, "meshless").await;
    connect(&mut author, &mut septa).await;
    connect(&mut septa, &mut receiver).await;
    introduce(&mut author, &mut septa, &mut receiver).await;
    // This arrives just after a heartbeat, so the next heartbeat finds all 400.
    deliver(&mut author, &mut receiver, TOPIC, "second:20").await;
    receive(&mut receiver, TOPIC, &deliver_400(&mut author, &mut septa).await).await;
    assert_eq!(septa.ask(&format!("mesh {TOPIC}")).await, "");
}

/// The holder has all messages before Septa connects, so one IHAVE offers them all.
pub(super) async fn septa_is_offered_400_ids(program: Program) {
    let mut holder = subscriber(program, 1, "meshless archive").await;
    let mut septa = subscriber(Program::septa(), 2, "meshless archive").await;
    let mut author = subscriber(Program::Rust, 3, "meshless").await;
    connect(&mut author, &mut holder).await;
    let messages = deliver_400(&mut author, &mut holder).await;
    connect(&mut holder, &mut septa).await;
    receive(&mut septa, TOPIC, &messages).await;
    assert_eq!(holder.ask(&format!("mesh {TOPIC}")).await, "");
    has_penalised_no_peer(&mut septa).await;
}

async fn has_penalised_no_peer(peer: &mut Peer) {
    if peer.program == Program::Septa {
        assert_eq!(peer.ask("penalties").await, "0");
    }
}

async fn deliver_400(author: &mut Peer, holder: &mut Peer) -> Vec<String> {
    let mut messages = Vec::new();
    // In portions, because rust-libp2p drops a message that has waited for 5 s.
    for portion in 0..8 {
        let texts: Vec<String> = (0..50).map(|number| format!("{portion}-{number}:20")).collect();
        messages.extend(publish(author, TOPIC, &texts.join(" ")).await);
        receive(holder, TOPIC, &messages).await;
    }
    messages
}

pub(super) async fn prune_backoff_and_subscribing_again(program: Program) {
    tokio::join!(leave_and_return(Program::septa(), program), leave_and_return(program, Program::septa()));
}

async fn leave_and_return(leaver: Program, stayer: Program) {
    let (mut leaver, mut stayer) = (subscriber(leaver, 1, "").await, subscriber(stayer, 2, "").await);
    link(&mut leaver, &mut stayer).await;
    both_ways(&mut leaver, &mut stayer, TOPIC, "before:20").await;
    let (mesh, left) = (format!("mesh {TOPIC}"), Instant::now());
    leaver.ask(&format!("unsubscribe {TOPIC}")).await;
    until_empty(&mut stayer, &format!("subscribers {TOPIC}")).await;
    until_empty(&mut stayer, &mesh).await;
    leaver.ask(&format!("subscribe {TOPIC}")).await;
    until_mutual(&mut leaver, &mut stayer, &mesh).await;
    // The backoff is 10 s, which py-libp2p counts in whole seconds. Load only makes the wait longer.
    assert!(left.elapsed() >= Duration::from_secs(9), "{leaver:?} and {stayer:?} grafted after {:?}", left.elapsed());
    both_ways(&mut leaver, &mut stayer, TOPIC, "after:20").await;
    // A refused GRAFT has been answered by now.
    until_mutual(&mut leaver, &mut stayer, &mesh).await;
    // py-libp2p can graft up to 1 s early, and again after the refusal.
    if ![leaver.program, stayer.program].contains(&Program::Py) {
        has_penalised_no_peer(&mut leaver).await;
        has_penalised_no_peer(&mut stayer).await;
    }
}

pub(super) async fn each_quits_and_starts_again(program: Program) {
    let (mut septa, mut stock) = (subscriber(Program::septa(), 1, "").await, subscriber(program, 2, "").await);
    link(&mut septa, &mut stock).await;
    both_ways(&mut septa, &mut stock, TOPIC, "before:20").await;
    quit_and_return(&mut septa, &mut stock, "septa:20").await;
    quit_and_return(&mut stock, &mut septa, "stock:20").await;
}

async fn quit_and_return(quitter: &mut Peer, stayer: &mut Peer, message: &str) {
    quitter.quit().await;
    let ended = Instant::now();
    // Otherwise `link` could take a slow peer's record of the old connection for the new one.
    until_empty(stayer, &format!("subscribers {TOPIC}")).await;
    // py-libp2p counts its messages from the Unix time in seconds. An earlier start could repeat a number.
    sleep(Duration::from_secs(1)).await;
    quitter.start_again(0).await;
    let started = Instant::now();
    quitter.ask(&format!("subscribe {TOPIC}")).await;
    link(quitter, stayer).await;
    both_ways(quitter, stayer, TOPIC, message).await;
    let (away, took) = (started - ended, started.elapsed());
    println!("{quitter:?} was away for {away:?}, and exchanged messages with {stayer:?} {took:?} later");
    assert!(!in_full() || away < Duration::from_secs(5), "{quitter:?} was away for {away:?}");
    assert!(!in_full() || took < Duration::from_secs(3), "{quitter:?} and {stayer:?} took {took:?}");
    // A backoff from before the restart would have pruned the link by now.
    until_mutual(quitter, stayer, &format!("mesh {TOPIC}")).await;
}
