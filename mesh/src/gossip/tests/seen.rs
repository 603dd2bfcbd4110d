//! The table of seen ids, and replays.

use super::*;

#[test]
fn an_id_is_remembered_for_120_seconds() {
    let mut s = joined(Config { replay_window: false, ..Config::default() }, 1);
    for (pause, deliveries) in [(TICK, 1), (120 * SECOND - TICK, 0), (SECOND + TICK, 1)] {
        s.wait(pause);
        s.relay(0, &signed(1));
        assert_eq!(s.delivered().len(), deliveries);
    }
}

#[test]
fn a_replay_is_never_delivered_requested_or_punished() {
    for start in [0, 30, 54, 55, 56] {
        let mut s = joined(Config::default(), 1);
        let frame = rpc().message(&signed(5)).message(&signed(3)).ihave(NEWS, [id(5)]).clone();
        s.wait(start * SECOND);
        for _ in 0..400 {
            s.send(0, &mut frame.clone());
            s.wait(SECOND);
        }
        s.relay(0, &signed(6));
        assert_eq!((s.delivered(), s.take(0), s.node.stats().penalties), (vec![5, 3, 6], vec![], 0));
    }
}

#[test]
fn a_message_can_be_overtaken_by_a_minute() {
    let mut s = joined(Config::default(), 1);
    s.wait(54 * SECOND);
    s.send(0, rpc().message(&signed(1)).message(&signed(10_000)));
    s.wait(60 * SECOND);
    s.relay(0, &signed(2));
    assert_eq!(s.delivered(), [1, 10_000, 2]);
}

#[test]
fn neither_a_forger_nor_another_author_moves_a_window() {
    let mut s = joined(Config::default(), 1);
    s.send(0, rpc().message(&signed(1)).message(&forged(signed(9))).message(&signed_by(7, 8, 8)));
    s.wait(200 * SECOND);
    s.relay(0, &signed(2));
    assert_eq!(s.delivered(), [1, 8, 2]);
}

#[test]
fn random_sequence_numbers_and_a_clock_that_was_set_back_are_no_replays() {
    let earlier = UNIX_NANOS - 3_600_000_000_000;
    for seqnos in [[9 << 60, 1 << 60, 5 << 60, 3 << 60], [UNIX_NANOS, earlier, earlier + 1, earlier + 2]] {
        let mut s = joined(Config::default(), 1);
        for seqno in seqnos {
            s.relay(0, &signed(seqno));
            s.wait(200 * SECOND);
        }
        assert_eq!(s.delivered(), seqnos);
    }
}

#[test]
fn invented_authors_do_not_grow_the_table_of_windows() {
    let mut s = joined(Config { max_authors: 8, ..Config::default() }, 1);
    let sizes = (10..40).map(|author| {
        s.relay(0, &signed_by(author, 1, 8));
        s.node.memory().authors
    });
    assert_eq!((sizes.max(), s.delivered().len()), (Some(8), 30));
}

#[test]
fn a_full_table_refuses_new_ids_and_keeps_a_share_for_each_forwarder() {
    let mut s = joined(Config { max_seen: 128, ..unsigned() }, 16);
    let flood = |s: &mut Script, peer: u8| {
        (0..200).for_each(|n| s.relay(peer, &sized(u64::from(peer) * 1000 + n, 50)));
        s.delivered().len()
    };
    assert_eq!((flood(&mut s, 0), s.losses()), (96, vec![Loss::SeenFull]));
    s.disconnect(0);
    s.join(0);
    assert_eq!(flood(&mut s, 0), 0, "reconnecting gives no new share, and no id was forgotten");
    (1..16).for_each(|peer| assert_eq!(flood(&mut s, peer), 2));
    (16..18).for_each(|peer| s.join(peer));
    assert_eq!([flood(&mut s, 16), flood(&mut s, 17)], [2, 0]);
    assert_eq!((s.publish(u64::MAX, 8), s.node.memory().seen), (Ok(18), 128));
    s.wait(121 * SECOND);
    assert_eq!(flood(&mut s, 17), 96);
}

#[test]
fn a_window_covers_the_last_four_starts_of_an_author() {
    let mut s = joined(Config::default(), 1);
    (1..=5).for_each(|start| s.relay(0, &signed(start << 30)));
    s.wait(200 * SECOND);
    s.delivered();
    (1..=5).rev().for_each(|start| s.relay(0, &signed(start << 30)));
    assert_eq!(s.delivered(), [1 << 30]);
}
