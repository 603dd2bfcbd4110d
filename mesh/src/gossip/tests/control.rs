//! Much control in both directions. [`Script`] checks the size and rate of every RPC.

use super::*;

#[test]
fn control_beyond_8_rpcs_a_second_waits_and_messages_do_not() {
    let mut s = joined(Config::default(), 1);
    (1..=20).for_each(|n| s.send(0, rpc().ihave(NEWS, [id(n)])));
    s.publish(1, 8).unwrap();
    assert_eq!((s.copies(0), s.sent.len()), (vec![1], 8));
    s.wait(SECOND);
    assert_eq!(s.take(0), Vec::from_iter(ids(1..21).map(Sent::IWant)));
}

#[test]
fn idontwant_leaves_room_for_requests() {
    let mut s = joined(unsigned(), 2);
    (0..50).for_each(|n| s.relay(0, &sized(n, 2000)));
    s.send(1, rpc().ihave(NEWS, ["id"]));
    assert_eq!(s.got(Sent::IWant(b"id".into())), [1]);
}

#[test]
fn many_topics_are_announced_and_grafted_in_portions() {
    for (count, len) in [(100, 256), (250, 3)] {
        let mut s = Script::new(Config { max_topics: count, ..unsigned() }, 1);
        let topics: Vec<String> = (0..count).map(|n| format!("{n:len$}")).collect();
        s.connect(0);
        topics.iter().for_each(|topic| s.send(0, rpc().subscription(topic.as_bytes(), true)));
        topics.iter().for_each(|topic| _ = s.node.subscribe(s.now, topic));
        s.wait(TICK);
        let sent = s.take(0);
        let position = |entry| sent.iter().position(|sent| *sent == entry).unwrap();
        for topic in topics {
            assert!(position(Sent::Subscription(topic.clone(), true)) < position(Sent::Graft(topic)));
        }
    }
}

#[test]
fn a_long_ihave_leaves_in_portions() {
    let mut s = joined(meshless(unsigned()), 2);
    (0..500).for_each(|n| s.relay(0, &sized(n, 50)));
    s.wait(SECOND);
    assert_eq!(s.offers(1).len(), 500);
}

#[test]
fn an_ihave_of_1_mib_is_cut_to_5000_ids_a_heartbeat_and_not_punished() {
    let mut s = joined(Config::default(), 1);
    assert!(s.node.limits().max_message_len >= 1 << 20);
    s.send(0, rpc().ihave(NEWS, ids(1..21_800)).prune(NEWS, 60));
    s.send(0, rpc().ihave(NEWS, [id(30_000)]));
    assert_eq!((s.penalty(0), s.mesh()), (0, vec![]), "the PRUNE after the ids counts");
    s.wait(3 * SECOND);
    s.send(0, rpc().ihave(NEWS, [id(5001)]));
    assert!(s.take(0).into_iter().eq(ids(1..5002).map(Sent::IWant)));
}

#[test]
fn control_for_a_peer_that_never_reads_is_bounded() {
    let mut s = joined(unsigned(), 2);
    s.stall(1, true);
    (0..500).for_each(|n| s.relay(0, &sized(n, 2000)));
    assert!((1..=4096).contains(&s.node.memory().control_bytes));
    for second in 0..10 {
        s.send(1, rpc().ihave(NEWS, (0..500).map(|n| payload(second * 500 + n, 1000))));
        s.wait(SECOND);
    }
    assert!((490 * 1024..=516 * 1024).contains(&s.node.memory().control_bytes));
}

#[test]
fn at_most_5000_messages_of_an_rpc_are_read() {
    let (mut s, mut frame) = (joined(unsigned(), 1), rpc());
    (0..5001).for_each(|n| _ = frame.message(&sized(n, 20)));
    s.send(0, &mut frame);
    assert_eq!((s.delivered().len(), s.penalty(0)), (5000, 0));
}
