//! Requests and responses on hosts.

use alloc::vec;

use super::world::{SECOND, World, message, probes};
use crate::{
    ProtocolSet,
    connection::ReadError,
    machine::{Failure, Limits, Question, Wish},
    testing::{
        hosts::{LATENCY, addr, peer},
        machines::{Probe, Questions, Seen},
    },
};

fn star(hosts: usize, limits: Limits) -> World<Probe<Questions>> {
    World::new(hosts, probes(hosts, limits)).star()
}

fn ask(world: &mut World<Probe<Questions>>, from: usize, to: usize, body: &'static str) {
    world.machine(from).form.unasked.push_back(Question {
        id: 9,
        to: peer(to),
        body: body.into(),
        timeout: 10 * SECOND,
    });
}

fn response(body: &'static str) -> Seen {
    Seen::Answer(9, Ok(body.into()))
}

fn failed(failure: Failure) -> Seen {
    Seen::Answer(9, Err(failure))
}

#[test]
fn a_request_dials_and_the_next_takes_one_round_trip() {
    let world = &mut World::new(2, probes::<Questions>(2, Limits::default()));
    world.machine(0).wishes.push_back(Wish::Learn { peer: peer(1), addr: addr(1), source: None });
    ask(world, 0, 1, "first");
    assert_eq!(world.next_events(0), [response("first")]);
    ask(world, 0, 1, "second");
    world.run(LATENCY * 5 / 2);
    assert_eq!(world.events(0), [response("second")]);
    assert!(world.carriers.iter().all(|carrier| carrier.poll_timeout().is_none()));
}

#[test]
fn each_failure_has_its_name() {
    let world = &mut star(3, Limits { max_answer_len: 4, ..Limits::default() });
    world.net.hosts[2].serve(world.net.now, &ProtocolSet::default());
    for (to, body, expected) in [
        (7, "x", failed(Failure::Unreachable)),
        (2, "x", failed(Failure::Unsupported)),
        (1, "", failed(Failure::Closed)),
        (1, "!", failed(Failure::Reset)),
        (1, "1234", response("1234")),
        (1, "12345", failed(Failure::Violation)),
    ] {
        ask(world, 0, to, body);
        assert_eq!(world.next_events(0), [expected], "{body}");
    }
    assert!(world.has_reported(1));
}

#[test]
fn both_ends_learn_of_a_timeout_and_of_a_lost_connection() {
    let world = &mut star(2, Limits::default());
    ask(world, 0, 1, "?");
    world.run(SECOND * 19 / 2);
    assert_eq!(world.events(0), []);
    assert_eq!(world.next_events(0), [failed(Failure::TimedOut)]);
    assert_eq!(world.events(1), [message("?"), Seen::Abandoned]);
    ask(world, 0, 1, "?");
    world.run(SECOND);
    world.net.cut(world.net.sockets[0]);
    assert_eq!(world.next_events(0), [failed(Failure::Disconnected)]);
    assert_eq!(world.events(1), [message("?"), Seen::Abandoned]);
}

#[test]
fn requests_beyond_the_limit_wait_in_the_machine() {
    let world = &mut star(2, Limits { max_outbound: 2, ..Limits::default() });
    (0..5).for_each(|_| ask(world, 0, 1, "?"));
    assert_eq!(world.next_events(1).len(), 2);
    world.machine(1).form.replies = true;
    assert_eq!(world.next_events(0), vec![response("?"); 5]);
}

#[test]
fn requests_wait_for_a_connection_that_has_too_many_streams() {
    let world = &mut star(2, Limits { max_outbound: 300, max_inbound_per_peer: 300, ..Limits::default() });
    (0..300).for_each(|_| ask(world, 0, 1, "x"));
    world.run(5 * SECOND);
    assert_eq!(world.events(0), vec![response("x"); 300]);
}

#[test]
fn a_greedy_peer_is_limited_and_gives_way_to_another() {
    let world = &mut star(3, Limits { max_inbound: 4, max_inbound_per_peer: 3, ..Limits::default() });
    (0..4).for_each(|_| ask(world, 1, 0, "?"));
    assert_eq!(world.next_events(1), [failed(Failure::Reset)]);
    (0..3).for_each(|_| ask(world, 2, 0, "?"));
    world.run(SECOND);
    world.machine(0).form.replies = true;
    for host in [1, 2] {
        assert_eq!(world.next_events(host), [failed(Failure::Reset), response("?"), response("?")]);
    }
}

#[test]
fn a_taken_request_that_gives_way_is_not_refused_as_unhandled() {
    let world = &mut star(3, Limits { max_inbound: 2, ..Limits::default() });
    let evicted = world.inject(1, b"\x01?");
    for host in [1, 2] {
        ask(world, host, 0, "?");
        world.run(SECOND);
    }
    assert_eq!(world.net.hosts[1].stream(evicted).unwrap().read_chunk(1), Err(ReadError::Reset(0)));
}

#[test]
fn an_unfinished_request_loses_its_place() {
    let world = &mut star(2, Limits { max_inbound: 1, ..Limits::default() });
    world.inject(1, b"\x05ab");
    for (wait, expected) in [(28, failed(Failure::Reset)), (2, response("x"))] {
        world.run(wait * SECOND);
        ask(world, 1, 0, "x");
        assert_eq!(world.next_events(1), [expected]);
    }
}

#[test]
fn requests_wait_for_a_slow_application() {
    let world = &mut star(2, Limits { max_events: 2, ..Limits::default() });
    (0..5).for_each(|_| ask(world, 1, 0, "x"));
    for count in [2, 2, 1] {
        assert_eq!((world.next_events(0).len(), world.machine(0).seen.len()), (count, 0));
    }
}

#[test]
fn a_bulk_response_above_the_initial_window_takes_one_round_trip() {
    for bulk_answers in [false, true] {
        let world = &mut star(2, Limits { bulk_answers, max_answer_len: 300_000, ..Limits::default() });
        world.machine(1).form.answer = Some(vec![0; 300_000].into());
        ask(world, 0, 1, "x");
        world.run(LATENCY * 5 / 2);
        assert_eq!((world.events(0).len(), world.machine(1).form.sent), (usize::from(bulk_answers), 1));
    }
}

#[test]
fn a_bulk_response_that_is_not_read_counts_as_unsent_until_its_timeout() {
    let limits = Limits { bulk_answers: true, ..Limits::default() };
    let world = &mut World::new(2, probes::<Questions>(1, limits)).star();
    world.machine(0).form.answer = Some(vec![0; 300_000].into());
    world.inject(1, b"\x01x");
    for (wait, sent) in [(29, 0), (2, 1)] {
        world.run(wait * SECOND);
        assert_eq!(world.machine(0).form.sent, sent);
    }
}

#[test]
fn a_forger_is_banned_at_once() {
    let world = &mut star(2, Limits::default());
    world.machine(0).wishes.push_back(Wish::ReportForgery(peer(1)));
    world.run(10 * SECOND);
    assert!(world.machine(0).connected.is_empty());
}
