//! The cost of typical traffic in wake-ups, socket calls and timer resets. The counts are deterministic.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::try_join};
use septa_driver::{Connection, Stream};
use septa_sim::LinkOptions;

use crate::{
    flush::counted_stream,
    socket_calls::Calls,
    world::{Conditions, ECHO, World, calm, pattern, read_to_end},
};

/// Runs `traffic` against an echo server and checks its cost: the steps of the simulation, which include every poll of
/// a task, and the client's read attempts, writes and timer resets.
fn costs_at_most(limits: [usize; 4], traffic: impl AsyncFnOnce(&Connection, &mut Stream)) {
    let link = LinkOptions { latency: Duration::from_millis(1), ..LinkOptions::default() };
    let world = World::new(Conditions { link, ..calm() });
    let calls = Arc::new(Calls::default());
    let counts = || {
        let steps = world.simulation.stats().steps as usize;
        [steps, calls.looks.load(Relaxed), calls.writes.load(Relaxed), calls.timer_resets.load(Relaxed)]
    };
    let (connection, mut stream) = world.run(counted_stream(&world, &calls));
    let before = counts();
    world.run(traffic(&connection, &mut stream));
    let cost: Vec<usize> = counts().iter().zip(before).map(|(after, before)| after - before).collect();
    assert!(cost.iter().zip(limits).all(|(cost, limit)| *cost <= limit), "{cost:?} exceeds {limits:?}");
}

#[test]
fn round_trips_sent_by_the_caller() {
    costs_at_most([714, 204, 101, 2], async |_, stream| {
        for _ in 0..100 {
            stream.send(b"?").await.unwrap();
            stream.read_exact(&mut [0]).await.unwrap();
        }
    });
}

#[test]
fn round_trips_sent_by_the_task() {
    costs_at_most([814, 404, 101, 2], async |_, stream| {
        for _ in 0..100 {
            stream.write_all(b"?").await.unwrap();
            stream.read_exact(&mut [0]).await.unwrap();
        }
    });
}

#[test]
fn short_streams_do_not_move_the_timer_each_time() {
    costs_at_most([978, 404, 101, 3], async |connection, _| {
        for _ in 0..100 {
            let mut stream = connection.open_stream(&[ECHO]).await.unwrap();
            stream.write_all(b"?").await.unwrap();
            stream.finish().unwrap();
            assert_eq!(read_to_end(&mut stream).await.unwrap(), b"?");
        }
    });
}

#[test]
fn bulk_data_through_a_full_socket() {
    costs_at_most([478, 209, 131, 2], async |_, stream| {
        let (data, mut echoed) = (pattern(4 << 20), vec![0; 4 << 20]);
        let (mut reader, mut writer) = stream.split();
        try_join(writer.write_all(&data), reader.read_exact(&mut echoed)).await.unwrap();
    });
}
