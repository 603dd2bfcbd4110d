//! The reservations that a relay grants.

use alloc::{format, vec};

use bytes::Bytes;
use septa_core::{multiaddr::Transport, node::Scope, testing::swarm::peer_id};

use super::{HOUR, LIMIT, TICK, addr, multi, secs, server};
use crate::{
    RelayConfig,
    relay::{
        HOP,
        wire::{Answer, Hop, Reservation, Status},
    },
    testing::{
        harness::{Harness, START, State},
        remote::{HOME, OUTSIDE, Remote},
    },
};

fn with_places(max_reservations: usize) -> Harness {
    server(RelayConfig { max_reservations, ..RelayConfig::default() })
}

/// Whether the relay offers `target` a circuit.
fn is_reachable(relay: &mut Harness, target: usize) -> bool {
    relay.request(999, &Hop::Connect(peer_id(target)));
    !relay.take_opened().is_empty()
}

#[test]
fn a_reservation_names_its_end_the_relays_address_and_the_limit() {
    let mut relay = server(RelayConfig::default());
    relay.pass(secs(7));
    let hop = relay.request(1, &Hop::Reserve);
    let addrs = vec![multi(OUTSIDE).with_peer(peer_id(0)).unwrap()];
    let reservation = Some(Reservation { expire: START.as_secs() + 7 + 3600, addrs });
    assert_eq!(relay.answer(hop), Answer { status: Status::OK, peer: None, reservation, limit: Some(LIMIT) });
    assert_eq!(relay.state(hop), State::Closed);

    relay.call(|nat, now| nat.set_unix_time(now, secs(50)));
    let hop = relay.request(1, &Hop::Reserve);
    assert_eq!(relay.answer(hop).reservation.unwrap().expire, 3650);
}

#[test]
fn a_relay_without_a_public_address_names_the_one_that_was_dialed() {
    for transport in [Transport::Tcp, Transport::Quic, Transport::WebSocket, Transport::SecureWebSocket] {
        let listener = [transport.at(HOME)];
        let mut relay = server(RelayConfig::default());
        relay.call(|nat, now| nat.set_listen_addrs(now, &listener));
        relay.connect(&Remote { transport, ..Remote::accepted(1) });

        let hop = relay.request(1, &Hop::Reserve);
        assert_eq!(relay.answer(hop).reservation.unwrap().addrs, listener.map(|it| it.with_peer(peer_id(0)).unwrap()));
    }
}

#[test]
fn there_are_128_reservations_and_their_holders_can_still_renew() {
    let mut relay = server(RelayConfig::default());
    (1..=128).for_each(|peer| assert_eq!(relay.reserve(peer), Status::OK));
    assert_eq!(relay.reserve(129), Status::RESERVATION_REFUSED);
    assert_eq!(relay.reserve(1), Status::OK);
    assert_eq!(relay.pins.len(), 128);
}

#[test]
fn one_ip_or_ipv6_network_gets_8_reservations() {
    for (pattern, elsewhere) in [("8.8.8.8:N", "8.8.8.9:1"), ("[2600:0:0:1::N]:1", "[2600:0:0:2::1]:1")] {
        let mut relay = server(RelayConfig::default());
        for peer in 1..=9 {
            relay.connect(&Remote::accepted(peer).at(addr(&pattern.replace('N', &format!("{peer}")))));
            assert_eq!(relay.reserve(peer), if peer <= 8 { Status::OK } else { Status::RESERVATION_REFUSED });
        }
        relay.connect(&Remote::accepted(10).at(addr(elsewhere)));
        assert_eq!([relay.reserve(10), relay.reserve(8)], [Status::OK; 2]);
    }
}

#[test]
fn a_peer_takes_one_place_however_often_it_reserves() {
    let mut relay = with_places(2);
    assert_eq!([1, 1, 1, 2].map(|peer| relay.reserve(peer)), [Status::OK; 4]);
    assert_eq!(relay.reserve(3), Status::RESERVATION_REFUSED);
}

#[test]
fn a_place_is_free_as_soon_as_its_holder_disconnects() {
    let mut relay = with_places(1);
    assert_eq!(relay.reserve(1), Status::OK);
    relay.disconnect(1);
    assert_eq!(relay.reserve(2), Status::OK);
    relay.connect(&Remote::accepted(1));
    assert!(!is_reachable(&mut relay, 1), "two peers share one place");
}

#[test]
fn a_reservation_follows_its_holder_to_another_connection_within_a_second() {
    for (away, is_kept) in [(secs(1) - TICK, true), (secs(1), false)] {
        let mut relay = with_places(1);
        relay.reserve(1);
        relay.disconnect(1);
        relay.pass(away);
        relay.connect(&Remote::accepted(1));
        relay.pass(secs(5));
        assert_eq!(is_reachable(&mut relay, 1), is_kept);
    }
}

#[test]
fn a_reservation_expires_an_hour_after_its_last_renewal() {
    let mut relay = with_places(1);
    relay.reserve(1);
    relay.pass(secs(100));
    relay.reserve(1);
    relay.pass(HOUR - TICK);
    assert_eq!(relay.reserve(2), Status::RESERVATION_REFUSED);
    relay.pass(TICK);
    assert!(relay.pins.is_empty() && !is_reachable(&mut relay, 1));
    assert_eq!(relay.reserve(2), Status::OK);
}

#[test]
fn with_an_allow_list_only_its_peers_reserve_and_any_peer_reaches_them() {
    let mut relay = server(RelayConfig::allowing((1..=9).map(peer_id)));
    for peer in 1..=9 {
        relay.connect(&Remote::accepted(peer).at(addr("8.8.8.8:1")));
        assert_eq!(relay.reserve(peer), Status::OK, "the limit for one IP does not apply");
    }
    assert_eq!(relay.reserve(10), Status::PERMISSION_DENIED);
    assert!(is_reachable(&mut relay, 1));
}

#[test]
fn a_relayed_peer_gets_neither_a_reservation_nor_a_circuit() {
    let mut relay = server(RelayConfig::default());
    relay.reserve(3);
    relay.connect(&Remote::dialed(2).relayed(Scope::Global));
    assert_eq!(relay.reserve(2), Status::PERMISSION_DENIED);
    let hop = relay.request(2, &Hop::Connect(peer_id(3)));
    assert_eq!(relay.answer(hop).status, Status::PERMISSION_DENIED);
}

#[test]
fn a_message_that_is_no_request_is_answered_with_the_reason() {
    let mut relay = server(RelayConfig::default());
    let hop = relay.request(1, &Hop::Status(Status::OK.into()));
    assert_eq!(relay.answer(hop).status, Status::UNEXPECTED_MESSAGE);
    let hop = relay.ask(1, HOP, Bytes::from_static(&[0xff]));
    assert_eq!((relay.answer(hop).status, relay.state(hop)), (Status::MALFORMED_MESSAGE, State::Closed));
}

#[test]
fn a_moving_holder_keeps_its_reservation_if_the_relay_has_room_for_a_new_one() {
    let mut relay = with_places(2);
    relay.reserve(1);
    relay.disconnect(1);
    assert_eq!(relay.reserve(2), Status::OK);
    relay.connect(&Remote::accepted(1));
    assert!(is_reachable(&mut relay, 1));
}
