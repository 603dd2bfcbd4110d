//! The streams of a machine: limits, fairness and reopening.

use alloc::{vec, vec::Vec};
use core::mem;

use bytes::Bytes;

use super::world::{SECOND, World, message, probes};
use crate::{
    ProtocolId,
    connection::{ReadError, RefuseReason, codes},
    machine::{Limits, Wish},
    testing::{
        hosts::{Trouble, addr, peer},
        machines::{Messages, PROBE, Probe, Seen},
    },
};

fn star(hosts: usize, carriers: usize, limits: Limits) -> World<Probe<Messages>> {
    World::new(hosts, probes(carriers, limits)).star()
}

#[test]
fn a_violation_or_a_long_message_costs_the_stream_and_is_reported() {
    for bytes in [&b"\x03abc\x01!\x01x"[..], b"\x03abc\x04"] {
        let mut world = star(2, 1, Limits { max_message_len: 3, ..Limits::default() });
        let stream = world.inject(1, bytes);
        assert_eq!(world.next_events(0), [message("abc")]);
        let read = world.net.hosts[1].stream(stream).unwrap().read_chunk(1);
        let code = codes::stream::PROTOCOL_VIOLATION;
        let refused = ReadError::Refused(RefuseReason::Reset(code));
        assert!(read == Err(ReadError::Reset(code)) || read == Err(refused), "{read:?}");
        assert!(world.has_reported(1));
    }
}

#[test]
fn a_machine_can_take_a_long_message_in_parts() {
    let mut world = star(2, 2, Limits { max_message_len: 3, ..Limits::default() });
    world.machine(0).form.parts = Some(Vec::new());
    let long = Bytes::from_iter((0..=250).cycle().take(300_000));
    for body in ["abc".into(), long.clone(), "abcd".into(), "x".into()] {
        world.machine(1).form.broadcast(body);
    }
    assert_eq!(world.next_events(0), [message("abc"), message("x")]);
    let (mut parts, mut joined) = (world.machine(0).form.parts.take().unwrap(), Vec::new());
    assert_eq!(parts.pop(), Some((0, 4, "abcd".into())));
    for (offset, len, part) in parts {
        assert!((offset, len) == (joined.len(), long.len()) && part.len() <= 64 * 1024);
        joined.extend(part);
    }
    assert!(joined == long && !world.has_reported(1));
}

#[test]
fn a_full_machine_holds_the_sender_back_and_loses_nothing() {
    let mut world = star(2, 2, Limits::default());
    world.net.trouble = Trouble { full: 5, reset: 0 };
    world.machine(0).form.set_full(true);
    let sent: Vec<Bytes> =
        (0..120).map(|number| vec![100 + number; [0, 100, 65_536][usize::from(number % 3)]].into()).collect();
    sent.iter().for_each(|body| world.machine(1).form.broadcast(body.clone()));
    assert_eq!(world.next_events(0), []);
    assert!(world.machine(1).form.queued() > 60);
    world.machine(0).form.set_full(false);
    world.run(5 * SECOND);
    assert!(world.events(0).into_iter().eq(sent.into_iter().map(message)));
}

#[test]
fn a_flood_delays_another_peer_by_one_turn() {
    let mut world = star(3, 3, Limits::default());
    (0..1000).for_each(|_| world.machine(1).form.broadcast("flood"));
    world.machine(2).form.broadcast("single");
    let seen = world.next_events(0);
    assert_eq!((seen.len(), seen.iter().position(|seen| *seen == message("single"))), (1001, Some(32)));
}

#[test]
fn a_slow_application_stops_input_and_peers_share_the_room_that_it_makes() {
    let mut world = star(3, 3, Limits { max_events: 4, ..Limits::default() });
    for (host, body) in [(1, "one"), (2, "two")] {
        (0..8).for_each(|_| world.machine(host).form.broadcast(body));
    }
    for body in ["one", "two", "one", "two"] {
        assert_eq!(world.next_events(0), vec![message(body); 4]);
        assert_eq!(world.machine(0).seen, []);
    }
}

