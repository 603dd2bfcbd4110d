//! Septa between several stock peers.

use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval, sleep};

use super::steps::{TOPIC, both_ways, connect, in_full, link, publish, receive, subscriber};
use crate::{peer::Program, wait::until_empty};

/// A test's path names each language that it needs, so that `--skip go::` and the like leave it out.
mod go {
    mod js {
        use crate::{gossip::networks::line, peer::Program};

        #[tokio::test]
        async fn septa_is_the_only_link_for_unsigned_messages() {
            line(&[Program::Go, Program::septa(), Program::Js, Program::Rust], "unsigned").await;
        }

        mod py {
            use super::{Program, line};

            #[tokio::test]
            async fn septa_is_the_only_link() {
                line(&[Program::Py, Program::Go, Program::septa(), Program::Rust, Program::Js], "").await;
            }
        }
    }
}

/// Connects each peer to the previous one only. The messages of each must reach all others.
async fn line(programs: &[Program], options: &str) {
    let mut peers = Vec::new();
    for (program, seed) in programs.iter().zip(1..) {
        let mut peer = subscriber(*program, seed, options).await;
        if let Some(previous) = peers.last_mut() {
            link(&mut peer, previous).await;
        }
        peers.push(peer);
    }
    for author in 0..peers.len() {
        let messages = publish(&mut peers[author], TOPIC, &format!("{author}:20 {author}:5000")).await;
        for (_, peer) in peers.iter_mut().enumerate().filter(|(index, _)| *index != author) {
            receive(peer, TOPIC, &messages).await;
        }
    }
    for (index, peer) in peers.iter_mut().enumerate() {
        let neighbours = if index == 0 || index == programs.len() - 1 { 1 } else { 2 };
        let subscribers = peer.ask(&format!("subscribers {TOPIC}")).await;
        assert_eq!(subscribers.split(' ').count(), neighbours, "{peer:?} has another link");
    }
}

/// rust-libp2p penalises each offered ID that it does not compute for a message within 3 s.
#[tokio::test]
async fn rust_never_scores_septa_below_zero() {
    // go- and js-libp2p in Septa's place ignore a peer without identify.
    if Program::septa() != Program::Septa {
        return keeps_its_score("").await;
    }
    // Without identify, only the IDs that a peer sends show which form it uses.
    tokio::join!(keeps_its_score(""), keeps_its_score("no-identify"));
}

async fn keeps_its_score(options: &str) {
    let mut septa = subscriber(Program::septa(), 1, "").await;
    let mut inside = subscriber(Program::Rust, 2, options).await;
    let mut outside = subscriber(Program::Rust, 3, &format!("meshless {options}")).await;
    // A full mesh refuses a GRAFT only from a peer that has dialed.
    connect(&mut septa, &mut outside).await;
    let mesh = format!("mesh {TOPIC}");
    until_empty(&mut septa, &mesh).await;
    link(&mut septa, &mut inside).await;

    let seconds = if in_full() { 600 } else { 60 };
    let mut ticks = interval(Duration::from_millis(100));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut messages, mut grafted) = (Vec::new(), 0);
    for number in 0..seconds * 10 {
        ticks.tick().await;
        messages.extend(publish(&mut inside, TOPIC, &format!("{number}:100")).await);
        assert_eq!(outside.ask(&mesh).await, "");
        grafted += usize::from(septa.ask(&mesh).await.contains(outside.id()));
    }
    // The last promises expire after 3 s, and count at the next heartbeat.
    sleep(Duration::from_secs(5)).await;
    for (peer, place) in [(&mut inside, "inside"), (&mut outside, "outside")] {
        let lowest: f64 = peer.ask(&format!("lowest-score {}", septa.id())).await.parse().unwrap();
        assert!(lowest >= 0.0, "[{options}] the peer {place} the mesh scored Septa {lowest}");
    }

    // Septa tries a GRAFT after each backoff. At all other times, a message gets outside only by IHAVE and IWANT.
    assert!(grafted < messages.len() / 20, "{grafted} messages went through the mesh");
    receive(&mut outside, TOPIC, &messages[messages.len() - 1..]).await;
    let repaired = outside.ask(&format!("received {TOPIC}")).await.split(' ').count();
    println!("[{options}] {repaired} of {} messages reached the peer outside the mesh", messages.len());
    // The first messages expire before rust-libp2p's first heartbeat, which shows the form of its IDs.
    assert!(repaired >= messages.len() * 4 / 5, "only {repaired} messages were repaired");
    both_ways(&mut septa, &mut outside, TOPIC, "own:20").await;
}
