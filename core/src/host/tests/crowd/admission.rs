//! Calls to a server that is at a limit of connections.

use alloc::{format, vec::Vec};
use core::time::Duration;

use super::{Crowd, KINDS, Kind, SECOND, Settings, TIMEOUT};
use crate::{
    node::{self, Intent, Rate, RateLimits},
    testing::hosts::{LATENCY, Net, addr, peer},
};

fn with_node(node: node::Config) -> Settings {
    Settings { node, ..Settings::default() }
}

/// Returns a server with `places` places, all of which clients have taken who keep it. The last client is not connected.
fn full(clients: usize, places: usize, protects_peer: bool) -> Crowd {
    let mut crowd =
        Crowd::apart(Kind::Typed, clients, with_node(node::Config { max_inbound: places, ..Default::default() }));
    let now = crowd.net.now;
    if protects_peer {
        let node = crowd.net.hosts[0].node_mut();
        node.add_peer(now, peer(99), &[addr(99)], Intent::Dormant).unwrap();
        node.protect(now, peer(99), true).unwrap();
    }
    for client in 1..clients {
        crowd.net.keep(client, 0);
    }
    crowd.net.hosts[clients].node_mut().add_peer(now, peer(0), &[addr(0)], Intent::Dormant).unwrap();
    crowd.net.wait(SECOND);
    crowd
}

#[test]
fn a_newcomer_gets_the_place_of_an_idle_client_that_wants_it_back() {
    for protects_peer in [false, true] {
        for delay in 0..8 {
            let mut crowd = full(11, 10, protects_peer);
            crowd.net.wait(SECOND * delay / 3);
            crowd.call(11, b"hi", TIMEOUT);
            crowd.serve(TIMEOUT);
            assert_eq!(crowd.results(11), [Ok(())], "{protects_peer} {delay}");
        }
    }
}

#[test]
fn an_evicted_client_stays_away_until_it_has_a_call() {
    let mut crowd = full(2, 1, false);
    crowd.call(2, b"hi", TIMEOUT);
    crowd.serve(TIMEOUT);
    crowd.net.hosts[2].node_mut().disconnect(crowd.net.now, peer(0));
    crowd.serve(5 * SECOND);
    assert_eq!(crowd.net.hosts[0].node().connection_to(&peer(1)), None);

    crowd.call(1, b"hi", TIMEOUT);
    crowd.serve(SECOND);
    assert_eq!([1, 2].map(|client| crowd.results(client)), [[Ok(())], [Ok(())]]);
}

#[test]
fn a_client_that_calls_now_and_then_stays_while_others_have_long_been_idle() {
    let mut crowd = full(11, 10, false);
    for _ in 0..12 {
        for client in 1..10 {
            crowd.call(client, b"hi", TIMEOUT);
        }
        crowd.serve(5 * SECOND);
    }

    crowd.call(11, b"hi", TIMEOUT);
    crowd.serve(SECOND);
    assert_eq!(crowd.results(11), [Ok(())]);
    let is_out = |client: &usize| crowd.net.hosts[0].node().connection_to(&peer(*client)).is_none();
    assert_eq!(Vec::from_iter((1..=10).filter(is_out)), [10]);
}

#[test]
fn a_call_waits_at_a_server_full_of_work_and_its_error_names_the_limit() {
    for protects_peer in [false, true] {
        let mut crowd = full(3, 2, protects_peer);
        for client in [1, 2] {
            crowd.call(client, b"poll", 60 * SECOND);
        }
        crowd.net.wait(SECOND);
        crowd.call(3, b"hi", TIMEOUT);
        crowd.net.wait(TIMEOUT - SECOND);
        assert_eq!(crowd.results(3), []);

        crowd.net.wait(2 * SECOND);
        let [Err(error)] = &crowd.results(3)[..] else { panic!("the call has not failed") };
        assert!(error.is_unhandled() && error.is_retriable(), "{error}");
        let limit = if protects_peer { "the peer's limit of connections" } else { "its limit or rate of connections" };
        assert!(format!("{error}").contains(limit), "{error}");
        assert_eq!([1, 2].map(|client| crowd.results(client).len()), [0, 0]);
    }
}

#[test]
fn calls_pass_the_limits_on_handshakes_and_each_is_handled_once() {
    let rate = Rate { burst: 2, interval: Duration::from_millis(200) };
    let slow = node::Config {
        handshake_rates: RateLimits { overall: rate, ..RateLimits::handshakes() },
        ..Default::default()
    };
    let narrow = node::Config { max_pending_inbound: 2, ..Default::default() };
    for (kind, config) in KINDS.into_iter().flat_map(|kind| [(kind, slow.clone()), (kind, narrow.clone())]) {
        let mut crowd = Crowd::apart(kind, 12, with_node(config));
        for client in 1..=12 {
            crowd.net.keep(client, 0);
            crowd.call(client, b"hi", 2 * TIMEOUT);
            // Each handshake is then evicted at another step.
            crowd.net.wait(Duration::from_millis(2) * client as u32);
        }
        crowd.net.wait(TIMEOUT + 5 * SECOND);

        let requests = crowd.take();
        assert_eq!(requests.len(), 12);
        for request in requests {
            crowd.server().respond(request.id, b"done").unwrap();
        }
        crowd.net.wait(SECOND);
        assert_eq!(Vec::from_iter((1..=12).flat_map(|client| crowd.results(client))), [const { Ok(()) }; 12]);
    }
}

