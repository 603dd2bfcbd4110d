//! Networks without faults.

use std::time::Duration;

use crate::network::{Network, SECOND, Settings, size};

/// Checks that all nodes get each message at a modest cost, and returns the 99th percentile of the delays.
fn spread(nodes: usize, dials: usize, messages: usize) -> Duration {
    let mut net = Network::new(Settings::default(), nodes, []);
    net.connect_honest(dials);
    net.run(2 * SECOND);
    net.publish_steadily(messages);
    let delays = net.finish();
    let delivered = net.total(|stats| stats.delivered);
    let duplicates = net.total(|stats| stats.duplicates) as f64 / delivered as f64;
    println!("{nodes} nodes: {delays}; {duplicates:.2} duplicates");
    assert_eq!(delays.missed(), 0);
    assert!(duplicates < 7.0);
    assert_eq!(net.total(|stats| stats.verifications), delivered);
    net.assert_no_honest_peer_was_penalised();
    delays.percentile(99)
}

#[test]
fn a_thousand_nodes_get_each_message_within_300_ms() {
    assert!(spread(1000, 10, size(10, 100)) < Duration::from_millis(300));
}

#[test]
fn ten_thousand_nodes_get_each_message() {
    assert!(spread(10_000, size(4, 10), size(1, 5)) < SECOND / 2);
}

/// Returns the duplicates for each delivery among 100 nodes. In each round, one publishes `burst` messages at once.
fn duplicates(dials: usize, rounds: usize, burst: usize) -> f64 {
    let mut net = Network::new(Settings::default(), 100, []);
    net.connect_honest(dials);
    net.run(2 * SECOND);
    for _ in 0..rounds {
        let author = net.draw(net.honest());
        (0..burst).for_each(|_| net.publish(author));
        net.run(SECOND / 2);
    }
    net.finish();
    let delivered = net.total(|stats| stats.delivered);
    let duplicates = net.total(|stats| stats.duplicates) as f64 / delivered as f64;
    println!("{dials} dials, bursts of {burst}: {delivered} deliveries, {duplicates:.3} duplicates");
    assert_eq!(delivered as usize, 99 * rounds * burst);
    duplicates
}

/// The limits are about 2 % above the measured figures.
#[test]
fn serving_the_clients_of_hubs_adds_no_duplicates_to_a_mesh() {
    for (dials, rounds, burst, limit) in [(3, 60, 1, 3.29), (10, 60, 1, 4.0), (49, 60, 1, 4.53), (10, 3, 100, 4.28)] {
        assert!(duplicates(dials, rounds, burst) < limit);
    }
}
