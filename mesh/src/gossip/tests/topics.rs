//! Subscriptions of the node and of its peers.

use super::*;

#[test]
fn the_first_rpc_announces_the_joined_topics() {
    let mut s = joined(Config::default(), 0);
    s.connect(0);
    assert_eq!(s.take(0)[0], Sent::Subscription(TOPIC.into(), true));
}

#[test]
fn the_101st_topic_fails_and_names_the_limit() {
    let mut s = joined(Config::default(), 1);
    (1..100).for_each(|n| assert_eq!(s.node.subscribe(s.now, &format!("{n}")), Ok(true)));
    assert_eq!(s.node.subscribe(s.now, TOPIC), Ok(false));
    let error = s.run(|node, now| node.subscribe(now, "more")).unwrap_err();
    assert_eq!(error, SubscribeError::TooManyTopics { limit: 100 });
    assert!(format!("{error}").contains("100 topics"));
    assert_eq!(s.take(0).len(), 99);
    s.unsubscribe();
    assert_eq!(s.node.subscribe(s.now, "more"), Ok(true));
}

#[test]
fn a_topic_has_1_to_256_bytes() {
    let mut s = joined(Config::default(), 0);
    for (len, is_valid) in [(0, false), (1, true), (256, true), (257, false)] {
        assert_eq!(s.node.subscribe(s.now, &"t".repeat(len)).is_ok(), is_valid);
        assert_eq!(s.node.publish(s.now, &"t".repeat(len), b"").is_ok(), is_valid);
    }
}

/// CVE-2026-46679.
#[test]
fn a_flood_of_subscriptions_leaves_1024_and_hides_no_joined_topic() {
    let mut s = joined(Config::default(), 0);
    s.connect(0);
    (1..=3000).for_each(|n| s.send(0, rpc().subscription(format!("{n}").as_bytes(), true)));
    s.send(0, rpc().subscription(NEWS, true));
    assert_eq!(["1024", "1025", TOPIC].map(|topic| s.node.peers(topic).count()), [1, 0, 1]);
    assert_eq!((s.node.memory().remote_topics, s.penalty(0)), (1024, 0));
}

/// GHSA-g3g5-x568-qvqx and GHSA-vrx6-jcp8-vm7m.
#[test]
fn a_topic_that_is_not_joined_creates_no_state() {
    let mut s = joined(unsigned(), 1);
    s.send(0, rpc().graft(b"a").prune(b"b", 60).ihave(b"c", ["id"]).message(&wire::unsigned(b"d", b"")));
    assert_eq!((s.node.memory(), s.events.len()), (Memory::default(), 0));
    assert!(s.take(0).iter().all(|sent| matches!(sent, Sent::Subscription(_, false))));
}

#[test]
fn a_peer_that_is_gone_leaves_nothing_to_the_next_with_its_number() {
    let mut s = joined(unsigned(), 2);
    s.stall(0, true);
    s.send(0, rpc().subscription(b"other", true).idontwant(["a"]).ihave(NEWS, ["b"]));
    s.relay(1, &sized(1, 100));
    s.disconnect(0);
    assert_eq!(Memory { seen: 0, cache_bytes: 0, ..s.node.memory() }, Memory::default());
    s.wait(TICK);
    s.connect_as(0, peer_id(9), Role::Listener, &MESHSUB_1_2);
    assert_eq!((s.mesh(), s.node.peers(TOPIC).count()), (vec![1], 1));
    s.send(0, rpc().subscription(NEWS, true));
    s.wait(SECOND);
    assert_eq!(s.offers(0), [content_id(&sized(1, 100))]);
}

#[test]
fn a_reopened_stream_repeats_topics_and_grafts() {
    let mut s = joined(unsigned(), 1);
    s.reopen(0);
    assert_eq!(s.take(0), [Sent::Subscription(TOPIC.into(), true), Sent::Graft(TOPIC.into())]);
    assert_eq!(s.node.limits().max_reopens_per_connection, Some(3));
}

#[test]
fn leaving_is_announced_even_while_a_repeated_subscription_waits() {
    for (others, is_reopened) in [(0, true), (300, true), (300, false)] {
        let mut s = joined(unsigned(), 1);
        s.stall(0, true);
        s.visit_topics(others);
        if is_reopened {
            s.reopen(0);
        } else {
            s.unsubscribe();
            s.subscribe();
        }
        s.unsubscribe();
        s.stall(0, false);
        assert_eq!(s.got(Sent::Subscription(TOPIC.into(), false)), [0]);
        assert_eq!(s.pruned(10), [0]);
    }
}

#[test]
fn topics_that_come_and_go_do_not_pile_up_for_a_stalled_peer() {
    let mut s = joined(unsigned(), 1);
    s.stall(0, true);
    for topic in (0..1000).map(|n| format!("{n}")) {
        s.send(0, rpc().subscription(topic.as_bytes(), true));
        s.node.subscribe(s.now, &topic).unwrap();
        s.node.unsubscribe(s.now, &topic);
    }
    s.stall(0, false);
    assert_eq!(s.take(0).iter().filter(|sent| matches!(sent, Sent::Subscription(..))).count(), 256);
}

#[test]
fn the_node_says_why_nothing_arrives() {
    let mut s = Script::new(Config::default(), 1);
    assert_eq!(s.node.diagnose(TOPIC), [Reason::NotSubscribed]);
    s.subscribe();
    assert_eq!(s.node.diagnose(TOPIC), [Reason::NoPeers]);
    s.connect(0);
    assert_eq!(s.node.diagnose(TOPIC), [Reason::NoSubscribers { peers: 1 }]);
    s.send(0, rpc().subscription(NEWS, true));
    assert_eq!(s.node.diagnose(TOPIC), []);
    s.send(0, rpc().prune(NEWS, 60));
    assert_eq!(s.node.diagnose(TOPIC), [Reason::EmptyMesh]);
}

#[test]
fn a_reopened_stream_repeats_the_last_100_topics_that_were_left() {
    let mut s = Script::new(unsigned(), 1);
    s.connect(0);
    s.visit_topics(101);
    s.take(0);
    s.reopen(0);
    assert_eq!(s.take(0), Vec::from_iter((1..=100).map(|n| Sent::Subscription(format!("{n:03}"), false))));
}