#[test]
fn no_peer_arrives_while_the_application_is_behind() {
    let mut world = World::new(3, probes::<Messages>(3, Limits { max_events: 1, ..Limits::default() }));
    for host in [1, 2] {
        world.net.keep(host, 0);
        world.run(5 * SECOND);
    }
    assert_eq!(world.machine(0).connected.len(), 1);
    assert_eq!(world.events(0), [Seen::Peer(peer(1), PROBE)]);
    assert_eq!(world.next_events(0), [Seen::Peer(peer(2), PROBE)]);
}

fn reset(world: &mut World<Probe<Messages>>) -> Vec<Seen> {
    for stream in mem::take(&mut world.accepted) {
        world.net.hosts[1].stream(stream).unwrap().reset(codes::stream::NO_ERROR);
    }
    world.next_events(0)
}

#[test]
fn a_stream_is_reopened_three_times_and_then_after_a_pause() {
    let world = &mut star(2, 1, Limits::default());
    for _ in 0..2 {
        (0..3).for_each(|_| assert_eq!(reset(world), [Seen::Reopened(peer(1))]));
        assert_eq!(reset(world), [Seen::Gone(peer(1))]);
        // A stream of the peer does not shorten the pause.
        world.inject(1, b"\x01x");
        world.run(57 * SECOND);
        assert_eq!(world.accepted, []);
        world.run(70 * SECOND);
        assert_eq!(world.events(0), [Seen::Peer(peer(1), PROBE), message("x")]);
    }
}

#[test]
fn a_peer_that_does_not_replace_its_lost_stream_gets_a_new_one_once() {
    for (bytes, is_replaced) in [(b"\x01!", false), (b"\x01x", false), (b"\x01!", true)] {
        let world = &mut star(2, 1, Limits::default());
        let (ours, theirs) = (world.accepted.pop().unwrap(), world.inject(1, bytes));
        world.run(SECOND / 4);
        world.net.hosts[1].stream(theirs).unwrap().reset(codes::stream::NO_ERROR);
        world.run(SECOND / 4);
        world.events(0);
        if is_replaced {
            world.inject(1, b"");
        }
        world.run(10 * SECOND);
        let read = world.net.hosts[1].stream(ours).unwrap().read_chunk(1);
        let expected =
            if is_replaced { (vec![], Err(ReadError::Blocked)) } else { (vec![Seen::Reopened(peer(1))], Ok(None)) };
        assert_eq!((world.events(0), read), expected);
    }
}

#[test]
fn a_connection_whose_streams_are_used_up_is_replaced_at_most_once_a_minute() {
    let world = &mut World::new(2, probes(1, Limits { max_reopens_per_connection: Some(3), ..Limits::default() }));
    world
        .machine(0)
        .wishes
        .extend([Wish::Learn { peer: peer(1), addr: addr(1), source: None }, Wish::Connect(peer(1))]);
    assert_eq!(world.next_events(0), [Seen::Peer(peer(1), PROBE)]);
    let first = world.net.hosts[0].connection_to(&peer(1));
    for _ in 0..3 {
        assert_eq!(reset(world), [Seen::Reopened(peer(1))]);
        world.run(70 * SECOND);
    }
    assert_eq!(reset(world), [Seen::Gone(peer(1)), Seen::Peer(peer(1), PROBE)]);
    assert_ne!(world.net.hosts[0].connection_to(&peer(1)), first);
    (0..3).for_each(|_| assert_eq!(reset(world), [Seen::Reopened(peer(1))]));
    assert_eq!(reset(world), [Seen::Gone(peer(1))]);
    world.run(60 * SECOND);
    assert_eq!(world.events(0), [Seen::Peer(peer(1), PROBE)]);
}

#[test]
fn the_best_common_version_wins_and_a_peer_without_one_only_connects() {
    let [new, other] = ["/test/probe/2", "/test/other/1"].map(ProtocolId::from_static);
    let versions = [vec![new.clone(), PROBE], vec![new.clone(), PROBE], vec![PROBE], vec![other]];
    let mut world = World::new(4, versions.map(|all| Probe::<Messages> { protocols: Some(all), ..Probe::default() }));
    (1..4).for_each(|host| world.net.keep(host, 0));
    assert_eq!(world.next_events(0), [Seen::Peer(peer(1), new), Seen::Peer(peer(2), PROBE)]);
    assert_eq!((world.machine(0).connected.len(), world.carriers[0].poll_timeout()), (3, None));
}
