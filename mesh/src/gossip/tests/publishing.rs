//! The node's own messages.

use super::*;

#[test]
fn messages_are_signed_and_numbered_from_the_wall_clock() {
    let mut s = joined(Config::default(), 8);
    for seqno in [UNIX_NANOS, UNIX_NANOS + 1] {
        assert_eq!(s.publish(seqno, 8), Ok(8));
        assert_eq!(s.got(Sent::Message(signed_by(OWN, seqno, 8))), Vec::from_iter(0..8));
    }
    assert_eq!(s.events, []);
}

#[test]
fn an_unsigned_message_names_no_author_and_cannot_be_repeated() {
    let mut s = joined(unsigned(), 1);
    assert_eq!([s.publish(1, 8), s.publish(1, 8)], [Ok(1), Err(PublishError::Duplicate)]);
    assert_eq!(s.take(0), [Sent::Message(wire::unsigned(NEWS, &payload(1, 8)))]);
}

#[test]
fn a_message_has_at_most_56000_bytes_unless_all_agree() {
    let raised = Config { max_message_len: 2 << 20, ..Config::default() };
    for (config, limit) in [(Config::default(), 56_000), (raised, 2 << 20)] {
        let mut s = joined(config, 1);
        assert_eq!(s.publish(1, limit), Ok(1));
        let error = s.publish(2, limit + 1).unwrap_err();
        assert!(format!("{error}").contains(&format!("the limit is {limit}")));
        assert_eq!(s.copies(0), [1]);
        assert!(s.node.limits().max_message_len > limit + 500);
    }
}

#[test]
fn a_topic_that_is_not_joined_has_a_fanout_without_state() {
    for (flood_publish, told) in [(true, 10), (false, 6)] {
        let mut s = Script::new(Config { flood_publish, ..Config::default() }, 1);
        (0..10).for_each(|peer| s.join(peer));
        s.connect(10);
        let before = s.node.memory();
        assert_eq!(s.publish(1, 8), Ok(told));
        assert_eq!((0..10).flat_map(|peer| s.copies(peer)).count(), told);
        s.wait(121 * SECOND);
        assert_eq!((s.grafted(), s.node.memory()), (vec![], before));
    }
}

#[test]
fn a_message_to_nobody_reaches_each_peer_that_subscribes_within_10_seconds_once() {
    let mut s = joined(Config::default(), 0);
    assert_eq!([s.publish(1, 8), s.publish(2, 8)], [Ok(0); 2]);
    s.join(0);
    s.send(0, rpc().subscription(NEWS, false).subscription(NEWS, true));
    s.connect(3);
    s.send(3, rpc().subscription(b"other", true));
    s.wait(10 * SECOND);
    s.join(1);
    s.wait(TICK);
    s.join(2);
    assert_eq!([0, 1, 2, 3].map(|peer| s.copies(peer)), [vec![1, 2], vec![1, 2], vec![], vec![]]);
}

#[test]
fn messages_to_nobody_have_the_limits_of_a_queue() {
    for (count, len, first) in [(512, 8, 0), (513, 8, 1), (4, 56_000, 0), (5, 56_000, 1)] {
        let mut s = joined(unsigned(), 0);
        (0..count).for_each(|n| assert_eq!(s.publish(n, len), Ok(0)));
        s.wait(TICK);
        s.join(0);
        assert_eq!(s.copies(0), Vec::from_iter(first..count));
    }
}

#[test]
fn a_displaced_message_counts_as_unsent_until_a_peer_has_asked_for_it() {
    // The smaller cache no longer has the displaced messages.
    for (max_cache_bytes, unsent) in [(1 << 20, 90), (1 << 16, 100)] {
        let mut s = joined(Config { max_cache_bytes, ..unsigned() }, 0);
        for number in 0..612 {
            assert_eq!(s.publish(number, 8), Ok(0));
        }
        assert_eq!(s.node.backlog(None), 612);

        s.join(0);
        assert_eq!(s.node.backlog(None), 100);
        s.send(0, rpc().iwant((0..10).map(|number| content_id(&wire::unsigned(NEWS, &payload(number, 8))))));
        assert_eq!(s.node.backlog(None), unsent);

        s.wait(12 * SECOND);
        assert_eq!(s.node.backlog(None), 0);
    }
}

#[test]
fn without_flooding_a_message_goes_to_the_mesh_or_else_to_the_fanout() {
    let mut s = joined(Config { flood_publish: false, ..Config::default() }, 2);
    for (peer, told) in [(0, 1), (1, 2)] {
        s.send(peer, rpc().prune(NEWS, 60));
        assert_eq!(s.publish(peer.into(), 8), Ok(told));
    }
    assert_eq!([s.copies(0), s.copies(1)], [vec![1], vec![0, 1]]);
}