#[test]
fn a_stall_of_either_end_in_an_evicted_handshake_fails_no_call() {
    for (kind, stalled) in KINDS.into_iter().flat_map(|kind| [(kind, 0), (kind, 1)]) {
        for step in 1..8 {
            let mut crowd =
                Crowd::apart(kind, 2, with_node(node::Config { max_pending_inbound: 1, ..Default::default() }));
            crowd.net.keep(1, 0);
            crowd.call(1, b"hi", TIMEOUT);
            crowd.net.wait(LATENCY * 3 / 2);
            crowd.net.keep(2, 0);
            crowd.net.wait(LATENCY * step / 2);

            crowd.net.stall(stalled, 2 * SECOND);
            crowd.serve(5 * SECOND);
            assert_eq!(crowd.results(1), [Ok(())], "{kind:?}, host {stalled} stalls at step {step}");
        }
    }
}

#[test]
fn a_late_dialer_of_a_silent_listener_fails_unopened_at_the_upgrade_timeout() {
    let mut crowd = Crowd::apart(Kind::Typed, 1, Settings::default());
    let opened_and_failed = |crowd: &Crowd| {
        let counters = crowd.net.hosts[1].node().stats().counters;
        (counters.connections_opened, counters.connections_failed)
    };
    crowd.net.keep(1, 0);
    crowd.net.wait(LATENCY * 5 / 2);
    crowd.net.stall(1, 6 * SECOND);

    crowd.net.stall(0, 3 * SECOND);
    assert_eq!(opened_and_failed(&crowd), (0, 0));
    crowd.net.stall(0, SECOND * 3 / 2);
    assert_eq!(opened_and_failed(&crowd), (0, 1));
}

/// Returns a client whose connection has fallen silent, at the moment when it has dialed a replacement.
fn failing_over() -> Crowd {
    let config = node::Config { max_pending_inbound: 1, ..Default::default() };
    let mut crowd = Crowd::apart(Kind::Typed, 2, with_node(config));
    crowd.net.keep(1, 0);
    crowd.net.wait(SECOND);
    crowd.net.silence_sockets();
    crowd.call(1, b"hi", 5 * SECOND);
    assert!(crowd.net.run(TIMEOUT, |net| net.sockets.len() == 4));
    crowd
}

fn run_until_replaced(crowd: &mut Crowd, limit: Duration) -> bool {
    crowd.net.run(limit, |net| net.hosts[1].node().stats().counters.connections_opened == 2)
}

#[test]
fn a_replacement_that_its_listener_gives_up_takes_no_call() {
    // The listener gives up a second after the eviction, and so around the end of the hold of 2.5 s.
    for step in 0..20 {
        let mut crowd = failing_over();
        crowd.net.wait(SECOND * 3 / 2 - LATENCY * 5 + LATENCY * step / 2);
        crowd.net.keep(2, 0);
        assert!(run_until_replaced(&mut crowd, 2 * TIMEOUT), "step {step}");

        crowd.results(1);
        crowd.call(1, b"hi", TIMEOUT);
        crowd.serve(TIMEOUT);
        assert_eq!(crowd.results(1), [Ok(())], "step {step}");
    }
}

#[test]
fn a_replacement_whose_path_dies_in_its_hold_is_given_up_before_the_upgrade_timeout() {
    let mut crowd = failing_over();
    crowd.net.wait(SECOND);
    crowd.net.silence_sockets();
    let has_failed = |net: &mut Net| net.hosts[1].node().stats().counters.connections_failed == 1;
    assert!(crowd.net.run(5 * SECOND, has_failed));
    assert!(run_until_replaced(&mut crowd, TIMEOUT));
}

#[test]
fn the_watermark_closes_idle_connections_and_spares_running_calls() {
    for kind in KINDS {
        let config = node::Config { high_watermark: 6, low_watermark: 4, ..Default::default() };
        let mut crowd = Crowd::apart(kind, 8, with_node(config));
        for client in 1..=8 {
            let now = crowd.net.now;
            crowd.net.hosts[client].node_mut().add_peer(now, peer(0), &[addr(0)], Intent::Dormant).unwrap();
            crowd.net.hosts[client].node_mut().connect(now, peer(0)).unwrap();
            if client <= 3 {
                crowd.call(client, b"poll", 60 * SECOND);
            }
            crowd.net.wait(SECOND / 10);
        }
        crowd.net.wait(30 * SECOND);
        let is_connected = |client: &usize| crowd.net.hosts[0].node().connection_to(&peer(*client)).is_some();
        assert_eq!(Vec::from_iter((1..=8).filter(is_connected)), [1, 2, 3, 4]);

        crowd.serve(SECOND);
        assert_eq!(Vec::from_iter((1..=3).flat_map(|client| crowd.results(client))), [const { Ok(()) }; 3]);
    }
}
