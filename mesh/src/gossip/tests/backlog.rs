//! Messages that find a queue full.

use super::*;

/// With its bookkeeping, 332 such messages fit into the backlog. A queue holds 5.
const LEN: usize = 50_000;

/// Peer 0 sends, and the `stalled` peers do not read.
fn with_stalled(peers: u8, stalled: Range<u8>) -> Script {
    let mut s = joined(unsigned(), peers);
    for peer in stalled {
        s.stall(peer, true);
    }
    s
}

#[test]
fn the_backlog_keeps_16_mib_in_order_for_all_peers_together() {
    for (count, lost) in [(337, 0), (340, 3)] {
        let mut s = with_stalled(5, 1..3);
        for n in 0..count {
            s.relay(0, &sized(n, LEN));
        }
        assert_eq!(s.node.memory().backlog_bytes, 332 * (LEN + 384));
        assert!(s.node.has_room(Peer::new(0)), "half of the recipients must not hold up the others");

        for peer in 1..3 {
            s.stall(peer, false);
            assert_eq!(s.copies(peer), Vec::from_iter((0..5).chain(5 + lost..count)));
        }
        assert_eq!((s.node.memory().backlog_bytes, s.node.stats().dropped), (0, 2 * lost));
        assert_eq!(s.losses().contains(&Loss::QueueFull), lost > 0);
    }
}

#[test]
fn a_sender_waits_while_most_recipients_are_far_behind_and_read() {
    let congested = || {
        let mut s = with_stalled(4, 1..3);
        for n in 0..88 {
            s.relay(0, &sized(n, LEN));
        }
        assert!(s.node.has_room(Peer::new(0)));
        s.relay(0, &sized(88, LEN));
        assert!(!s.node.has_room(Peer::new(0)));
        s
    };

    let mut s = congested();
    s.stall(1, false);
    assert!(s.node.has_room(Peer::new(0)));

    let mut s = congested();
    s.wait(3 * SECOND);
    assert!(s.node.has_room(Peer::new(0)), "peers that read nothing must not hold up the others");
}

#[test]
fn a_peer_loses_its_backlog_if_it_reads_nothing_for_10_seconds_or_disconnects() {
    let mut s = with_stalled(3, 1..3);
    for n in 0..20 {
        s.relay(0, &sized(n, LEN));
    }
    s.disconnect(2);
    s.wait(9 * SECOND);
    assert_eq!(s.losses(), [Loss::ConnectionLost]);
    s.wait(2 * SECOND);
    assert_eq!((s.losses(), s.node.memory().backlog_bytes), (vec![Loss::QueueFull], 0));

    s.relay(0, &sized(20, LEN));
    assert_eq!(s.node.memory().backlog_bytes, 0);
    s.stall(1, false);
    assert_eq!(s.copies(1), [1, 2, 3, 4, 20]);
}

#[test]
fn a_peer_with_another_source_gets_the_newest_first_and_none_that_it_has() {
    let mut s = with_stalled(2, 0..0);
    for peer in 0..2 {
        s.relay(peer, &sized(100, LEN));
    }
    s.sent.clear();

    s.stall(1, true);
    for n in 0..9 {
        s.relay(0, &sized(n, LEN));
    }
    s.relay(1, &sized(0, LEN));
    s.send(1, rpc().idontwant([content_id(&sized(1, LEN))]));
    s.stall(1, false);
    assert_eq!(s.copies(1), [4, 5, 6, 7, 8, 2, 3]);
}

/// Takes the peers that the events of losses name.
fn named(s: &mut Script) -> Vec<PeerId> {
    take(&mut s.events, |event| if let Event::LossBegan { peer, .. } = event { Some(*peer) } else { None })
}

#[test]
fn each_stalled_subscriber_is_named_once_even_if_the_topic_is_not_joined() {
    for is_joined in [true, false] {
        let mut s = with_stalled(9, 1..9);
        if !is_joined {
            s.unsubscribe();
        }
        for number in 0..40 {
            s.publish(number, LEN).unwrap();
            s.wait(SECOND / 2);
        }
        assert_eq!(named(&mut s), Vec::from_iter((1..9).map(peer_id)));
        assert!(s.commands.is_empty(), "only a node that is ending reports to its shutdown");

        s.wait(61 * SECOND);
        assert_eq!(s.events, [Event::LossEnded { topic: TOPIC.into(), cause: Loss::QueueFull, count: 8 * 35 }]);
    }
}

#[test]
fn messages_that_are_stuck_when_a_connection_ends_are_reported() {
    let mut s = with_stalled(3, 1..3);
    s.relay(0, &sized(0, LEN));
    s.disconnect(1);
    s.wait(2 * SECOND);
    s.disconnect(2);
    assert_eq!(named(&mut s), [peer_id(2)]);
}

#[test]
fn a_node_that_is_ending_owes_forwarded_messages_and_reports_those_that_it_drops() {
    let mut s = with_stalled(3, 1..2);
    for n in 0..20 {
        s.relay(0, &sized(n, LEN));
    }
    assert_eq!(s.node.backlog(Some(Peer::new(1))), 0);
    s.run(Gossip::handle_draining);
    assert_eq!(s.node.backlog(Some(Peer::new(1))), 20);

    s.wait(11 * SECOND);
    let cause = septa_core::node::UndeliveredCause::NotTaken;
    assert_eq!(s.commands, [septa_core::machine::Wish::ReportLoss { peer: Some(peer_id(1)), messages: 15, cause }]);
}

#[test]
fn a_hub_that_is_ending_owes_the_messages_in_the_stream_of_a_peer_without_another_source() {
    let mut s = with_stalled(3, 0..0);
    for peer in [0, 2] {
        s.relay(peer, &sized(0, LEN));
    }
    assert!(!s.node.is_relied_on(Peer::new(1)));

    s.run(Gossip::handle_draining);
    assert_eq!([0, 1, 2].map(|peer| s.node.is_relied_on(Peer::new(peer))), [false, true, false]);
}
