//! Machines that disconnect a peer or stop.

use alloc::vec;
use core::time::Duration;

use bytes::Bytes;

use super::world::{SECOND, World, message, probes};
use crate::{
    Instant, ProtocolId,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation, Wish},
    testing::{
        hosts::{addr, peer},
        machines::{Messages, PROBE, Seen},
    },
};

/// At its deadline, sends a goodbye to the first host and disconnects it.
#[derive(Default)]
struct Goodbye {
    deadline: Option<Instant>,
    peer: Option<Peer>,
    ready: Option<Peer>,
    unsent: Option<Bytes>,
    wish: Option<Wish>,
    received: Option<Bytes>,
}

impl Protocol for Goodbye {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROBE] }
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.wish.take()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    fn handle_timeout(&mut self, _: Instant) {
        (self.deadline, self.ready) = (None, self.peer);
        (self.unsent, self.wish) = (Some("bye".into()), Some(Wish::Disconnect(peer(0))));
    }
}

impl Machine for Goodbye {
    fn handle_peer(&mut self, _: Instant, peer: Peer, _: &ProtocolId, _: &Arrival) {
        self.peer = Some(peer);
    }

    fn handle_reopened(&mut self, _: Instant, _: Peer) {}

    fn handle_gone(&mut self, _: Instant, _: Peer) {
        self.peer = None;
    }

    fn handle_message(&mut self, _: Instant, _: Peer, message: Bytes) -> Result<(), Violation> {
        self.received = Some(message);
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.take()
    }

    fn poll_message(&mut self, _: Instant, _: Peer, out: &mut Out) {
        self.unsent.take().into_iter().for_each(|message| out.share(message));
    }
}

#[test]
fn a_message_leaves_before_a_disconnect_from_the_same_timeout() {
    let mut world = World::new(2, [Goodbye::default(), Goodbye::default()]).star();
    world.machine(1).deadline = Some(world.net.now);
    // The host reports its events between the round of the timeout and the next.
    assert!(world.carriers[1].drive(world.net.now, &mut world.net.hosts[1]));
    world.net.wait(Duration::ZERO);
    world.run(SECOND);
    assert_eq!((world.machine(0).received.take(), world.machine(0).peer), (Some("bye".into()), None));
}

#[test]
fn a_connect_directly_after_a_disconnect_dials_again() {
    let mut world = World::new(2, probes::<Messages>(2, Limits::default())).star();
    world.machine(1).wishes.extend([Wish::Disconnect(peer(0)), Wish::Connect(peer(0))]);
    assert_eq!(world.next_events(1), [Seen::Gone(peer(0)), Seen::Peer(peer(0), PROBE)]);
}

#[test]
fn a_stop_sends_more_than_one_batch() {
    let mut world = World::new(2, probes::<Messages>(2, Limits::default())).star();
    (0..10).for_each(|_| world.machine(1).form.broadcast(vec![7; 4000]));
    world.carriers.pop().unwrap().stop(world.net.now, &mut world.net.hosts[1]);
    assert_eq!(world.next_events(0).iter().filter(|seen| **seen == message(vec![7; 4000])).count(), 10);
}

#[test]
fn a_stop_fails_running_dials() {
    let mut world = World::new(2, probes::<Messages>(2, Limits::default()));
    world
        .machine(0)
        .wishes
        .extend([Wish::Learn { peer: peer(1), addr: addr(1), source: None }, Wish::Connect(peer(1))]);
    world.carriers[0].stop(world.net.now, &mut world.net.hosts[0]);
    assert_eq!(world.events(0), [Seen::DialFailed { peer: peer(1), attempts: 0 }]);
}
