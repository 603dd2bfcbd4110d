//! The sums of the connections' traffic.

use core::time::Duration;
use std::{format, vec::Vec};

use super::driver::{Driver, peer};
use crate::{
    ProtocolId,
    connection::{CloseReason, ProtocolError, ProtocolStats, Usage},
    metrics::{Metrics, Value},
    node::{
        Config, MessageCounts,
        report::traffic::{MAX_PAST_PEERS, MAX_PROTOCOLS},
    },
    noise,
    testing::swarm::peer_id,
    tls,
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

#[test]
fn messages_count_over_all_connections_and_after_their_end() {
    let mut driver = Driver::new(Config::default());
    for round in 1..=2 {
        let id = driver.incoming(1);
        driver.open(id, peer(9));
        driver.node.count_messages(&peer(9), id, MessageCounts::sent(3));
        assert_eq!(driver.node.peer_totals()[&peer(9)].messages_sent, 3 * round);
        driver.close(id, CloseReason::Eof);
        driver.node.count_messages(&peer(9), id, MessageCounts::received(5));
        let totals = driver.node.peer_totals()[&peer(9)];
        assert_eq!((totals.messages_sent, totals.messages_received), (3 * round, 5 * round));
    }
}

#[test]
fn each_end_of_a_connection_counts_once_under_its_reason_and_phase() {
    let wrong_peer = noise::Error::WrongPeer { expected: peer(1), found: peer(2) };
    for (reason, label) in [
        (CloseReason::Local, "local"),
        (CloseReason::Remote { code: 77 }, "remote"),
        (CloseReason::Truncated, "cut"),
        (CloseReason::KeepAliveTimeout, "timed_out"),
        (CloseReason::WriteStall, "stalled"),
        (CloseReason::Denied(crate::connection::DenyReason::Limit), "denied"),
        (CloseReason::DeniedByRemote, "denied_by_peer"),
        (CloseReason::HandshakeRejected { by: crate::channel::handshake::Party::Remote, code: 1 }, "rejected"),
        (CloseReason::NothingInCommon(crate::connection::Layer::Muxer), "unsupported"),
        (CloseReason::Protocol(wrong_peer.into()), "wrong_peer"),
        (CloseReason::Protocol(noise::Error::Decrypt.into()), "decryption_failed"),
        (CloseReason::Protocol(tls::Error::Decrypt.into()), "decryption_failed"),
        (CloseReason::Protocol(ProtocolError::MuxerMismatch), "protocol_violation"),
    ] {
        let mut driver = Driver::new(Config::default());
        let ids = [1, 2, 3].map(|from| driver.incoming(from));
        driver.open(ids[0], peer(9));
        for id in ids {
            driver.close(id, reason.clone());
        }

        let metrics = metrics(&driver);
        let count = |labels: &[_]| metrics.get("septa_connections_ended_total", labels).unwrap();
        let [handshake, open] = ["handshake", "open"].map(|phase| count(&[("phase", phase), ("reason", label)]));
        assert_eq!([handshake, open, count(&[])], [2, 1, 3].map(Value::Count), "{reason:?}");
    }
}
