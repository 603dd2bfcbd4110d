//! Dialogues on hosts. Exchanges run as dialogues, so their tests cover limits and failures.

use alloc::vec;

use super::world::{SECOND, World, message, probes};
use crate::{
    host::Event,
    machine::{Failure, Limits, Opening, Step},
    testing::{
        hosts::peer,
        machines::{Seen, Steps},
    },
};

#[test]
fn two_ends_take_turns_until_one_ends_the_dialogue() {
    for (last, failure) in [(Step::Close, Failure::Closed), (Step::Reset, Failure::Reset)] {
        let mut world = World::new(2, probes::<Steps>(2, Limits::default())).star();
        let send = |body: &'static str| Step::Send(body.into());
        world.machine(0).form.script = vec![send("connect"), Step::Receive, send("sync"), Step::Receive];
        world.machine(1).form.script = vec![Step::Receive, send("ok"), Step::Receive, last];
        world.machine(0).form.openings.push_back(Opening { to: peer(1), timeout: SECOND });
        assert_eq!(world.next_events(0), [message("ok"), Seen::Ended(Err(failure))]);
        assert_eq!(world.events(1), [message("connect"), message("sync"), Seen::Ended(Ok(()))]);
    }
}

#[test]
fn a_handed_over_stream_continues_after_the_last_message_and_has_no_deadline() {
    let mut world = World::new(2, probes::<Steps>(1, Limits::default())).star();
    world.machine(0).form.script = vec![Step::Receive, Step::Receive, Step::HandOver];
    // An empty message, and the first half of one with a length of two bytes.
    let sender = world.inject(1, &[&[0, 0xc8, 0x01][..], &[7; 100]].concat());
    world.run(SECOND);
    world.net.hosts[1].stream(sender).unwrap().write(&[&[7; 100][..], b"raw"].concat()).unwrap();
    assert_eq!(world.next_events(0), [message(""), message(vec![7; 200]), Seen::Ended(Ok(()))]);

    world.run(60 * SECOND);
    let handover = world.carriers[0].poll_handover().unwrap();
    assert_eq!(handover.peer, peer(1));
    assert_eq!(world.net.hosts[0].stream(handover.stream).unwrap().read_chunk(100), Ok(Some("raw".into())));
    assert!(world.carriers[0].handle(Event::Readable { stream: handover.stream, tag: 0 }).is_some());
}

#[test]
fn streams_that_the_application_has_not_taken_count_as_events() {
    let mut world = World::new(2, probes::<Steps>(1, Limits { max_events: 2, ..Limits::default() })).star();
    world.machine(0).form.script = vec![Step::HandOver];
    for _ in 0..3 {
        world.inject(1, b"raw");
        world.next_events(0);
    }
    assert_eq!(core::iter::from_fn(|| world.carriers[0].poll_handover()).count(), 2);
    world.run(SECOND);
    assert!(world.carriers[0].poll_handover().is_some());
}
