//! The reports of a machine's lost messages.

use alloc::vec::Vec;

use bytes::Bytes;

use super::world::{SECOND, World, probes};
use crate::{
    Instant, PeerId, ProtocolId,
    machine::{Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Transport, Violation},
    node::{Event, UndeliveredCause},
    testing::{
        hosts::peer,
        machines::{Messages, PROBE},
    },
};

fn unread<M: Protocol>(world: &World<M>) -> Vec<PeerId> {
    let sender = |event: &Event| if let Event::Unread { peer, .. } = event { Some(*peer) } else { None };
    world.node_events.iter().filter_map(sender).collect()
}

#[test]
fn unread_messages_of_a_departed_peer_are_reported() {
    for (sent, expected) in [(4, &[][..]), (5, &[peer(1)])] {
        let mut world = World::new(2, probes::<Messages>(2, Limits { max_events: 4, ..Limits::default() })).star();
        for _ in 0..sent {
            world.machine(1).form.broadcast("reading");
        }
        world.run(SECOND);
        world.net.hosts[1].node_mut().disconnect(world.net.now, peer(0));
        world.run(15 * SECOND);
        assert_eq!(unread(&world), expected);
    }
}

#[test]
fn a_peer_that_comes_and_goes_while_the_application_is_busy_is_reported() {
    let mut world = World::new(3, probes::<Messages>(3, Limits { max_events: 1, ..Limits::default() }));
    for host in [1, 2] {
        world.net.keep(host, 0);
        world.run(5 * SECOND);
    }
    world.machine(2).form.broadcast("reading");
    world.run(SECOND);
    world.net.hosts[2].node_mut().disconnect(world.net.now, peer(0));
    world.run(15 * SECOND);
    assert_eq!(unread(&world), [peer(2)]);
}

#[test]
fn a_peer_that_keeps_replacing_its_unread_stream_is_reported_once() {
    let mut world = World::new(2, probes::<Messages>(1, Limits::default())).star();
    world.machine(0).form.set_full(true);
    for _ in 0..4 {
        world.inject(1, b"\x01x");
        world.run(SECOND);
    }
    assert_eq!(unread(&world), [peer(1)]);
}

#[test]
fn the_release_of_an_unfinished_stream_is_reported_unless_a_machine_owns_it() {
    for is_of_machine in [false, true] {
        let mut world = World::new(2, probes::<Messages>(1, Limits::default())).star();
        let stream = world.inject(1, b"unsent");
        let host = &mut world.net.hosts[1];
        if is_of_machine {
            Transport::release(host, stream, None);
        } else {
            host.stream(stream).unwrap().release();
        }
        world.run(SECOND);
        let is_report =
            |event: &Event| matches!(event, Event::Undelivered(it) if it.cause == UndeliveredCause::Unfinished);
        assert_eq!(world.node_events.iter().any(is_report), !is_of_machine);
    }
}

struct Echo {
    is_best_effort: bool,
    request: Option<Question>,
}

impl Protocol for Echo {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROBE] }
    }

    fn is_best_effort(&self) -> bool {
        self.is_best_effort
    }
}

impl Exchange for Echo {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        self.request.take()
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, body: Bytes) -> Result<Reply, Violation> {
        Ok(Reply::Now(body))
    }
}

#[test]
fn a_break_is_no_loss_for_a_best_effort_machine_of_any_name() {
    for is_best_effort in [false, true] {
        let mut world = World::new(2, [0, 1].map(|_| Echo { is_best_effort, request: None })).star();
        // Lets the watchdog's first check pass, whose ping would confirm the response.
        world.run(SECOND / 2);
        // The first response is not confirmed, and the second request gets none.
        for id in 0..2 {
            world.machine(0).request = Some(Question { id, to: peer(1), body: "key".into(), timeout: 600 * SECOND });
            world.run(SECOND / 10);
            world.net.silence_sockets();
        }
        world.run(120 * SECOND);
        let reports = world.node_events.iter().filter(|event| matches!(event, Event::Undelivered(_)));
        assert_eq!(reports.count(), if is_best_effort { 0 } else { 2 });
    }
}
