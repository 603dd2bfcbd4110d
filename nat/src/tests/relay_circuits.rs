//! The circuits that a relay opens.

use alloc::{vec, vec::Vec};

use septa_core::{
    Instant,
    machine::{DialogueId, Failure},
    testing::swarm::peer_id,
};

use super::{LIMIT, TICK, addr, multi, only, secs, server};
use crate::{
    CircuitId, Event, RelayConfig,
    relay::{
        Budget, STOP,
        wire::{Answer, Hop, Peer, Status, Stop},
    },
    testing::{
        harness::{Harness, State},
        remote::Remote,
    },
};

/// A relay at which the peer with the number 1 has a reservation.
fn relay_with(config: RelayConfig) -> Harness {
    let mut relay = server(config);
    assert_eq!(relay.reserve(1), Status::OK);
    relay
}

/// Returns the source's stream and the target's, or the refusal.
fn offer(relay: &mut Harness, source: usize, target: usize) -> Result<[DialogueId; 2], Status> {
    let hop = relay.request(source, &Hop::Connect(peer_id(target)));
    relay.opened.pop().map(|stop| [hop, stop]).ok_or_else(|| relay.answer(hop).status)
}

fn splice(relay: &mut Harness, source: usize, target: usize) -> (CircuitId, Budget, Instant) {
    let [hop, stop] = offer(relay, source, target).unwrap();
    relay.send(stop, Stop::Status(Status::OK).encode());
    let Event::Splice { id, streams, budget, deadline } = only(relay.take_events()) else { panic!("no splice") };
    assert_eq!(streams, [hop, stop]);
    (id, budget, deadline)
}

#[test]
fn the_source_is_answered_after_the_target_has_accepted() {
    let mut relay = relay_with(RelayConfig::default());
    let [hop, stop] = offer(&mut relay, 2, 1).unwrap();
    assert_eq!((relay.streams[&stop].peer, &relay.streams[&stop].protocol), (1, &STOP));
    let source = Peer { id: peer_id(2), addrs: Vec::new() };
    assert_eq!(Stop::decode(relay.last_sent(stop)), Ok(Stop::Connect(source, Some(LIMIT))));
    assert!(relay.streams[&hop].sent.is_empty());

    relay.send(stop, Stop::Status(Status::OK).encode());
    assert_eq!(relay.answer(hop), Answer { limit: Some(LIMIT), ..Status::OK.into() });
    assert_eq!([relay.state(hop), relay.state(stop)], [State::HandedOver; 2]);
}

#[test]
fn a_target_without_a_reservation_is_neither_asked_nor_dialed() {
    let mut relay = relay_with(RelayConfig::default());
    relay.connect(&Remote::accepted(3));
    relay.disconnect(1);
    for target in [1, 3, 4] {
        assert_eq!(offer(&mut relay, 2, target), Err(Status::NO_RESERVATION));
    }
    assert_eq!(relay.take_commands(), []);
}

#[test]
fn a_circuit_carries_128_kib_in_each_direction_and_no_byte_more() {
    let (_, mut budget, _) = splice(&mut relay_with(RelayConfig::default()), 2, 1);
    let mut other = budget;
    assert_eq!([budget.take(131_071), budget.take(1), budget.take(1)], [131_071, 1, 0]);
    assert_eq!([other.take(131_073), other.take(1)], [131_072, 0]);
}

#[test]
fn a_circuit_ends_two_minutes_after_its_start() {
    let mut relay = relay_with(RelayConfig::default());
    relay.pass(secs(7));
    assert_eq!(splice(&mut relay, 2, 1).2, Instant::EPOCH.saturating_add(secs(127)));
}

#[test]
fn a_relay_for_own_peers_names_no_limit_and_has_none() {
    let mut relay = relay_with(RelayConfig::allowing([peer_id(1)]));
    let (_, mut budget, deadline) = splice(&mut relay, 2, 1);
    assert_eq!(([budget.take(usize::MAX), budget.take(usize::MAX)], deadline), ([usize::MAX; 2], Instant::NEVER));

    // Septa's decoder would hide an empty limit, so this compares the bytes.
    let [hop, stop] = offer(&mut relay, 2, 1).unwrap();
    relay.send(stop, Stop::Status(Status::OK).encode());
    assert_eq!(hex::encode(relay.last_sent(hop)), "08022864");
}

