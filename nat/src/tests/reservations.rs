//! The reservations that a client holds.

use alloc::{boxed::Box, vec, vec::Vec};
use core::{assert_matches, time::Duration};

use septa_core::{
    Multiaddr,
    machine::{DialogueId, Failure, Wish},
    multiaddr::Transport,
    node::{DialFailure, Scope},
    testing::swarm::peer_id,
};

use super::{HOUR, TICK, VIOLATION, addr, circuit_addr, client, multi, node, only, secs};
use crate::{
    Config, Event, RelayError,
    relay::{
        HOP,
        wire::{Answer, Hop, Reservation, Status},
    },
    testing::{
        harness::{Harness, START},
        remote::{OUTSIDE, PORT, Remote, public_addr, relay_addr},
    },
};

fn dial(relay: usize) -> Wish {
    Wish::Dial { addr: relay_addr(relay), scope: Scope::Machine }
}

/// A client that has asked its only relay for a reservation.
fn asking() -> (Harness, DialogueId) {
    let mut node = client(&[1]);
    node.connect(&Remote::dialed(1));
    node.commands.clear();
    let request = only(node.take_opened());
    (node, request)
}

fn refuse(node: &mut Harness, request: DialogueId) {
    node.send(request, Hop::Status(Status::RESERVATION_REFUSED.into()).encode());
}

fn grant_with(node: &mut Harness, request: DialogueId, expire: u64, addrs: Vec<Multiaddr>) {
    let reservation = Some(Reservation { expire, addrs });
    node.send(request, Hop::Status(Answer { reservation, ..Status::OK.into() }).encode());
}

#[test]
fn both_transports_of_a_relay_are_announced_however_many_addresses_it_has() {
    let (mut node, request) = asking();
    let quic = Transport::Quic.at(public_addr(1));
    let mut named = Vec::from([5, 6, 7].map(public_addr).map(multi));
    named.push(quic.clone());

    grant_with(&mut node, request, 0, named);
    let over_quic = quic.with_peer(peer_id(1)).unwrap().to_circuit().unwrap();
    assert_eq!(node.announced.public[..2], [circuit_addr(1), over_quic]);
}

#[test]
fn a_relay_is_pinned_dialed_asked_and_then_announced() {
    let mut node = client(&[1]);
    assert_eq!(node.commands, [Wish::Pin(peer_id(1), Some(PORT)), dial(1)]);
    assert!(node.nat.is_reserving() && node.nat.reachability().is_none() && node.announced.public.is_empty());
    node.join(&Remote::dialed(1), None);
    assert!(!node.nat.is_reserving());
    assert_eq!(node.announced.public, [circuit_addr(1)]);
    assert_eq!(node.nat.relay_addrs(), [circuit_addr(1).with_peer(peer_id(0)).unwrap()]);
}

#[test]
fn two_relays_are_used_and_the_next_one_replaces_one_that_fails() {
    // The node itself is on the list, as in a fleet that shares one.
    let mut node = client(&[0, 1, 2, 3, 4]);
    assert_eq!(node.take_commands(), [dial(1), dial(2)]);
    node.end_dial(relay_addr(1), false);
    assert_eq!(node.take_commands(), [dial(3)]);
    [2, 3].iter().for_each(|relay| node.join(&Remote::dialed(*relay), None));
    node.pass(secs(600));
    assert_eq!(node.take_commands(), []);
    assert_eq!(node.announced.public, [circuit_addr(2), circuit_addr(3)]);
}

#[test]
fn the_addresses_of_one_relay_are_dialed_in_turn() {
    let other = multi(addr("8.8.8.8:1")).with_peer(peer_id(1)).unwrap();
    let mut node = node(Config { relays: Some(vec![relay_addr(1), other.clone()]), ..Config::default() });
    for (addr, fallback) in [(relay_addr(1), other.clone()), (other, relay_addr(1))] {
        let learn = Wish::Learn { peer: peer_id(1), addr: fallback, source: None };
        assert_eq!(node.take_commands(), [learn, Wish::Dial { addr: addr.clone(), scope: Scope::Machine }]);
        node.end_dial(addr, false);
        node.pass(secs(4));
    }
}

#[test]
fn a_reservation_is_renewed_after_three_quarters_and_stands_meanwhile() {
    let (mut node, request) = asking();
    node.grant(request, secs(1000), None);
    let renewal = node.opened_after(secs(750));
    assert_eq!(node.announced.public, [circuit_addr(1)]);
    node.grant(renewal, secs(750 + 2000), None);
    node.opened_after(secs(1500));
    assert_eq!((node.announced.public, node.events), (vec![circuit_addr(1)], vec![]));
}

