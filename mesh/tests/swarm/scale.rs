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