#[test]
fn there_are_128_circuits_including_those_that_are_only_offered() {
    let mut relay = server(RelayConfig::default());
    (1..=9).for_each(|target| assert_eq!(relay.reserve(target), Status::OK));
    let (running, ..) = splice(&mut relay, 11, 1);
    for number in 1..128 {
        offer(&mut relay, 11 + number % 8, 1 + number % 8).unwrap();
    }
    assert_eq!(offer(&mut relay, 19, 9), Err(Status::RESOURCE_LIMIT_EXCEEDED));
    relay.call(|nat, now| nat.handle_spliced(now, running));
    assert!(offer(&mut relay, 19, 9).is_ok());
}

#[test]
fn a_peer_is_an_end_of_16_circuits() {
    let mut relay = relay_with(RelayConfig::default());
    relay.reserve(2);
    for number in 0..8 {
        splice(&mut relay, 10 + number, 1);
        splice(&mut relay, 1, 2);
    }
    assert_eq!(offer(&mut relay, 3, 1), Err(Status::RESOURCE_LIMIT_EXCEEDED));
    assert_eq!(offer(&mut relay, 1, 2), Err(Status::RESOURCE_LIMIT_EXCEEDED));
    assert!(offer(&mut relay, 3, 2).is_ok());
}

#[test]
fn a_target_that_does_not_accept_fails_the_circuit_and_frees_its_place() {
    let mut relay = relay_with(RelayConfig { max_circuits: 1, ..RelayConfig::default() });
    let failures: [fn(&mut Harness, DialogueId); 5] = [
        |relay, stop| relay.send(stop, Stop::Status(Status::PERMISSION_DENIED).encode()),
        |relay, stop| relay.send(stop, Stop::Connect(Peer { id: peer_id(1), addrs: Vec::new() }, None).encode()),
        |relay, stop| relay.fail(stop, Failure::Unsupported),
        |relay, stop| {
            relay.pass(secs(10) - TICK);
            assert_eq!(relay.state(stop), State::Receiving);
            relay.pass(TICK);
        },
        |relay, _| relay.disconnect(1),
    ];
    for fail in failures {
        let [hop, stop] = offer(&mut relay, 2, 1).unwrap();
        fail(&mut relay, stop);
        assert_eq!((relay.answer(hop).status, relay.state(hop)), (Status::CONNECTION_FAILED, State::Closed));
    }
    assert_eq!(relay.events, []);
}

#[test]
fn a_source_that_gives_up_frees_the_place_and_the_targets_stream() {
    let mut relay = relay_with(RelayConfig { max_circuits: 1, ..RelayConfig::default() });
    let [hop, stop] = offer(&mut relay, 2, 1).unwrap();
    relay.fail(hop, Failure::Reset);
    assert_eq!(relay.state(stop), State::Reset);

    let [hop, stop] = offer(&mut relay, 2, 1).unwrap();
    relay.set_full(hop, true);
    relay.send(stop, Stop::Status(Status::OK).encode());
    relay.fail(hop, Failure::Reset);
    assert_eq!(relay.take_events(), [Event::Discard(stop)]);
    assert!(offer(&mut relay, 2, 1).is_ok());
}

#[test]
fn the_source_is_pinned_while_its_circuit_runs() {
    let mut relay = relay_with(RelayConfig::default());
    let (id, ..) = splice(&mut relay, 2, 1);
    assert_eq!(Vec::from_iter(relay.pins.keys().copied()), [1, 2].map(peer_id));
    relay.call(|nat, now| nat.handle_spliced(now, id));
    assert_eq!(Vec::from_iter(relay.pins.keys().copied()), [peer_id(1)]);
}

#[test]
fn the_ends_learn_each_others_address_only_if_they_are_near() {
    let cases = [
        ("8.8.8.8:1", "8.8.8.8:2", true),
        ("10.0.0.1:1", "10.0.0.2:2", true),
        ("10.0.0.1:1", "8.8.8.8:2", false),
        ("8.8.8.8:1", "8.8.8.9:2", false),
    ];
    for (target, source, is_near) in cases {
        let mut relay = server(RelayConfig::default());
        relay.connect(&Remote::accepted(1).at(addr(target)));
        relay.connect(&Remote::accepted(2).at(addr(source)));
        relay.reserve(1);
        let [hop, stop] = offer(&mut relay, 2, 1).unwrap();
        let Ok(Stop::Connect(offered, _)) = Stop::decode(relay.last_sent(stop)) else { panic!("no offer") };
        relay.send(stop, Stop::Status(Status::OK).encode());
        let told = [offered.addrs, relay.answer(hop).peer.map_or(Vec::new(), |peer| peer.addrs)];
        assert_eq!(told, [source, target].map(|end| if is_near { vec![multi(addr(end))] } else { Vec::new() }));
    }
}
