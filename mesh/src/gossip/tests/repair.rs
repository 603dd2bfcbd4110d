//! IHAVE, IWANT, IDONTWANT and the cache.

use super::*;

#[test]
fn a_message_is_offered_for_3_heartbeats_and_answered_3_times_a_peer() {
    let mut s = joined(meshless(Config::default()), 3);
    s.relay(0, &signed(1));
    s.wait(4 * SECOND);
    assert_eq!(s.got(Sent::IHave(id(1))), [1, 1, 1, 2, 2, 2]);
    for peer in [1, 1, 1, 2] {
        s.send(peer, rpc().iwant([id(1), id(1), id(2)]));
    }
    assert_eq!((s.copies(1), s.copies(2)), (vec![1; 3], vec![1; 2]));
}

#[test]
fn gossip_goes_to_six_peers_or_a_quarter_and_in_the_end_to_all() {
    for (peers, told) in [(10, 6), (80, 20)] {
        let mut s = joined(meshless(Config::default()), peers);
        s.connect(100);
        s.relay(100, &signed(1));
        s.wait(SECOND);
        let mut offered = s.got(Sent::IHave(id(1)));
        assert_eq!(offered.len(), told);

        s.wait(2 * SECOND);
        offered.extend(s.got(Sent::IHave(id(1))));
        assert!((0..peers).all(|peer| offered.contains(&peer)));
    }
}

#[test]
fn only_unseen_messages_are_requested_and_a_silent_peer_suppresses_none() {
    let mut s = joined(meshless(Config::default()), 2);
    s.relay(0, &signed(1));
    (0..2).for_each(|peer| s.send(peer, rpc().ihave(NEWS, ids(1..3))));
    s.wait(2 * SECOND);
    assert_eq!((s.got(Sent::IWant(id(1))), s.got(Sent::IWant(id(2)))), (vec![], vec![0, 1]));
}

#[test]
fn the_cache_keeps_a_message_for_5_heartbeats() {
    let mut s = joined(Config::default(), 1);
    s.relay(0, &signed(1));
    s.connect(1);
    // A silent peer would be offered the message, which pins it.
    s.send(1, rpc().subscription(b"other", true));
    for (seconds, answers) in [(4, 1), (1, 0)] {
        s.wait(seconds * SECOND);
        s.send(1, rpc().iwant([id(1)]));
        assert_eq!(s.copies(1).len(), answers);
    }
}

#[test]
fn the_cache_holds_16_mib_and_keeps_what_was_offered() {
    for was_offered in [false, true] {
        let mut s = joined(meshless(unsigned()), 2);
        s.relay(0, &sized(0, 50_000));
        s.wait(u32::from(was_offered) * 4 * SECOND);
        (1..400).for_each(|n| s.relay(0, &sized(n, 50_000)));
        assert!(((16 << 20) - 51_000..=16 << 20).contains(&s.node.memory().cache_bytes));
        s.send(1, rpc().iwant([content_id(&sized(0, 50_000))]));
        assert_eq!((s.copies(1).len(), s.delivered().len()), (was_offered.into(), 400));
    }
}

#[test]
fn idontwant_goes_to_mesh_peers_of_version_1_2_except_sender_and_author() {
    let mut s = joined(Config::default(), 4);
    assert_eq!(Vec::from_iter(s.node.protocols().iter().map(|id| id.as_str())), ["/meshsub/1.2.0", "/meshsub/1.1.0"]);
    s.connect_as(4, peer_id(4), Role::Listener, &MESHSUB_1_1);
    s.send(4, rpc().subscription(NEWS, true));
    s.join(5);
    s.take(5);
    for (seqno, len, told) in [(1, 1023, vec![]), (2, 1024, vec![2, 3])] {
        s.relay(0, &signed_by(1, seqno, len));
        assert_eq!(s.got(Sent::IDontWant(IdForm::Go.id(&Origin { author: peer_id(1), seqno }))), told);
    }
    assert!(!s.sent.iter().any(|(.., sent)| matches!(sent, Sent::IDontWant(_))));
}

#[test]
fn what_idontwant_held_back_is_offered_and_a_later_iwant_wins() {
    let mut s = joined(Config::default(), 3);
    s.send(1, rpc().idontwant([id(1)]));
    s.stall(2, true);
    s.relay(0, &signed(1));
    s.send(2, rpc().idontwant([id(1)]));
    s.stall(2, false);
    s.wait(SECOND);
    for peer in [1, 2] {
        assert_eq!(s.take(peer), [Sent::IHave(id(1))]);
        s.send(peer, rpc().iwant([id(1)]));
        assert_eq!(s.copies(peer), [1]);
    }
}

#[test]
fn a_peer_declines_at_most_1024_ids_for_3_heartbeats() {
    let mut s = joined(Config::default(), 2);
    s.send(1, rpc().idontwant(ids(1..3000)));
    assert_eq!(s.node.memory().unwanted_ids, 1024);
    s.wait(3 * SECOND - TICK);
    s.send(0, rpc().message(&signed(1024)).message(&signed(1025)));
    s.wait(SECOND + TICK);
    s.relay(0, &signed(1));
    assert_eq!(s.copies(1), [1025, 1]);
}
