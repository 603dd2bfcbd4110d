//! The circuits that a client asks for and accepts.

use alloc::{boxed::Box, vec, vec::Vec};

use bytes::Bytes;
use septa_core::{
    machine::{DialogueId, Failure, Wish},
    node::{AttemptId, Circuit, CircuitLimit, DialFailure, Path, Scope},
    testing::swarm::peer_id,
};

use super::{LIMIT, TICK, addr, circuit_addr, client, multi, node, only, secs};
use crate::{
    Config, Event, RelayError,
    relay::{
        HOP, STOP,
        wire::{Answer, Hop, Peer, Status, Stop},
    },
    testing::{
        harness::{Harness, State},
        remote::{OUTSIDE, Remote, attempts, relay_addr},
    },
};

/// The peer at the other end of the circuits.
const FAR: usize = 99;

fn dial(node: &mut Harness, relay: usize, is_manual: bool) -> AttemptId {
    let attempt = only(attempts(1));
    node.call(|nat, now| nat.dial(now, attempt, &circuit_addr(relay), peer_id(FAR), Scope::Global, is_manual));
    attempt
}

/// Opens a circuit through a relay that names this limit.
fn dialed(node: &mut Harness, relay: usize, is_manual: bool, limit: Option<CircuitLimit>) -> Circuit {
    if !node.connected.contains(&relay) {
        node.connect(&Remote::dialed(relay));
    }
    dial(node, relay, is_manual);
    let request = only(node.take_opened());
    node.send(request, Hop::Status(Answer { limit, ..Status::OK.into() }).encode());
    let Event::Dialed { circuit, .. } = only(node.take_events()) else { panic!("the dial has failed") };
    circuit
}

fn offer(seen: Option<&str>) -> Bytes {
    Stop::Connect(Peer { id: peer_id(FAR), addrs: seen.map(addr).map(multi).into_iter().collect() }, None).encode()
}

fn status(node: &Harness, stop: DialogueId) -> Status {
    let Ok(Stop::Status(status)) = Stop::decode(node.last_sent(stop)) else { panic!("the message is no answer") };
    status
}

fn accepted(node: &mut Harness, relay: usize, seen: Option<&str>) -> Circuit {
    let stop = node.ask(relay, STOP, offer(seen));
    let Event::Accepted { source, stream, circuit } = only(node.take_events()) else { panic!("no circuit") };
    assert_eq!((source, stream, status(node, stop)), (peer_id(FAR), stop, Status::OK));
    circuit
}

#[test]
fn a_dial_connects_to_the_relay_asks_it_and_hands_the_stream_over() {
    let mut node = node(Config::default());
    let attempt = dial(&mut node, 1, false);
    assert!(node.nat.is_dialing(attempt) && node.pins.contains_key(&peer_id(1)));
    assert_eq!(node.take_commands(), [Wish::Dial { addr: relay_addr(1), scope: Scope::Global }]);
    node.end_dial(relay_addr(1), true);
    node.connect(&Remote::dialed(1));
    let stream = only(node.take_opened());
    assert_eq!(Hop::decode(node.last_sent(stream)), Ok(Hop::Connect(peer_id(FAR))));

    node.send(stream, Hop::Status(Answer { limit: Some(LIMIT), ..Status::OK.into() }).encode());
    let circuit = Circuit { relay: peer_id(1), limit: Some(LIMIT), is_restricted: true, scope: Scope::Global };
    assert_eq!(node.events, [Event::Dialed { attempt, stream, circuit }]);
    assert!(!node.nat.is_dialing(attempt) && node.pins.is_empty());
}

#[test]
fn a_dial_fails_if_its_relay_is_not_reached_or_does_not_arrive_in_3_seconds() {
    let mut node = node(Config::default());
    let attempt = dial(&mut node, 1, false);
    node.end_dial(relay_addr(2), false);
    assert_eq!(node.events, []);
    node.end_dial(relay_addr(1), false);
    let why = RelayError::Unreachable(Box::new(DialFailure::Refused));
    assert_eq!(node.take_events(), [Event::DialFailed { attempt, why }]);

    dial(&mut node, 1, false);
    node.end_dial(relay_addr(1), true);
    node.pass(secs(3) - TICK);
    assert_eq!(node.events, []);
    node.pass(TICK);
    assert_eq!(node.events, [Event::DialFailed { attempt, why: RelayError::Lost }]);
}

