//! Peers that read slowly or not at all.

use super::*;

/// Peer 1 does not read, and there is no backlog.
fn stalled() -> Script {
    let mut s = joined(Config { max_backlog_bytes: 0, ..unsigned() }, 3);
    s.stall(1, true);
    s
}

#[test]
fn a_queue_holds_512_messages_or_256_kib_and_drops_the_oldest() {
    for (count, len, first) in [(512, 50, 0), (513, 50, 1), (8, 32_768, 0), (8, 32_769, 1), (5120, 50, 4608)] {
        let mut s = stalled();
        (0..count).for_each(|n| s.relay(0, &sized(n, len)));
        assert!(s.node.has_room(Peer::new(0)), "a slow peer must not hold up the others");
        s.stall(1, false);
        assert_eq!((s.copies(1), s.copies(2)), (Vec::from_iter(first..count), Vec::from_iter(0..count)));
        assert_eq!(s.losses().contains(&Loss::QueueFull), first > 0);
    }
}

#[test]
fn control_leaves_first_then_own_messages_which_are_never_displaced() {
    let mut s = stalled();
    s.relay(0, &sized(0, 50));
    s.publish(1000, 8).unwrap();
    (1..600).for_each(|n| s.relay(0, &sized(n, 50)));
    s.publish(1001, 8).unwrap();
    s.send(1, rpc().ihave(NEWS, ["id"]));
    s.read_one(1);
    assert_eq!(s.take(1), [Sent::IWant(b"id".into())]);
    s.stall(1, false);
    assert_eq!(s.copies(1), Vec::from_iter((1000..1002).chain(90..600)));
}

#[test]
fn a_dropped_message_is_offered_later() {
    let mut s = stalled();
    (0..513).for_each(|n| s.relay(0, &sized(n, 50)));
    s.stall(1, false);
    s.wait(SECOND);
    assert_eq!(s.offers(1), [content_id(&sized(0, 50))]);
}

#[test]
fn a_full_queue_holds_up_the_publisher_for_2_seconds_unless_it_is_the_only_one() {
    let mut s = stalled();
    (0..512).for_each(|n| assert_eq!((s.node.can_publish(TOPIC, 8), s.publish(n, 8)), (true, Ok(3))));
    assert!(!s.node.can_publish(TOPIC, 8));
    s.wait(2 * SECOND);
    assert_eq!((s.node.can_publish(TOPIC, 8), s.publish(512, 8)), (true, Ok(2)));
    [0, 2].into_iter().for_each(|peer| s.disconnect(peer));
    assert_eq!((s.node.can_publish(TOPIC, 8), s.publish(513, 8)), (false, Err(PublishError::QueuesFull)));
    assert!(!s.node.is_flushed());
    s.stall(1, false);
    assert_eq!((s.publish(513, 8), s.node.is_flushed()), (Ok(1), true));
}

#[test]
fn answers_are_bounded_by_the_queue_and_do_not_hold_up_the_publisher() {
    let mut s = joined(unsigned(), 3);
    (0..600).for_each(|n| s.relay(0, &sized(n, 50)));
    s.stall(1, true);
    s.send(1, rpc().iwant((0..600).map(|n| content_id(&sized(n, 50)))));
    assert_eq!(s.node.memory().queued_messages, 512);
    assert!(s.node.can_publish(TOPIC, 8));
}

#[test]
fn only_what_can_leave_within_2_seconds_is_offered() {
    // The peer takes one message of 10,000 bytes a heartbeat, and `backlog` are waiting at the second.
    for (backlog, offered) in [(0, 26), (1, 1), (2, 0)] {
        let mut s = joined(meshless(unsigned()), 2);
        s.stall(1, true);
        (0..=backlog).for_each(|n| _ = s.publish(1000 + n, 9988));
        s.wait(SECOND);
        s.read_one(1);
        (0..40).for_each(|n| s.relay(0, &sized(n, 10_000)));
        s.wait(SECOND);
        s.stall(1, false);
        assert_eq!(s.offers(1).len(), offered);
    }
}
