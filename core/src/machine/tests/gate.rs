//! A machine that is closed to peers without a group's key.

use alloc::{vec, vec::Vec};
use core::mem;

use super::world::{SECOND, World, message};
use crate::{
    ProtocolId, Role,
    connection::codes,
    group::{
        Event::{self, Admitted, Inner, Refused},
        Gate, Group, Key, PROOF_TIMEOUT, Refusal,
    },
    machine::{Carrier, Limits, Protocol, Wish},
    testing::{
        hosts::peer,
        machines::{Messages, PROBE, Probe, Seen},
    },
};

type Closed = Gate<Probe<Messages>>;

/// The varint before a greeting.
const LENGTH: &[u8] = &[0x80, 1];

fn group(name: &str, key: u8) -> Group {
    Group::new(name, Key::from_bytes([key; 32]))
}

fn gate(group: impl Into<Option<Group>>) -> Closed {
    // Shorter than a proof.
    let limits = Limits { max_message_len: 6, ..Limits::default() };
    Gate::new(Probe { limits, ..Probe::default() }, group.into()).unwrap()
}

fn arrived(host: usize) -> Event<Seen> {
    Inner(Seen::Peer(peer(host), PROBE))
}

fn refused(host: usize, reason: Refusal) -> Event<Seen> {
    Refused { peer: peer(host), reason }
}

fn binding(world: &mut World<Closed>, host: usize, other: usize) -> [u8; 32] {
    world.machine(host).inner().connected[&peer(other)].channel_binding
}

/// The framed greeting of a member on the connection between the first two hosts.
fn greeting(world: &mut World<Closed>, role: Role) -> Vec<u8> {
    let binding = binding(world, 0, 1);
    [LENGTH, &binding, &group("farm", 1).prove(&binding, role)].concat()
}

/// Reads the latest stream that was opened to a host without a machine.
fn overhear(world: &mut World<Closed>, host: usize) -> Vec<u8> {
    let (stream, mut heard) = (*world.accepted.last().unwrap(), Vec::new());
    for _ in 0..3 {
        heard.extend(world.net.hosts[host].stream(stream).unwrap().read_chunk(4096).ok().flatten().unwrap_or_default());
        world.run(SECOND / 2);
    }
    heard
}

#[test]
fn only_members_are_heard_and_told_and_both_ends_learn_why() {
    let both = group("farm", 1).with_second_key(Key::from_bytes([2; 32]));
    let groups = [both, group("farm", 1), group("farm", 2), group("farm", 3), group("shop", 1)];
    let mut world = World::new(6, groups.map(gate).into_iter().chain([gate(None)]));
    let outcomes = [None, None, Some(Refusal::WrongKey), Some(Refusal::OtherGroup)];
    for (host, outcome) in (1..).zip(outcomes) {
        world.net.keep(host, 0);
        let about = |host| [outcome.map_or(arrived(host), |reason| refused(host, reason))];
        assert_eq!(world.next_events(0), about(host));
        assert_eq!(world.events(host), about(0));
    }
    world.net.keep(5, 0);
    world.run(2 * PROOF_TIMEOUT);
    (0..6).for_each(|host| world.machine(host).inner_mut().form.broadcast("secret"));
    for (host, count) in [2, 1, 1, 0, 0, 0].into_iter().enumerate() {
        assert_eq!(world.next_events(host), vec![Inner(message("secret")); count]);
    }
    assert_eq!((world.machine(0).refused().count(), world.machine(0).inner().connected.len()), (2, 5));
}

#[test]
fn a_reflected_proof_is_refused_and_reported_once() {
    let world = &mut World::new(2, [gate(group("farm", 1))]).star();
    let own = overhear(world, 1);
    world.inject(1, &[&own[..], b"\x01x", &own].concat());
    assert_eq!(world.next_events(0), [refused(1, Refusal::WrongKey)]);
    assert!(!world.has_reported(1));
}

#[test]
fn a_stranger_between_two_members_cannot_relay_a_proof() {
    let world = &mut World::new(3, [1, 1].map(|key| gate(group("farm", key))));
    world.net.keep(1, 2);
    world.run(SECOND);
    let stolen = overhear(world, 2);
    world.net.keep(2, 0);
    world.run(SECOND);
    // The role fits, and all parts without a key are taken from the victim's own greeting.
    let (own, public) = (overhear(world, 2), LENGTH.len() + 64);
    world.inject(2, &[&own[..public], &stolen[public..], b"\x01x"].concat());
    assert_eq!(world.next_events(0), [refused(2, Refusal::WrongKey)]);
}