#[test]
fn a_dial_fails_once_with_the_reason_that_its_relay_gives() {
    type Fail = fn(&mut Harness, DialogueId);
    let cases: [(Fail, RelayError); 4] = [
        (
            |node, hop| node.send(hop, Hop::Status(Status::NO_RESERVATION.into()).encode()),
            RelayError::Refused(Status::NO_RESERVATION),
        ),
        (|node, hop| node.send(hop, Hop::Reserve.encode()), RelayError::Failed(Failure::Violation)),
        (|node, _| node.pass(secs(13)), RelayError::Failed(Failure::TimedOut)),
        (|node, _| node.disconnect(1), RelayError::Failed(Failure::Disconnected)),
    ];
    let mut node = node(Config::default());
    node.connect(&Remote::dialed(1));
    for (fail, why) in cases {
        let attempt = dial(&mut node, 1, false);
        let hop = only(node.take_opened());
        fail(&mut node, hop);
        assert_eq!(node.take_events(), [Event::DialFailed { attempt, why }]);
    }
}

#[test]
fn a_cancelled_dial_resets_its_stream_and_has_no_event() {
    let mut node = node(Config::default());
    node.connect(&Remote::dialed(1));
    let attempt = dial(&mut node, 1, false);
    let hop = only(node.take_opened());
    node.call(|nat, now| nat.cancel(now, attempt));
    assert_eq!((node.state(hop), node.nat.is_dialing(attempt), node.events), (State::Reset, false, vec![]));
}

#[test]
fn a_missing_limit_is_believed_only_from_relays_that_the_user_has_named() {
    let mut node = client(&[1]);
    node.join(&Remote::dialed(1), None);
    let mut limit = |relay, is_manual| {
        let circuit = dialed(&mut node, relay, is_manual, None);
        (circuit.limit, circuit.is_restricted)
    };
    assert_eq!(limit(1, false), (None, false));
    assert_eq!(limit(2, false), (Some(CircuitLimit::default()), true));
    assert_eq!(limit(2, true), (None, false));
}

#[test]
fn any_relay_without_a_limit_replaces_a_path_that_carried_data() {
    let mut node = node(Config::default());
    let restricted = Path::Relayed(dialed(&mut node, 2, false, None));
    for path in [restricted, Path::Direct] {
        node.connect(&Remote { path, ..Remote::dialed(FAR) });
        assert_eq!(dialed(&mut node, 2, false, None).is_restricted, path == restricted);
        node.disconnect(FAR);
        assert_eq!(dialed(&mut node, 2, false, None).is_restricted, path == restricted);
    }
    assert!(dialed(&mut node, 2, false, Some(LIMIT)).is_restricted);

    for later in 1..=256 {
        node.connect(&Remote::accepted(FAR + later));
        node.disconnect(FAR + later);
        assert_eq!(dialed(&mut node, 2, false, None).is_restricted, later == 256);
    }
}

#[test]
fn the_last_32_relays_of_the_users_dials_are_remembered() {
    let mut node = node(Config::default());
    (1..=32).for_each(|relay| _ = dialed(&mut node, relay, true, None));
    assert!(!dialed(&mut node, 1, false, None).is_restricted);
    dialed(&mut node, 33, true, None);
    assert_eq!([1, 2].map(|relay| dialed(&mut node, relay, false, None).is_restricted), [true, false]);
}

#[test]
fn a_relay_that_the_user_names_again_is_forgotten_last_and_not_for_those_of_strangers() {
    let mut node = node(Config::default());
    for relay in (1..=32).chain([1, 33]) {
        dialed(&mut node, relay, true, None);
    }
    for relay in 40..80 {
        dialed(&mut node, relay, false, None);
    }
    assert!(!dialed(&mut node, 1, false, None).is_restricted);
    assert!(dialed(&mut node, 2, false, None).is_restricted);
}

