//! An exchange that is closed to peers without a group's key.

use alloc::{vec, vec::Vec};
use core::iter;

use bytes::Bytes;

use super::world::{SECOND, World, message};
use crate::{
    Instant, Role,
    group::{
        Event::{self, Admitted, Inner, Refused},
        ExchangeGate, Group, Key, PROOF_LEN, Refusal,
    },
    machine::{Arrival, Carrier, Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    testing::{
        hosts::{addr, peer},
        machines::{PROBE, Probe, Questions, Seen},
    },
};

type Closed = ExchangeGate<Probe<Questions>>;

const NOW: Instant = Instant::EPOCH;
/// Length of the greeting that begins each request. It ends with the proof.
const GREETING_LEN: usize = 32 + PROOF_LEN;
/// The byte after the greeting, if a request for the inner machine follows.
const HAS_INNER: u8 = 1;

fn gate(key: impl Into<Option<u8>>) -> Closed {
    // Shorter than a proof.
    let limits = Limits { max_message_len: 7, max_answer_len: 6, max_outbound: 2, ..Limits::default() };
    let group = key.into().map(|key| Group::new("farm", Key::from_bytes([key; 32])));
    ExchangeGate::new(Probe { limits, ..Probe::default() }, group).unwrap()
}

fn ask(gate: &mut Closed, to: usize, body: &'static str) {
    gate.inner_mut().form.unasked.push_back(Question { id: 9, to: peer(to), body: body.into(), timeout: SECOND });
}

fn outcome(response: Result<&'static str, Failure>) -> Event<Seen> {
    Inner(Seen::Answer(9, response.map(Bytes::from)))
}

fn wrong_key(host: usize) -> Event<Seen> {
    Refused { peer: peer(host), reason: Refusal::WrongKey }
}

/// Moves a gate without a carrier to a new connection with peer 0.
fn connect(mut gate: Closed, role: Role, binding: u8) -> Closed {
    if !gate.inner().connected.is_empty() {
        gate.handle_disconnected(NOW, &peer(0));
    }
    gate.handle_connected(NOW, &Arrival::new(peer(0), role, addr(0), [binding; 32], None));
    gate
}

/// Carries requests and responses until the requester pauses, and returns the requests.
fn converse(now: Instant, requester: &mut Closed, answerer: &mut Closed) -> Vec<Bytes> {
    requester.handle_timeout(now);
    let carry = || {
        let Question { id, body, .. } = requester.poll_question(now)?;
        let Ok(Reply::Now(response)) = answerer.handle_question(now, &peer(0), Inquiry(id), body.clone()) else {
            return None;
        };
        requester.handle_answer(now, id, Ok(response)).ok().map(|()| body)
    };
    iter::from_fn(carry).take(100).collect()
}

fn events(gate: &mut Closed) -> Vec<Event<Seen>> {
    iter::from_fn(|| gate.poll_event()).collect()
}

#[test]
fn requests_dial_members_and_keep_the_inner_limits() {
    let world = &mut World::new(2, [gate(1), gate(1)]);
    world.machine(0).inner_mut().wishes.push_back(Wish::Learn { peer: peer(1), addr: addr(1), source: None });
    world.machine(1).inner_mut().form.replies = true;

    for _ in 0..3 {
        ask(world.machine(0), 1, "?later");
    }
    assert_eq!(world.next_events(0), vec![outcome(Ok("?later")); 3]);

    for (to, body, failure) in
        [(7, "x", Failure::Unreachable), (1, "1234567", Failure::Violation), (1, "12345678", Failure::Reset)]
    {
        ask(world.machine(0), to, body);
        assert_eq!(world.next_events(0), [outcome(Err(failure))]);
    }
}

#[test]
fn a_machine_that_restarts_is_judged_again() {
    let world = &mut World::new(2, [gate(1), gate(1)]).star();
    for (key, ours, theirs) in [
        (1, vec![outcome(Ok("x"))], Inner(message("x"))),
        (1, vec![outcome(Ok("x"))], Inner(message("x"))),
        (2, vec![wrong_key(1), outcome(Err(Failure::Unsupported))], wrong_key(0)),
        (1, vec![Admitted { peer: peer(1) }, outcome(Ok("x"))], Inner(message("x"))),
    ] {
        world.carriers[1].stop(world.net.now, &mut world.net.hosts[1]);
        world.carriers[1] = Carrier::new(gate(key));

        ask(world.machine(0), 1, "x");
        assert_eq!(world.next_events(0), ours);
        assert_eq!(world.events(1), [theirs]);
    }
}

#[test]
fn a_wrong_or_reflected_proof_earns_neither_a_request_nor_a_response() {
    for (key, role) in [(2, Role::Listener), (1, Role::Dialer)] {
        let member = &mut connect(gate(1), Role::Dialer, 1);
        let stranger = &mut connect(gate(key), role, 1);
        ask(member, 0, "secret");
        let requests = converse(NOW, member, stranger);
        assert!(requests.iter().all(|sent| !sent.ends_with(b"secret")));
        assert_eq!(events(member), [wrong_key(0), outcome(Err(Failure::Unsupported))]);

        // The stranger appends a request to its greeting, without waiting to be admitted.
        ask(stranger, 0, "x");
        let first_request = stranger.poll_question(NOW).unwrap().body;
        let greeting = &first_request[..GREETING_LEN];
        let forced = [greeting, &[HAS_INNER], b"x"].concat();
        member.handle_question(NOW, &peer(0), Inquiry(0), forced.into()).unwrap();

        assert_eq!(events(member), [], "the inner machine must not see the request");
        assert_eq!(member.refused().count(), 1);
    }
}

#[test]
fn a_proof_counts_only_on_its_connection_and_requests_wait_for_the_ends_to_agree() {
    let mut requester = connect(gate(1), Role::Dialer, 1);
    let mut answerer = connect(gate(1), Role::Listener, 1);
    ask(&mut requester, 0, "x");
    let requests = converse(NOW, &mut requester, &mut answerer);
    assert_eq!(requests.len(), 2);
    assert_eq!(events(&mut requester).len(), 1);
    assert_eq!(events(&mut answerer).len(), 1);

    answerer = connect(answerer, Role::Listener, 2);
    for _ in 0..3 {
        ask(&mut requester, 0, "x");
    }
    let requests = converse(NOW, &mut requester, &mut answerer);
    assert_eq!(requests.len(), 2);

    for _ in 0..9 {
        converse(requester.poll_timeout().unwrap(), &mut requester, &mut answerer);
    }
    assert_eq!(events(&mut requester), vec![outcome(Err(Failure::TimedOut)); 2]);
    assert_eq!(events(&mut answerer), []);

    requester = connect(requester, Role::Dialer, 2);
    let requests = converse(requester.poll_timeout().unwrap(), &mut requester, &mut answerer);
    assert_eq!(requests.len(), 2);
    assert_eq!(events(&mut requester), [outcome(Ok("x"))]);
}

#[test]
fn messages_without_a_greeting_never_reach_the_inner_machine() {
    let gate = &mut connect(gate(1), Role::Dialer, 1);
    for request in [&[][..], &[1; GREETING_LEN], &[2; GREETING_LEN + 1], &[0; GREETING_LEN + 2]] {
        assert_eq!(gate.handle_question(NOW, &peer(0), Inquiry(0), request.into()), Err(Violation));
    }

    ask(gate, 0, "x");
    let id = gate.poll_question(NOW).unwrap().id;
    assert_eq!(gate.handle_answer(NOW, id, Ok("x".into())), Err(Violation));
    assert_eq!(events(gate), [outcome(Err(Failure::Violation))]);
}

#[test]
fn without_a_group_requests_pass_unchanged() {
    let open = &mut gate(None);
    ask(open, 0, "x");
    assert_eq!(converse(NOW, open, &mut gate(None)), ["x"]);
    assert_eq!((events(open), open.protocols()), (vec![outcome(Ok("x"))], &[PROBE][..]));
}
