//! One machine that dials, times out, reopens and refuses messages when it is full.

use super::world::{SECOND, World};
use crate::{
    machine::Carrier,
    testing::{
        hosts::{addr, peer},
        machines::{Courier, Receipt},
    },
};

fn send(world: &mut World<Courier>, to: usize, body: &'static str) -> u64 {
    let now = world.net.now;
    world.machine(0).send(now, peer(to), addr(to), body.into()).unwrap()
}

#[test]
fn a_courier_dials_times_out_reopens_and_refuses_messages_when_full() {
    let world = &mut World::new(2, [Courier::default(), Courier::default()]);
    let lost = send(world, 7, "no such host");
    assert_eq!(world.next_events(0), [Receipt::Unreachable(lost)]);

    let sent = ["a", "b", "c", "d"].map(|body| send(world, 1, body));
    assert_eq!(world.next_events(0), sent.map(Receipt::Delivered));

    let refused = send(world, 1, "e");
    world.run(Courier::TIMEOUT - SECOND / 2);
    assert_eq!(world.events(0), []);
    assert_eq!(world.next_events(0), [Receipt::TimedOut(refused)]);

    // The restart resets the stream in which this message waits.
    let resent = send(world, 1, "f");
    world.run(SECOND);
    world.carriers[1].stop(world.net.now, &mut world.net.hosts[1]);
    assert_eq!(world.machine(1).take(), ["a", "b", "c", "d"]);
    world.carriers[1] = Carrier::new(Courier::default());
    assert_eq!(world.next_events(0), [Receipt::Delivered(resent)]);
    assert_eq!(world.machine(1).take(), ["f"]);
}