#[test]
fn the_limit_of_the_reservation_stands_in_for_a_missing_one() {
    let mut node = client(&[1]);
    node.join(&Remote::dialed(1), Some(LIMIT));
    let circuit = accepted(&mut node, 1, None);
    assert_eq!((circuit.limit, circuit.is_restricted), (Some(LIMIT), true));
}

#[test]
fn a_limited_circuit_is_not_restricted_if_the_user_allows_it() {
    let circuit = dialed(&mut node(Config { allow_limited_relays: true, ..Config::default() }), 1, false, Some(LIMIT));
    assert_eq!((circuit.limit, circuit.is_restricted), (Some(LIMIT), false));
}

#[test]
fn offers_are_accepted_only_from_relays_that_were_asked_for_a_reservation() {
    let mut node = client(&[1]);
    node.connect(&Remote::dialed(2));
    let stop = node.ask(2, STOP, offer(None));
    assert_eq!((status(&node, stop), node.state(stop)), (Status::PERMISSION_DENIED, State::Closed));

    // An offer can overtake the answer.
    node.connect(&Remote::dialed(1));
    assert_eq!(accepted(&mut node, 1, None).relay, peer_id(1));
    let request = only(node.take_opened());
    node.send(request, Hop::Status(Status::RESERVATION_REFUSED.into()).encode());
    let stop = node.ask(1, STOP, offer(None));
    assert_eq!(status(&node, stop), Status::PERMISSION_DENIED);
}

#[test]
fn at_most_256_offers_of_a_listed_relay_are_pending() {
    let mut node = client(&[1]);
    node.join(&Remote::dialed(1), None);
    let pend = |node: &mut Harness| {
        let stop = node.open(1, STOP);
        node.set_full(stop, true);
        node.send(stop, offer(None));
        (stop, status(node, stop))
    };
    let pending = Vec::from_iter((0..256).map(|_| pend(&mut node)));
    assert!(pending.iter().all(|(_, status)| *status == Status::OK));
    assert_eq!(pend(&mut node).1, Status::RESOURCE_LIMIT_EXCEEDED);

    node.set_full(pending[0].0, false);
    node.fail(pending[1].0, Failure::Reset);
    assert_eq!([(); 3].map(|()| pend(&mut node).1), [Status::OK, Status::OK, Status::RESOURCE_LIMIT_EXCEEDED]);
}

#[test]
fn a_message_that_is_no_offer_is_answered_with_the_reason() {
    let mut node = client(&[1]);
    node.join(&Remote::dialed(1), None);
    let stop = node.ask(1, STOP, Stop::Status(Status::OK).encode());
    assert_eq!(status(&node, stop), Status::UNEXPECTED_MESSAGE);
    let stop = node.ask(1, STOP, Bytes::from_static(&[0xff]));
    assert_eq!((status(&node, stop), node.events), (Status::MALFORMED_MESSAGE, vec![]));
}

#[test]
fn a_peer_is_near_only_if_a_relay_of_the_user_sees_it_behind_the_same_nat() {
    let mut node = client(&[1]);
    node.join(&Remote::dialed(1).seeing(OUTSIDE), None);
    node.join(&Remote::dialed(2).seeing(OUTSIDE).serving(HOP), None);
    let cases = [
        (1, Some("9.9.9.9:5"), Scope::Network),
        (1, Some("9.9.9.8:5"), Scope::Global),
        // A private network of the relay is not the node's.
        (1, Some("10.0.0.1:5"), Scope::Global),
        (1, None, Scope::Global),
        (2, Some("9.9.9.9:5"), Scope::Global),
    ];
    for (relay, seen, scope) in cases {
        assert_eq!(accepted(&mut node, relay, seen).scope, scope, "{relay} {seen:?}");
    }
}
