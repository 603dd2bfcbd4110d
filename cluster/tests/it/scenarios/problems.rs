//! A member reports what is wrong with itself, and the recovery.

use septa_cluster::{Problem, state};

use crate::network::{SECOND, scenario};

#[test]
fn the_smaller_side_of_a_split_reports_it_until_it_heals() {
    scenario(|net| {
        net.form(5);
        net.partition(&[0, 1], &[2, 3, 4]);
        net.run(120 * SECOND);
        assert_eq!(
            [0, 1].map(|node| net[node].problems()),
            [(); 2].map(|()| vec![Problem::Split { members: 2, expected: 5 }])
        );
        assert_eq!(net[2].problems(), []);
        net.heal();
        net.settle();
        net.wait("the problem ends", 2 * SECOND, |net| (0..5).all(|node| net[node].problems().is_empty()));
    });
}

#[test]
fn members_that_leave_or_are_replaced_are_no_split() {
    scenario(|net| {
        net.form(4);
        [2, 3].into_iter().for_each(|node| net.leave(node));
        net.settle();
        net.crash(1);
        net.run(SECOND / 2);
        let new = net.start();
        net.settle();
        net.leave(new);
        net.run(5 * SECOND);
        assert_eq!(net[0].problems(), []);
    });
}

#[test]
fn a_later_crash_is_judged_without_the_members_that_have_left_or_were_replaced() {
    for (size, crashes, replacements, leaves) in [(7, 1, 0, 2), (3, 2, 2, 0)] {
        scenario(|net| {
            net.form(size);
            (1..=crashes).for_each(|node| net.crash(node));
            net.run(2 * SECOND);
            (0..replacements).for_each(|_| _ = net.start());
            net.run(30 * SECOND);
            (1..=leaves).for_each(|node| net.leave(crashes + node));
            net.run(30 * SECOND);
            net.crash(*net.running().last().unwrap());
            net.run(30 * SECOND);
            assert_eq!(net[0].problems(), []);
        });
    }
}

#[test]
fn every_member_reports_a_full_state_until_there_is_room() {
    scenario(|net| {
        (net.spec.config.state.max_bytes, net.spec.config.state.max_keys) = (1000, 2);
        net.form(2);
        net.set_state(0, "large", &"x".repeat(900));
        let full = [Problem::StateFull(state::Error::TooManyBytes(1000))];
        assert_eq!(net[0].problems(), full);
        net.wait("the other reports it", 2 * SECOND, |net| net[1].problems() == full);
        net.delete_state(1, "large");
        net.wait("both recover", 2 * SECOND, |net| (0..2).all(|node| net[node].problems().is_empty()));
        net.set_state(0, "small", "");
        assert_eq!(net[0].problems(), [Problem::StateFull(state::Error::TooManyKeys(2))]);
    });
}
