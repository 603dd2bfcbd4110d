//! The shared state.

use crate::network::{Network, SECOND, scenario};

/// Writes several windows' worth, so that the transfer takes longer than everything else.
fn write_much(net: &mut Network, node: usize) {
    let value = "x".repeat(10_000);
    (0..200).for_each(|key| net.set_state(node, &key.to_string(), &value));
}

#[test]
fn state_reaches_every_member_that_comes_back() {
    scenario(|net| {
        net.form(5);
        net.pause(1);
        net.crash(2);
        net.partition(&[3], &[0, 1, 2, 4]);
        net.run(30 * SECOND);
        net.set_state(0, "flag", "on");
        net.run(2 * net.max_latency);
        net.crash(0);
        net.resume(1);
        net.restart(2);
        net.heal();
        net.settle();
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn of_two_writes_the_later_wins() {
    scenario(|net| {
        net.form(4);
        net.partition(&[0, 1], &[2, 3]);
        net.run(30 * SECOND);
        for (key, first, second) in [("a", 0, 2), ("b", 2, 0)] {
            net.set_state(first, key, "earlier");
            net.run(SECOND / 1000);
            net.set_state(second, key, "later");
        }
        net.heal();
        net.settle();
        ["a", "b"].into_iter().for_each(|key| net.assert_state(key, Some("later")));
    });
}

#[test]
fn a_deleted_key_stays_deleted_while_one_instance_lives() {
    scenario(|net| {
        net.form(2);
        net.set_state(0, "flag", "on");
        net.settle();
        net.pause(0);
        net.run(30 * SECOND);
        net.delete_state(1, "flag");
        // The deletion passes through instances that never saw the value.
        for old in 1..4 {
            let new = net.start();
            net.wait("the successor is ready", 30 * SECOND, |net| net[new].is_ready());
            net.crash(old);
        }
        net.resume(0);
        net.settle();
        net.assert_state("flag", None);
        assert!(net.processes[4].changes.iter().all(|(_, is_set)| !is_set));
    });
}

#[test]
fn two_full_halves_converge() {
    scenario(|net| {
        net.spec.config.state.max_keys = 10;
        net.form(2);
        net.partition(&[0], &[1]);
        net.run(30 * SECOND);
        (0..20).for_each(|key| net.set_state(key % 2, &key.to_string(), "on"));
        net.heal();
        net.settle();
        assert_eq!(net[0].state().iter().count(), 20);
    });
}

#[test]
fn a_ready_newcomer_has_the_whole_state() {
    scenario(|net| {
        net.form(1);
        write_much(net, 0);
        net.start();
        net.wait("it is ready", 10 * SECOND, |net| net[1].is_ready());
        assert_eq!(net[1].state().iter().count(), 200);
    });
}

#[test]
fn a_leaver_hands_over_the_state_that_only_it_has() {
    scenario(|net| {
        net.form(2);
        write_much(net, 0);
        net.reset(0, 1);
        net.leave(0);
        net.settle();
        assert_eq!(net[1].state().iter().count(), 200);
    });
}