#[test]
fn a_reservation_whose_renewal_is_refused_stands_until_it_expires() {
    let (mut node, request) = asking();
    node.grant(request, secs(60), None);
    let renewal = node.opened_after(secs(45));
    refuse(&mut node, renewal);
    node.pass(secs(15) - TICK);
    assert_eq!((&node.announced.public, &node.events), (&vec![circuit_addr(1)], &vec![]));
    node.pass(TICK);
    assert_eq!(node.announced.public, []);
    assert_matches!(only(node.take_events()), Event::RelayFailing(..));
}

#[test]
fn the_term_is_at_least_a_minute_and_at_most_an_hour() {
    let start = START.as_secs();
    let cases =
        [(0, 60), (start + 59, 60), (start + 61, 61), (start + 3599, 3599), (start + 3601, 3600), (u64::MAX, 3600)];
    for (expire, term) in cases {
        let (mut node, request) = asking();
        grant_with(&mut node, request, expire, Vec::new());
        node.opened_after(secs(term) * 3 / 4);
    }
}

#[test]
fn a_lost_connection_withdraws_the_address_until_the_node_has_reserved_again() {
    let (mut node, request) = asking();
    node.grant(request, HOUR, None);
    node.disconnect(1);
    assert_eq!(node.announced.public, []);
    assert_eq!(node.take_events(), [Event::RelayFailing(peer_id(1), RelayError::Lost)]);
    assert_eq!(node.take_commands(), [], "the dial must wait");
    node.pass(Duration::from_millis(313));
    assert_eq!(node.take_commands(), [dial(1)]);
    node.join(&Remote::dialed(1), None);
    assert_eq!((node.announced.public, node.events), (vec![circuit_addr(1)], vec![Event::RelayRecovered(peer_id(1))]));
}

#[test]
fn an_unreachable_relay_is_dialed_at_least_every_4_seconds_and_reported_once() {
    let mut node = client(&[1]);
    for _ in 0..10 {
        assert_eq!(node.take_commands(), [dial(1)]);
        node.end_dial(relay_addr(1), false);
        node.pass(secs(4));
    }
    let error = RelayError::Unreachable(Box::new(DialFailure::Refused));
    assert_eq!(Vec::from_iter(node.nat.relay_errors()), [(peer_id(1), &error)]);
    assert_eq!(node.take_events(), [Event::RelayFailing(peer_id(1), error)]);

    node.join(&Remote::dialed(1), None);
    let renewal = node.opened_after((HOUR - secs(40)) * 3 / 4);
    node.grant(renewal, HOUR * 2, None);
    assert_eq!(node.take_events(), [Event::RelayRecovered(peer_id(1))]);
    assert_eq!(node.nat.relay_errors().count(), 0);
}

#[test]
fn a_relay_that_refuses_is_asked_ever_less_often_but_at_least_each_minute() {
    let (mut node, mut request) = asking();
    for (least, most) in [(1, 2), (2, 3), (4, 5), (8, 10), (16, 20), (32, 40), (45, 60), (45, 60)] {
        refuse(&mut node, request);
        let mut waited = 0;
        while node.opened.is_empty() && waited <= most {
            node.pass(secs(1));
            waited += 1;
        }
        assert!((least..=most).contains(&waited), "{waited} s");
        request = only(node.take_opened());
    }
    assert_eq!(node.events, [Event::RelayFailing(peer_id(1), RelayError::Refused(Status::RESERVATION_REFUSED))]);
}

#[test]
fn a_relay_that_was_reached_has_3_seconds_to_arrive() {
    let mut node = client(&[1]);
    node.end_dial(relay_addr(1), true);
    node.pass(secs(3) - TICK);
    assert_eq!(node.events, []);
    node.pass(TICK);
    assert_eq!(node.events, [Event::RelayFailing(peer_id(1), RelayError::Lost)]);
}

#[test]
fn an_answer_without_a_reservation_is_a_violation() {
    for answer in [Hop::Status(Status::OK.into()), Hop::Reserve] {
        let (mut node, request) = asking();
        node.send(request, answer.encode());
        assert_eq!(node.state(request), VIOLATION);
        assert_eq!(node.events, [Event::RelayFailing(peer_id(1), RelayError::Failed(Failure::Violation))]);
    }
}

