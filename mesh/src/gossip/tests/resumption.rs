//! Messages that a broken connection has lost.

use super::*;
use crate::gossip::state::session::MAX_SUSPENDED;

fn greet(s: &mut Script, peer: u8, received: Option<u64>) {
    let mut greeting = rpc();
    if let Some(count) = received {
        greeting.received(count);
    }
    s.send(peer, greeting.max_frame_len(0).subscription(NEWS, true));
}

/// A node that keeps 4 messages. It has sent 1 to 5 to a peer that is gone, and queued 6.
fn broken() -> Script {
    let mut s = joined(Config { max_queue_messages: 4, ..Config::default() }, 1);
    greet(&mut s, 0, None);
    for number in 1..=6 {
        s.stall(0, number == 6);
        s.publish(number, 8).unwrap();
    }
    s.disconnect(0);
    s.wait(TICK);
    s.sent.clear();
    s
}

fn resume(s: &mut Script, received: Option<u64>) -> Vec<u64> {
    s.connect(0);
    greet(s, 0, received);
    s.copies(0)
}

#[test]
fn a_peer_gets_the_messages_that_it_has_missed_and_a_gap_is_reported() {
    for (received, first) in [(None, 7), (Some(u64::MAX), 7), (Some(6), 7), (Some(4), 5), (Some(2), 3), (Some(1), 3)] {
        let mut s = broken();
        assert_eq!(resume(&mut s, received), Vec::from_iter(first..7));
        assert_eq!(s.losses().contains(&Loss::ConnectionLost), received == Some(1));
    }
}

#[test]
fn messages_are_repeated_once_for_each_connection() {
    let mut s = broken();
    assert_eq!(resume(&mut s, Some(3)), [4, 5, 6]);
    greet(&mut s, 0, Some(3));
    assert_eq!(s.copies(0), NOTHING);

    // The next connection breaks before its greeting.
    s.disconnect(0);
    s.connect(0);
    s.disconnect(0);
    assert_eq!(resume(&mut s, Some(4)), [5, 6]);
}

#[test]
fn a_session_is_kept_for_a_minute_among_a_limited_number() {
    for (seconds, others, is_kept) in [(59, MAX_SUSPENDED - 1, true), (61, 0, false), (0, MAX_SUSPENDED, false)] {
        let mut s = broken();
        for peer in (1..).take(others) {
            s.connect(peer);
            greet(&mut s, peer, None);
            s.disconnect(peer);
        }
        s.wait(seconds * SECOND);
        assert_eq!(resume(&mut s, Some(5)) == [6], is_kept);
    }
}

#[test]
fn a_go_peer_that_returns_at_once_keeps_its_topics_until_it_names_others() {
    for (absence, is_kept) in [(1, true), (5, false)] {
        let mut s = joined(Config::default(), 1);
        s.identify(0, "go-libp2p", &[]);
        s.disconnect(0);
        s.wait(absence * SECOND);
        s.connect(0);
        s.wait(3 * SECOND);

        let _ = s.publish(1, 8);
        assert_eq!(s.copies(0) == [1], is_kept);

        s.send(0, rpc().subscription(b"other", true));
        let _ = s.publish(2, 8);
        assert_eq!(s.copies(0), NOTHING);
    }
}
