//! Several streams of one connection that make large writes.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::{AsyncReadExt, AsyncWriteExt, FutureExt};
use septa_core::connection::{Config, DialSecurity};
use septa_driver::{Connection, Priority, Stream};
use septa_sim::LinkOptions;

use crate::world::{Conditions, ECHO, World, calm, pattern};

const KIB: usize = 1024;
const LARGE: usize = 64 * KIB;
/// Bytes per second.
const BANDWIDTH: usize = 4_000_000;

static DATA: [u8; 16 * LARGE] = [7; 16 * LARGE];

fn slow_line() -> World {
    let link = LinkOptions { bandwidth: Some(BANDWIDTH as u64), ..LinkOptions::default() };
    World::new(Conditions { link, ..calm() })
}

async fn open(world: &World, near: &Connection) -> (Stream, Stream) {
    let mut stream = near.open_stream(&[ECHO]).await.unwrap();
    stream.negotiated().await.unwrap();
    (stream, world.accept().await)
}

fn flood(world: &World, mut stream: Stream, len: usize) {
    world.simulation.spawn("flood", async move { while stream.write_all(&DATA[..len]).await.is_ok() {} });
}

/// Reads the stream in a task, and returns the count of its bytes.
fn drain(world: &World, mut stream: Stream) -> Arc<AtomicUsize> {
    let received = Arc::new(AtomicUsize::new(0));
    let count = received.clone();
    world.simulation.spawn("drain", async move {
        while let Ok(Some(chunk)) = stream.read_chunk().await {
            count.fetch_add(chunk.len(), Relaxed);
        }
    });
    received
}

/// Floods one stream for each priority and length of writes. Returns their shares of the line in percent, and the most
/// memory that the sender used for them.
fn shares(writers: &[(Priority, usize)]) -> (Vec<usize>, usize) {
    let world = slow_line();
    let outcome = world.run(async {
        let (near, _far) = world.connected().await;
        let mut received = Vec::new();
        for (priority, len) in writers {
            let (mut stream, inbound) = open(&world, &near).await;
            stream.set_priority(*priority);
            flood(&world, stream, *len);
            received.push(drain(&world, inbound));
        }
        world.simulation.sleep(Duration::from_secs(2)).await;
        received.iter().for_each(|count| count.store(0, Relaxed));
        let mut memory = 0;
        for _ in 0..100 {
            world.simulation.sleep(Duration::from_millis(100)).await;
            memory = near.memory_used().max(memory);
        }
        (received.iter().map(|count| count.load(Relaxed) * 10 / BANDWIDTH).collect(), memory)
    });
    world.end();
    outcome
}

#[track_caller]
fn assert_near(shares: &[usize], expected: &[usize]) {
    assert!(shares.iter().zip(expected).all(|(share, expected)| share.abs_diff(*expected) <= 3), "{shares:?}");
}

#[test]
fn twenty_writers_share_the_line_and_queue_what_a_few_would() {
    let (shares, memory) = shares(&[(Priority::Normal, LARGE); 20]);
    assert!(shares.iter().all(|share| (4..=5).contains(share)), "{shares:?}");
    assert!(memory < 1024 * KIB, "{memory}");
}

#[test]
fn the_length_of_writes_does_not_change_the_shares() {
    let (shares, _) = shares(&[LARGE, LARGE, 16 * LARGE, KIB].map(|len| (Priority::Normal, len)));
    assert_near(&shares, &[25; 4]);
}

#[test]
fn priorities_hold_for_large_writes() {
    let priorities = [Priority::High, Priority::Normal, Priority::Normal, Priority::Low];
    assert_near(&shares(&priorities.map(|priority| (priority, LARGE))).0, &[64, 16, 16, 4]);
}

/// Opens a stream whose write waits behind that of a flooded stream, and is then abandoned.
async fn abandoned(world: &World, near: &Connection) -> (Stream, Stream) {
    let (mut stream, inbound) = open(world, near).await;
    while let Some(written) = stream.write(&DATA[..LARGE]).now_or_never() {
        written.unwrap();
    }
    (stream, inbound)
}

#[test]
fn writes_that_are_cancelled_or_unread_do_not_stop_the_others() {
    let world = slow_line();
    world.run(async {
        let (near, _far) = world.connected().await;
        let (stream, inbound) = open(&world, &near).await;
        flood(&world, stream, LARGE);
        let received = drain(&world, inbound);
        let (stream, _unread) = open(&world, &near).await;
        flood(&world, stream, LARGE);
        let mut kept = Vec::new();
        for _ in 0..5 {
            kept.push(abandoned(&world, &near).await);
            drop(abandoned(&world, &near).await);
        }
        world.simulation.sleep(Duration::from_secs(2)).await;
        received.store(0, Relaxed);
        world.simulation.sleep(Duration::from_secs(1)).await;
        assert!(received.load(Relaxed) > BANDWIDTH * 9 / 10, "{received:?}");
    });
    world.end();
}

#[test]
fn a_write_that_waits_for_its_turn_learns_of_a_reset_at_once() {
    let link = LinkOptions { bandwidth: Some(20_000), capacity: KIB, ..LinkOptions::default() };
    let world = World::new(Conditions { link, ..calm() });
    world.run(async {
        let (near, _far) = world.connected().await;
        let ((mut first, _kept), (mut second, mut inbound)) = (open(&world, &near).await, open(&world, &near).await);
        first.write_all(&DATA[..4 * LARGE]).await.unwrap();
        assert!(second.write(&DATA[..LARGE]).now_or_never().is_none());
        let before = world.simulation.now();
        inbound.reset(7);
        let error = second.write(&DATA[..LARGE]).await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
        assert!(world.simulation.now().saturating_duration_since(before) < Duration::from_secs(1));
    });
}

#[test]
fn large_writes_arrive_whole_across_renewals_of_the_key() {
    let config = Config { tls_records_per_key: 3, ..Config::default() };
    let world =
        World::with(calm(), |alice| alice.connection_config(config).dial_security(DialSecurity::Tls), |bob| bob);
    world.run(async {
        let (near, _far) = world.connected().await;
        let (mut stream, mut inbound) = open(&world, &near).await;
        for skipped in 0..8 {
            let (sent, mut received) = (pattern(LARGE + skipped).split_off(skipped), vec![0; LARGE]);
            stream.write_all(&sent).await.unwrap();
            inbound.read_exact(&mut received).await.unwrap();
            assert!(received == sent);
        }
    });
    world.end();
}