#[test]
fn a_relay_adds_two_public_addresses_to_the_dialed_one() {
    let (mut node, request) = asking();
    let named = [addr("10.0.0.1:1"), public_addr(1), public_addr(5), public_addr(6), public_addr(7)];
    grant_with(&mut node, request, 0, named.map(multi).into());
    let circuit = |peer| multi(public_addr(peer)).with_peer(peer_id(1)).unwrap().to_circuit().unwrap();
    assert_eq!(node.announced.public, [1, 5, 6].map(circuit));
}

#[test]
fn a_peer_is_taken_as_a_relay_only_if_it_serves_hop_and_was_dialed_at_a_public_address() {
    let mut node = client(&[]);
    node.connect(&Remote::dialed(2).seeing(OUTSIDE));
    node.connect(&Remote::accepted(3).serving(HOP));
    node.connect(&Remote::dialed(4).serving(HOP).at(addr("10.0.0.1:1")));
    node.connect(&Remote::dialed(5).serving(HOP).relayed(Scope::Global));
    assert_eq!(node.opened, []);
    node.join(&Remote::dialed(6).serving(HOP), None);
    assert_eq!(node.announced.public, [circuit_addr(6)]);

    node.disconnect(6);
    node.pass(secs(60));
    assert!(!node.commands.contains(&dial(6)) && node.events.is_empty(), "only listed relays are dialed and reported");
}

#[test]
fn a_relay_that_was_reached_by_websocket_is_announced_so() {
    let transport = Transport::WebSocket;
    let websocket = transport.at(public_addr(1)).with_peer(peer_id(1)).unwrap();
    for listed in [Vec::new(), vec![relay_addr(1), websocket.clone()]] {
        let mut node = node(Config { relays: Some(listed), ..Config::default() });
        node.connect(&Remote { transport, ..Remote::dialed(1) }.serving(HOP));
        let request = only(node.take_opened());
        grant_with(&mut node, request, START.as_secs() + 3600, Vec::new());
        assert_eq!(node.nat.relay_addrs()[0].relay_addr().as_ref(), Some(&websocket));
    }
}

#[test]
fn a_node_that_wants_no_relays_or_needs_none_takes_no_peer_as_one() {
    let public = Harness::new(Config { relays: Some(Vec::new()), ..Config::default() }, &[OUTSIDE]);
    for mut node in [node(Config::default()), public] {
        node.connect(&Remote::dialed(1).serving(HOP));
        assert_eq!(node.opened, []);
    }
}

#[test]
fn only_a_found_relay_that_is_gone_or_refuses_gives_way_and_not_to_a_stranger() {
    let refuse_all = |node: &mut Harness| {
        let mut asked = Vec::new();
        while let Some(request) = node.opened.pop() {
            asked.push(node.streams[&request].peer);
            refuse(node, request);
        }
        asked
    };
    let mut node = client(&[50]);
    node.connect(&Remote::dialed(50));
    refuse_all(&mut node);
    node.join(&Remote::dialed(1).serving(HOP), None);
    for peer in 2..=9 {
        node.connect(&Remote::dialed(peer).serving(HOP));
    }
    assert_eq!(refuse_all(&mut node), Vec::from_iter(2..=8));

    node.connect(&Remote::accepted(99).serving(HOP));
    node.disconnect(2);
    assert_eq!(refuse_all(&mut node), [9]);
    for peer in 10..30 {
        node.connect(&Remote::dialed(peer).serving(HOP));
        assert_eq!(refuse_all(&mut node), [peer]);
    }
    assert_eq!(node.announced.public, [circuit_addr(1)]);
    assert_eq!(node.nat.relay_errors().count(), 1, "the listed relay stays");
}

#[test]
fn a_connected_relay_is_found_when_the_node_stops_being_public() {
    let mut node = client(&[]);
    node.call(|nat, now| nat.set_listeners(now, &[OUTSIDE]));
    node.connect(&Remote::dialed(1).serving(HOP));
    assert_eq!(node.opened, []);

    node.call(|nat, now| nat.set_listeners(now, &[addr("0.0.0.0:4001")]));
    assert_eq!(node.opened.len(), 1);
}

#[test]
fn at_most_8_peers_are_tried_as_relays() {
    let mut node = client(&[]);
    (1..=9).for_each(|peer| node.connect(&Remote::dialed(peer).serving(HOP)));
    assert_eq!(node.opened.len(), 2);
    let mut asked = Vec::new();
    while let Some(request) = node.opened.pop() {
        asked.push(node.streams[&request].peer);
        refuse(&mut node, request);
    }
    asked.sort_unstable();
    assert_eq!(asked, [1, 2, 3, 4, 5, 6, 7, 8]);
}
