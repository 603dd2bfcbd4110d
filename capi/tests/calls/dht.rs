//! Queries of the DHT.

use std::time::Duration;

use septa_capi::{DhtMode, ErrorKind::*, Output};

use crate::pair::{Pair, SECOND, assert_fails};

const MAX_QUERIES: usize = 32;

/// Returns a pair in which `a` is a client of `b`, and the client's handle.
fn joined(mode_of_b: DhtMode) -> (Pair, u64) {
    let mut pair = Pair::apart(&[]);
    let dht = pair.a.host.dht(0, "office", DhtMode::Client).unwrap();
    pair.b.host.dht(0, "/office/kad/1.0.0", mode_of_b).unwrap();
    pair.join();
    (pair, dht)
}

#[test]
fn a_value_is_put_and_received_once() {
    let (mut pair, dht) = joined(DhtMode::Server);
    let put = pair.a.host.dht_put(0, dht, b"door", b"open", 1).unwrap();
    assert_fails(pair.a.host.receive(put), Blocked, "");
    pair.settle();
    assert_eq!(pair.a.others, [Output::Receivable { handle: put, user: 0 }]);
    assert_eq!(pair.a.host.receive(put).unwrap().data, "");
    pair.a.host.dht_withdraw(dht, b"door").unwrap();

    let found = pair.a.host.dht_get(0, dht, b"door", 0).unwrap();
    let missing = pair.a.host.dht_get(0, dht, b"window", 0).unwrap();
    pair.settle();
    assert_eq!(pair.a.host.receive(found).unwrap().data, "open");
    assert_fails(pair.a.host.receive(found), Ended, "no further result");
    assert_eq!(pair.a.host.dht_results(missing), Ok(Vec::new()));
}

#[test]
fn a_record_that_no_server_has_stored_is_a_failure() {
    let (mut pair, dht) = joined(DhtMode::NoValues);
    let put = pair.a.host.dht_put(0, dht, b"door", b"open", 1).unwrap();
    let provide = pair.a.host.dht_provide(0, dht, b"door").unwrap();
    let other = pair.a.host.dht(0, "/office/registry/1", DhtMode::Client).unwrap();
    let get = pair.a.host.dht_get(0, other, b"door", 0).unwrap();
    for second in 0..12 {
        pair.settle_at(second * SECOND);
    }

    assert_fails(pair.a.host.receive(put), Refused, "store no values");
    assert_fails(pair.a.host.receive(provide), Refused, "no address");
    assert_fails(pair.a.host.receive(get), NotConnected, "no server");
}

#[test]
fn a_server_refuses_the_values_that_it_would_have_to_verify() {
    let (mut pair, dht) = joined(DhtMode::Server);
    let put = pair.a.host.dht_put(0, dht, b"/ipns/name", b"forged", 1).unwrap();
    pair.settle();
    assert_fails(pair.a.host.receive(put), Refused, "no DHT server has accepted");
}

#[test]
fn a_blocked_query_can_start_once_another_is_closed() {
    let mut pair = Pair::apart(&[]);
    let dht = pair.a.host.dht(0, "office", DhtMode::Client).unwrap();
    let queries: Vec<_> = (0..MAX_QUERIES).map(|_| pair.a.host.dht_get(0, dht, b"door", 0).unwrap()).collect();
    assert_fails(pair.a.host.dht_get(0, dht, b"door", 0), Blocked, "");

    pair.a.host.close(queries[0]).unwrap();
    pair.settle();
    assert_eq!(pair.a.others, [Output::Sendable { handle: dht, user: 0, peer: None }]);
    let last = pair.a.host.dht_get(0, dht, b"door", 0).unwrap();

    pair.a.host.shutdown_gracefully(0, Duration::ZERO).unwrap();
    pair.settle();
    assert_fails(pair.a.host.receive(last), Denied, "shut down");
}

#[test]
fn queries_that_are_not_closed_are_bounded() {
    let mut host = Pair::apart(&[("max_held_streams", 2)]).b.host;
    let dht = host.dht(0, "office", DhtMode::Client).unwrap();
    let query = host.dht_get(0, dht, b"door", 0).unwrap();
    assert_fails(host.dht_get(0, dht, b"door", 0), Limit, "max_held_streams");

    host.close(query).unwrap();
    host.dht_get(0, dht, b"door", 0).unwrap();
}