#[test]
fn neither_a_proof_nor_membership_outlasts_the_connection() {
    let world = &mut World::new(2, [gate(group("farm", 1))]).star();
    let recorded = [&greeting(world, Role::Dialer)[..], b"\x01x"].concat();
    world.inject(1, &recorded);
    assert_eq!(world.next_events(0), [arrived(1), Inner(message("x"))]);
    world.machine(0).inner_mut().wishes.push_back(Wish::Disconnect(peer(1)));
    let first = binding(world, 0, 1);
    let has_returned = (0..120).any(|_| {
        world.run(SECOND);
        world.machine(0).inner().connected.get(&peer(1)).is_some_and(|arrival| arrival.channel_binding != first)
    });
    assert!(has_returned);
    world.inject(1, &recorded);
    assert_eq!(world.next_events(0), [Inner(Seen::Gone(peer(1))), refused(1, Refusal::NoProof)]);
}

#[test]
fn a_silent_peer_gets_only_the_proof_and_can_still_join() {
    let world = &mut World::new(2, [gate(group("farm", 1))]).star();
    world.machine(0).inner_mut().form.broadcast("secret");
    assert_eq!(overhear(world, 1), greeting(world, Role::Listener));
    assert_eq!(world.events(0), []);
    world.run(PROOF_TIMEOUT);
    assert_eq!(world.events(0), [refused(1, Refusal::NoProof)]);
    let late = greeting(world, Role::Dialer);
    world.inject(1, &late);
    assert_eq!(world.next_events(0), [Admitted { peer: peer(1) }, arrived(1)]);
}

#[test]
fn each_reopened_stream_begins_with_a_proof_that_the_inner_machine_never_sees() {
    let world = &mut World::new(2, [gate(group("farm", 1))]).star();
    let theirs = greeting(world, Role::Dialer);
    world.inject(1, &theirs);
    assert_eq!(world.next_events(0), [arrived(1)]);
    for stream in mem::take(&mut world.accepted) {
        world.net.hosts[1].stream(stream).unwrap().reset(codes::stream::NO_ERROR);
    }
    assert_eq!(world.next_events(0), [Inner(Seen::Reopened(peer(1)))]);
    world.machine(0).inner_mut().form.broadcast("x");
    assert_eq!(overhear(world, 1), [&greeting(world, Role::Listener)[..], b"\x01x"].concat());
    world.inject(1, &[&theirs[..], b"\x06at max\x07too big"].concat());
    assert_eq!(world.next_events(0), [Inner(message("at max"))]);
    assert!(world.has_reported(1));
}

#[test]
fn a_machine_that_restarts_with_another_key_is_judged_again() {
    let mut world = World::new(2, [1, 1].map(|key| gate(group("farm", key)))).star();
    let out = [refused(1, Refusal::WrongKey), Inner(Seen::Gone(peer(1)))];
    for (key, ours, theirs) in
        [(2, out, refused(0, Refusal::WrongKey)), (1, [Admitted { peer: peer(1) }, arrived(1)], arrived(0))]
    {
        world.carriers[1].stop(world.net.now, &mut world.net.hosts[1]);
        world.carriers[1] = Carrier::new(gate(group("farm", key)));
        let mut events = world.next_events(0);
        events.retain(|event| *event != Inner(Seen::Reopened(peer(1))));
        assert_eq!(events, ours);
        assert_eq!(world.events(1), [theirs]);
    }
}

#[test]
fn without_a_group_nothing_changes_on_the_wire() {
    let world = &mut World::new(2, [gate(None)]).star();
    assert_eq!(world.machine(0).protocols(), [PROBE]);
    world.machine(0).inner_mut().form.broadcast("x");
    assert_eq!(overhear(world, 1), b"\x01x");
    world.inject(1, b"\x01y");
    assert_eq!(world.next_events(0), [Inner(message("y"))]);
}

#[test]
fn a_name_must_leave_room_for_the_prefix() {
    let protocols = Some(vec![ProtocolId::new(&"/".repeat(255)).unwrap()]);
    assert!(Gate::new(Probe::<Messages> { protocols, ..Probe::default() }, Some(group("farm", 1))).is_err());
}

#[test]
fn a_long_message_comes_in_parts_only_from_a_member() {
    let mut world = World::new(3, [gate(group("farm", 1)), gate(group("farm", 1))]).star();
    world.machine(0).inner_mut().form.parts = Some(Vec::new());
    world.inject(2, &[&[0xe8, 0x07][..], &[2; 1000]].concat());
    world.machine(1).inner_mut().form.broadcast(vec![1; 1000]);
    world.run(SECOND);

    let parts = world.machine(0).inner_mut().form.parts.take().unwrap();
    let joined: Vec<u8> = parts.into_iter().flat_map(|(_, _, part)| part).collect();
    assert_eq!(joined, [1; 1000]);
    assert!(world.has_reported(2));
}
