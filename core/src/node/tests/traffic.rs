//! The sums of the connections' traffic.

use core::time::Duration;
use std::{format, vec::Vec};

use super::driver::{Driver, peer};
use crate::{
    ProtocolId,
    connection::{CloseReason, ProtocolStats, Usage},
    metrics::{Metrics, Value},
    node::{
        Config,
        traffic::{MAX_PAST_PEERS, MAX_PROTOCOLS},
    },
    testing::swarm::peer_id,
};

fn usage(bytes: u64, protocols: impl IntoIterator<Item = usize>) -> Usage {
    let stats = |number| {
        let protocol = ProtocolId::new(&format!("/{number}")).unwrap();
        ProtocolStats { protocol, streams: 1, bytes_received: bytes, bytes_sent: 0, open_streams: 1 }
    };
    Usage { bytes_received: bytes, bytes_sent: 1, protocols: protocols.into_iter().map(stats).collect(), rtt: None }
}

fn metrics(driver: &Driver) -> Metrics {
    let mut metrics = Metrics::default();
    driver.node.collect_metrics(&mut metrics);
    metrics
}

#[test]
fn sums_never_decrease_and_count_nothing_twice() {
    let mut driver = Driver::new(Config::default());
    let (id, mut seen) = (driver.incoming(1), Vec::new());
    driver.open(id, peer(9));
    // The third reading was overtaken by the second.
    for (bytes, pong) in [(10, 1), (30, 2), (20, 1), (30, 2)] {
        driver.node.handle_usage(id, &Usage { rtt: Some((pong, Duration::ZERO)), ..usage(bytes, [0]) });
        let metrics = metrics(&driver);
        let Some(Value::Histogram(round_trips)) = metrics.get("septa_round_trip_seconds", &[]) else { panic!() };
        let received =
            ["septa_bytes_total", "septa_stream_bytes_total"].map(|it| metrics.get(it, &[("direction", "in")]));
        assert_eq!(received[0], received[1]);
        seen.push((received[0].clone().unwrap(), round_trips.count()));
    }
    assert_eq!(seen, [(10, 1), (30, 2), (30, 2), (30, 2)].map(|(bytes, pongs)| (Value::Count(bytes), pongs)));
    driver.call(|node, now| node.handle_connection_lost(now, id));
    assert_eq!(metrics(&driver).get("septa_bytes_total", &[]), Some(Value::Count(31)));
    assert_eq!(metrics(&driver).get("septa_streams_open", &[]), Some(Value::Count(0)));
    assert_eq!(driver.node.peer_totals()[&peer(9)].bytes_received, 30);
}

#[test]
fn protocols_beyond_the_limit_share_one_label() {
    let mut driver = Driver::new(Config::default());
    let id = driver.incoming(1);
    driver.node.handle_usage(id, &usage(1, 0..MAX_PROTOCOLS + 2));
    let metrics = metrics(&driver);
    for name in ["septa_streams_total", "septa_streams_open"] {
        assert_eq!(metrics.families().find(|family| family.name == name).unwrap().samples.len(), MAX_PROTOCOLS + 1);
        assert_eq!(metrics.get(name, &[("protocol", "other")]), Some(Value::Count(2)));
    }
}

#[test]
fn the_totals_of_the_peers_that_left_last_are_kept() {
    let mut driver = Driver::new(Config::default());
    for number in (0..MAX_PAST_PEERS).chain([0, MAX_PAST_PEERS]) {
        driver.wait(Duration::from_secs(1));
        let id = driver.incoming(1);
        driver.open(id, peer_id(number));
        driver.node.handle_usage(id, &usage(7, []));
        driver.close(id, CloseReason::Eof);
    }
    let totals = driver.node.peer_totals();
    assert_eq!((totals.len(), totals.get(&peer_id(1))), (MAX_PAST_PEERS, None));
    assert_eq!((totals[&peer_id(0)].connections, totals[&peer_id(0)].bytes_received), (2, 14));
}
