use core::assert_matches;

use super::*;
use crate::testing::fuzz::replicas::DATE;

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_write_reaches_all_at_once_in_one_message_each() {
    let mut net = linked(4);
    net.set(0, "k", b"overwritten").unwrap();
    net.set(0, "k", b"v").unwrap();
    assert_eq!(net.settle(), 3);
    assert!(net.all_have("k", Some("v")));
}

#[test]
fn of_two_writes_the_later_clock_wins() {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut net = apart(2);
        net.set(first, "k", b"first").unwrap();
        net.advance(MOMENT);
        net.set(second, "k", b"second").unwrap();
        net.heal();
        assert!(net.all_have("k", Some("second")));
    }
}

#[test]
fn simultaneous_writes_have_one_winner() {
    let mut net = linked(2);
    net.set(0, "k", b"zero").unwrap();
    net.set(1, "k", b"one").unwrap();
    net.settle();
    assert!(net.all_have("k", Some("one")));
}

#[test]
fn a_deletion_outlives_its_writer_and_a_partition_of_a_year() {
    let mut net = apart(3);
    net.set(0, "k", b"v").unwrap();
    net.advance(MOMENT);
    net.delete(1, "k").unwrap();
    net.link(1, 2);
    net.settle();
    net.cut(1, 2);
    net.advance(365 * 24 * HOUR);
    net.link(0, 2);
    net.settle();
    assert!(net.all_have("k", None) && net.agree());
}

#[test]
fn a_wrong_clock_refuses_its_own_writes_and_takes_those_of_others() {
    let mut net = linked(3);
    net.clocks[2].set_wall(net.now, DATE + HOUR);
    net.round();
    for refused in [net.set(2, "k", b"wrong"), net.delete(2, "k"), net.clear(2, "b").map(drop)] {
        assert_matches!(refused, Err(Error::Clock(skew)) if skew.is_ahead && skew.offset == HOUR);
    }
    net.set(0, "k", b"right").unwrap();
    net.settle();
    assert!(net.all_have("k", Some("right")));
}

#[test]
fn a_write_of_a_lone_wrong_clock_can_be_overruled_for_good() {
    let mut net = apart(3);
    net.clocks[2].set_wall(net.now, DATE + HOUR);
    net.set(2, "k", b"ahead").unwrap();
    net.heal();
    assert!(net.all_have("k", Some("ahead")));
    net.delete(0, "k").unwrap();
    net.settle();
    assert!(net.all_have("k", None));
    net.advance(2 * HOUR);
    net.heal();
    assert!(net.all_have("k", None));
}

#[test]
fn a_write_wins_over_one_that_its_writer_has_seen() {
    let mut net = linked(2);
    net.clocks[1].set_wall(net.now, DATE + Duration::from_secs(30));
    net.set(1, "k", b"first").unwrap();
    net.settle();
    net.set(0, "k", b"second").unwrap();
    net.settle();
    assert!(net.all_have("k", Some("second")));
}

#[test]
fn each_change_is_reported_once() {
    let mut net = linked(2);
    let changes = |net: &mut Replicas| {
        net.round();
        net.states.iter_mut().flat_map(|state| iter::from_fn(|| state.poll_changed())).collect::<Vec<_>>()
    };
    net.set(0, "k", b"v").unwrap();
    assert_eq!(changes(&mut net), ["k", "k"]);
    net.delete(1, "k").unwrap();
    net.delete(1, "unknown").unwrap();
    assert_eq!(changes(&mut net), ["k", "k"]);
    assert!(changes(&mut net).is_empty());
}

#[test]
fn a_clear_is_one_stamp_that_reaches_a_latecomer_and_is_no_key() {
    let mut net = apart(2);
    net.set(0, "prices", b"v").unwrap();
    net.clear(0, "prices").unwrap();
    let stamp = net.clear(0, "prices").unwrap();
    net.heal();
    for state in &mut net.states {
        assert_eq!([state.poll_cleared(), state.poll_cleared()], [Some(("prices".into(), stamp)), None]);
        assert_eq!(state.stats(), Stats { keys: 1, tombstones: 0, cleared: 1, bytes: 7 });
    }
}
