//! Members come and go as planned, while a client reads and writes.

use crate::{
    client::Client,
    network::{SECOND, addr_of, scenario},
};

fn roll(nodes: u32, surge: usize) {
    scenario(|net| {
        net.form(nodes);
        net.set_state(0, "flag", "on");
        let mut client = Client::busy(net, 300);
        client.roll(net, surge);
        client.assert_flawless(net);
        net.assert_state("flag", Some("on"));
        assert_eq!(net.lost_by(&net.running()), [0; 0]);
    });
}

#[test]
fn a_rolling_update_of_3_loses_nothing() {
    roll(3, 1);
}

#[test]
fn a_rolling_update_of_10_with_surge_loses_nothing() {
    roll(10, 3);
}

#[test]
fn replacing_all_at_once_loses_nothing() {
    roll(1, 1);
    roll(4, 4);
}

#[test]
fn a_rolling_update_that_keeps_identities_loses_nothing() {
    scenario(|net| {
        net.form(3);
        let mut client = Client::busy(net, 300);
        for old in 0..3 {
            net.leave(old);
            client.wait(net, "it has left", |net| net[old].has_left());
            let new = net.restart(old);
            client.wait(net, "it is ready again", |net| net[new].is_ready());
        }
        client.settle(net);
        client.assert_flawless(net);
    });
}

#[test]
fn joins_under_load_lose_nothing() {
    scenario(|net| {
        net.spec.config.seeds = vec![addr_of(0)];
        net.form(2);
        let mut client = Client::busy(net, 300);
        for _ in 0..6 {
            net.start();
            let time = net.rng.time(10 * net.max_latency);
            client.run(net, time);
        }
        client.settle(net);
        client.assert_flawless(net);
    });
}

#[test]
fn all_but_one_leave_at_once_and_lose_nothing() {
    scenario(|net| {
        net.form(6);
        let mut client = Client::busy(net, 300);
        (1..6).for_each(|node| net.leave(node));
        client.settle(net);
        client.assert_flawless(net);
    });
}

#[test]
fn all_can_leave_at_once() {
    scenario(|net| {
        net.form(5);
        Client::new(net, 300);
        (0..5).for_each(|node| net.leave(node));
        net.wait("all have left", 5 * SECOND, |net| net.running().is_empty());
    });
}

#[test]
fn a_ready_newcomer_holds_what_it_owns() {
    scenario(|net| {
        net.form(3);
        // The copies take longer than everything else.
        let (keys, value) = (Vec::from_iter((0..300).map(|key| key.to_string())), "x".repeat(20_000));
        keys.iter().for_each(|key| net.put(0, key, &value));
        let new = net.start();
        net.wait("it is ready", 10 * SECOND, |net| net[new].is_ready());
        let owned = Vec::from_iter(keys.iter().filter(|key| net.owners(new, key).contains(&new)));
        assert!(owned.len() > 100 && owned.iter().all(|key| net.holders(key).contains(&new)));
    });
}

#[test]
fn one_crash_during_a_hand_off_loses_nothing() {
    // The leaver, a bystander and the newcomer.
    for victim in [0, 1, 4] {
        scenario(|net| {
            net.form(4);
            let mut client = Client::busy(net, 300);
            net.start();
            client.wait(net, "the newcomer is seen", |net| net.sees(0, 4));
            net.leave(0);
            let time = net.rng.time(4 * net.max_latency);
            client.run(net, time);
            net.crash(victim);
            client.assert_recovers(net);
        });
    }
}
