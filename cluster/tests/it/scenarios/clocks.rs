//! Wall clocks that are wrong, or that jump.

use std::assert_matches;

use septa_cluster::{
    Problem,
    cache::{self, Command, Outcome},
    state,
};

use crate::network::{SECOND, TAG, scenario};

#[test]
fn a_clock_that_is_an_hour_off_refuses_only_its_own_writes() {
    for offset in [3600, -3600] {
        scenario(|net| {
            net.form(2);
            net.start_with(|spec| spec.clock_offset = offset);
            net.settle();
            assert_matches!(net[2].problems()[..], [Problem::Clock(skew)] if skew.is_ahead == (offset > 0));
            let refusal = net.call(2, |instance, now| instance.set_state(now, "flag", b"wrong"));
            assert_matches!(refusal, Err(state::Error::Clock(_)));
            let refusal = net.execute(2, Command::Put { key: b"sku", tag: TAG, value: b"wrong" });
            assert_matches!(refusal, Outcome::Failed(cache::Error::Clock(_)));

            let key = net.key_of([2, 1]);
            net.bucket.ttl = 60 * SECOND;
            net.put(0, &key, "right");
            net.set_state(0, "flag", "right");
            net.run(58 * SECOND);
            net.assert_state("flag", Some("right"));
            net.assert_cached(&key, Some("right"));
            net.run(3 * SECOND);
            net.assert_cached(&key, None);

            net.set_clock(2, 0);
            assert_eq!(net[2].problems(), []);
            net.set_state(2, "flag", "corrected");
            net.settle();
            net.assert_state("flag", Some("corrected"));
        });
    }
}

#[test]
fn a_write_of_a_fast_clock_stays_overruled() {
    scenario(|net| {
        net.form(3);
        net.partition(&[0], &[1, 2]);
        net.run(30 * SECOND);
        net.set_clock(0, 3600);
        net.set_state(0, "flag", "fast");
        net.put(0, "sku", "fast");
        net.heal();
        net.settle();
        net.set_state(1, "flag", "overruled");
        net.put(1, "sku", "overruled");
        net.assert_cached("sku", Some("overruled"));
        net.run(3700 * SECOND);
        net.assert_state("flag", Some("overruled"));
    });
}

#[test]
fn a_small_skew_does_not_reorder_writes() {
    scenario(|net| {
        net.start_with(|spec| spec.clock_offset = 50);
        net.form(2);
        net.partition(&[0], &[1, 2]);
        net.set_state(0, "flag", "earlier");
        net.run(SECOND);
        net.set_state(1, "flag", "later");
        net.heal();
        net.settle();
        net.assert_state("flag", Some("later"));
    });
}

#[test]
fn a_put_after_another_wins_although_a_clock_has_just_jumped() {
    scenario(|net| {
        net.form(4);
        let key = net.key_of([2, 3]);
        net.set_clock(0, 30);
        net.put(0, &key, "earlier");
        net.put(1, &key, "later");
        net.assert_cached(&key, Some("later"));
    });
}

#[test]
fn a_restart_with_an_earlier_clock_and_a_new_address_joins_at_once() {
    scenario(|net| {
        net.form(3);
        net.crash(2);
        net.start_with(|spec| (spec.identity_of, spec.clock_offset) = (Some(2), -3600));
        net.wait("it is a member again", 5 * SECOND, |net| net.is_cluster(&[0, 1, 3]));
    });
}
