//! The size of the mesh, and backoffs.

use core::assert_matches;

use super::*;

/// Asserts that peer 0 is grafted soon after `seconds`, and not before.
fn assert_backoff(s: &mut Script, seconds: u32) {
    s.wait(seconds * SECOND + SECOND);
    assert_eq!(s.grafted(), NOBODY, "the peer's own backoff can end a second later");
    s.wait(3 * SECOND);
    assert_eq!(s.grafted(), [0]);
}

#[test]
fn subscribing_grafts_six_peers_at_once() {
    let mut s = Script::new(Config::default(), 1);
    (0..20).for_each(|peer| s.join(peer));
    s.subscribe();
    assert_eq!((s.grafted(), 6), (s.mesh(), s.mesh().len()));
}

#[test]
fn a_new_subscriber_is_grafted_at_once_while_the_mesh_is_small() {
    let mut s = joined(Config::default(), 0);
    (0..8).for_each(|peer| s.join(peer));
    assert_eq!(s.grafted(), [0, 1, 2, 3, 4]);
}

#[test]
fn a_mesh_below_five_is_filled_to_six() {
    let mut s = joined(Config::default(), 20);
    assert_eq!(s.mesh().len(), 5);
    s.send(0, rpc().subscription(NEWS, false));
    s.wait(SECOND);
    assert_eq!((s.grafted().len(), s.mesh().len()), (2, 6));
}

#[test]
fn a_mesh_of_twelve_takes_only_dialed_peers_and_keeps_two_when_it_is_cut() {
    let mut s = joined(Config::default(), 13);
    (5..13).for_each(|peer| s.send(peer, rpc().graft(NEWS)));
    s.wait(SECOND);
    assert_eq!((s.mesh().len(), s.pruned(60)), (12, vec![12]));
    for peer in [20, 21] {
        s.connect_as(peer, peer_id(peer), Role::Dialer, &MESHSUB_1_2);
        s.send(peer, rpc().subscription(NEWS, true).graft(NEWS));
    }
    s.wait(SECOND);
    assert_eq!((s.pruned(60).len(), &s.mesh()[4..]), (8, &[20, 21][..]));
}

#[test]
fn two_dialed_peers_are_grafted_into_a_mesh_of_strangers() {
    let mut s = joined(Config::default(), 10);
    for peer in 20..25 {
        s.connect_as(peer, peer_id(peer), Role::Dialer, &MESHSUB_1_2);
        s.send(peer, rpc().subscription(NEWS, true));
    }
    s.wait(3 * SECOND);
    assert_matches!(s.grafted()[..], [20..25, 20..25]);
}

/// The largest values overflowed in GHSA-gc42-3jg7-rxr2 and GHSA-xqmp-fxgv-xvq5.
#[test]
fn a_backoff_is_honoured_up_to_an_hour() {
    for (asked, seconds) in [(0, 60), (7, 7), (3600, 3600), (3610, 3600), (u64::MAX / 2, 3600), (u64::MAX, 3600)] {
        let mut s = joined(Config::default(), 1);
        s.send(0, rpc().prune(NEWS, asked));
        assert_backoff(&mut s, seconds);
        assert_eq!(s.node.memory().backoffs, 0);
    }
}

#[test]
fn a_backoff_outlasts_a_shorter_one_the_connection_and_the_subscription() {
    let mut s = joined(Config::default(), 1);
    s.send(0, rpc().prune(NEWS, 100).prune(NEWS, 1));
    s.disconnect(0);
    s.join(0);
    s.unsubscribe();
    s.subscribe();
    assert_backoff(&mut s, 100);
}

#[test]
fn subscribing_again_waits_for_the_backoff_of_leaving() {
    let mut s = joined(Config::default(), 1);
    s.unsubscribe();
    assert_eq!(s.take(0), [Sent::Prune(TOPIC.into(), 10), Sent::Subscription(TOPIC.into(), false)]);
    s.subscribe();
    assert_backoff(&mut s, 10);
}

#[test]
fn a_backoff_counts_from_when_its_prune_leaves() {
    let mut s = joined(Config::default(), 1);
    s.stall(0, true);
    s.unsubscribe();
    s.wait(8 * SECOND);
    s.stall(0, false);
    s.subscribe();
    assert_backoff(&mut s, 10);
}

#[test]
fn a_graft_within_a_backoff_is_refused_and_only_the_second_is_penalised() {
    let mut s = joined(Config::default(), 1);
    s.send(0, rpc().prune(NEWS, 60));
    for penalty in [0, 10] {
        s.send(0, rpc().graft(NEWS));
        assert_eq!((s.mesh(), s.pruned(60), s.penalty(0)), (vec![], vec![0], penalty));
    }
}

#[test]
fn grafts_in_the_last_second_of_a_backoff_are_refused_without_a_penalty() {
    for (rest, penalty) in [(SECOND, 0), (SECOND + TICK, 10)] {
        let mut s = joined(Config::default(), 1);
        s.send(0, rpc().prune(NEWS, 60));
        s.wait(60 * SECOND - rest);
        (0..2).for_each(|_| s.send(0, rpc().graft(NEWS)));
        assert_eq!((s.mesh(), s.penalty(0)), (vec![], penalty));
    }
}

#[test]
fn a_full_table_of_backoffs_stops_all_grafts_and_forgets_no_backoff() {
    let mut s = joined(Config { max_backoffs: 2, ..Config::default() }, 2);
    s.send(1, rpc().prune(NEWS, 10));
    s.join(2);
    assert_eq!(s.grafted(), [2]);
    s.send(2, rpc().prune(NEWS, 10));
    s.join(3);
    s.send(0, rpc().prune(NEWS, 100));
    assert_eq!((s.grafted(), s.node.memory().backoffs), (vec![], 2));
    (1..4).for_each(|peer| s.disconnect(peer));
    assert_backoff(&mut s, 100);
}

#[test]
fn a_peer_that_restarts_without_a_prune_is_grafted_at_once() {
    let mut s = joined(Config::default(), 1);
    s.disconnect(0);
    s.join(0);
    assert_eq!(s.grafted(), [0]);
}

#[test]
fn a_graft_that_crosses_a_short_absence_is_pruned() {
    for others in [0, 100, 300] {
        let mut s = joined(Config::default(), 6);
        s.stall(5, true);
        s.unsubscribe();
        s.visit_topics(others);
        s.send(5, rpc().graft(NEWS));
        s.subscribe();
        s.stall(5, false);
        assert_eq!((s.pruned(10), s.mesh()), (Vec::from_iter(0..6), vec![]));
    }
}

#[test]
fn a_reopened_stream_repeats_the_rest_of_a_backoff() {
    let mut s = joined(meshless(Config::default()), 1);
    s.send(0, rpc().graft(NEWS));
    s.wait(20 * SECOND);
    s.reopen(0);
    assert_eq!(s.pruned(40), [0]);
}
