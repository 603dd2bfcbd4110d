//! Data that is not acknowledged, and small messages beside it.

use std::sync::Arc;

use septa_core::{
    connection::{Config, MIN_SEND_QUOTA, StreamId},
    yamux::{MemoryLimits, MemoryPool},
};

use super::{SECOND, connected, stream};
use crate::{
    send_window::{MARGIN, MAX_EXCEEDING, MAX_EXCESS},
    testing::Net,
};

/// Writes while every packet is lost, and returns whether all has left the stream's queue.
fn passes(net: &mut Net, id: StreamId, len: usize) -> bool {
    assert_eq!(net.connection(0, 1).unwrap().stream(id).write(&vec![0; len]), Ok(len));
    net.step();
    net.in_flight.clear();
    net.connection(0, 1).unwrap().stream(id).flushed().is_ok()
}

#[test]
fn small_messages_exceed_a_full_window_up_to_their_limits() {
    let mut net = connected(&Config::default());
    let bulk = stream(&mut net);
    let last = stream(&mut net);
    let small: Vec<_> = (0..MAX_EXCEEDING).map(|_| stream(&mut net)).collect();

    // The second round shows that the limits are renewed.
    for _ in 0..2 {
        net.run(3 * SECOND, |_| false);
        while passes(&mut net, bulk, 60_000) {}

        for &id in &small {
            assert!(passes(&mut net, id, 1));
        }
        assert!(!passes(&mut net, last, 1));
        assert!(passes(&mut net, small[0], MAX_EXCESS - 1));
        assert!(!passes(&mut net, small[0], 1));
    }
}

fn with_hard_cap(hard_cap: usize) -> Config {
    let mut config = Config::default();
    Arc::make_mut(&mut config.yamux).memory = MemoryPool::new(MemoryLimits { window_loans: hard_cap / 2, hard_cap });
    config
}

/// Writes to a stream until it blocks, and returns the number of bytes.
fn fill(net: &mut Net, id: StreamId) -> usize {
    let mut stream = net.connection(0, 1).unwrap().stream(id);
    let mut written = 0;
    while let Ok(len) = stream.write(&[0; 16 * 1024]) {
        written += len;
    }
    written
}

/// Sends for a second, which widens the congestion window, and then until everything has arrived.
fn transfer(net: &mut Net, id: StreamId) {
    for step in 0..200 {
        if step < 100 {
            fill(net, id);
        }
        net.step();
        while let Ok(Some(_)) = net.connection(1, 0).unwrap().stream(id).read_chunk(usize::MAX) {}
    }
    assert_eq!(net.connection(0, 1).unwrap().stream(id).flushed(), Ok(()));
}

#[test]
fn a_socket_limits_its_unacknowledged_data() {
    const LIMIT: usize = 4 * MARGIN as usize;
    let mut net = connected(&with_hard_cap(4 * LIMIT));
    let id = stream(&mut net);

    // The second round shows that acknowledged data no longer counts.
    for _ in 0..2 {
        transfer(&mut net, id);
        let mut held = 0;
        while passes(&mut net, id, 16 * 1024) {
            held += 16 * 1024;
        }
        assert_eq!(held, LIMIT);
    }
}

#[test]
fn send_queues_count_in_the_pool_until_they_are_sent_or_dropped() {
    let config = with_hard_cap(2 * 1024 * 1024);
    let quota = config.yamux.send_quota;
    let mut net = connected(&config);
    let [first, second, third, fourth] = [(); 4].map(|()| stream(&mut net));
    transfer(&mut net, first);

    assert_eq!(fill(&mut net, first), quota);
    assert_eq!(fill(&mut net, second), quota);
    assert_eq!(fill(&mut net, third), MIN_SEND_QUOTA);

    net.connection(0, 1).unwrap().stream(first).reset(0);
    assert_eq!(fill(&mut net, fourth), quota);
}
