//! Hosts, processes and links fail while a client reads and writes.

use std::time::Duration;

use septa_cluster::Problem;

use crate::{
    client::Client,
    network::{Condition, HOUR, Network, SECOND, addr_of, scenario},
    seeds::{size, with_seeds},
};

fn under_load(net: &mut Network, nodes: u32) -> Client {
    net.form(nodes);
    let mut client = Client::new(net, 200);
    let time = net.rng.time(SECOND);
    client.run(net, time);
    client
}

#[test]
fn a_host_crash_or_a_killed_process_loses_nothing() {
    for fault in [Network::crash, Network::kill] {
        scenario(|net| {
            let mut client = under_load(net, 5);
            // The second copies are restored without being read, so the next failure is harmless, too.
            for node in 0..3 {
                fault(net, node);
                client.settle(net);
            }
            client.assert_flawless(net);
            assert_eq!(net.lost_by(&[4]), [0, 1, 2]);
        });
    }
}

#[test]
fn a_restart_before_the_loss_is_noticed_loses_nothing() {
    for fault in [Network::crash, Network::kill] {
        scenario(|net| {
            let mut client = under_load(net, 4);
            for node in 0..4 {
                fault(net, node);
                let time = net.rng.time(3 * SECOND);
                client.run(net, time);
                let new = net.restart(node);
                client.wait(net, "it is ready again", |net| net[new].is_ready());
            }
            client.settle(net);
            client.assert_flawless(net);
        });
    }
}

#[test]
fn a_node_that_hears_nobody_removes_no_healthy_member() {
    scenario(|net| {
        let (mut client, healthy) = (under_load(net, 5), [1, 2, 3, 4]);
        net.cut(&healthy, &[0]);
        client.run(net, 40 * SECOND);
        assert_eq!(net.lost_by(&healthy), [0; 4]);
        net.heal();
        client.assert_recovers(net);
    });
}

#[test]
fn one_way_links_remove_no_member() {
    scenario(|net| {
        let mut client = under_load(net, 5);
        net.cut(&[0], &[1, 2]);
        net.cut(&[3], &[4]);
        client.run(net, 40 * SECOND);
        assert!(net[0].problems().contains(&Problem::MemberUnreachable { peer: net.processes[1].id }));
        net.heal();
        client.assert_recovers(net);
        assert_eq!(net.lost_by(&net.running()), [0; 0]);
    });
}

#[test]
fn a_third_zone_that_hears_both_sides_keeps_all_members() {
    scenario(|net| {
        for zone in ["a", "a", "b", "b", "c"] {
            net.start_with(|spec| spec.config.zone = zone.into());
        }
        net.settle();
        let mut client = Client::new(net, 200);
        net.partition(&[0, 1], &[2, 3]);
        client.run(net, 20 * SECOND);
        net.set_state(0, "flag", "on");
        client.run(net, 20 * SECOND);
        net.assert_state("flag", Some("on"));
        net.heal();
        client.assert_recovers(net);
        assert_eq!(net.lost_by(&net.running()), [0; 0]);
    });
}

#[test]
fn the_crash_of_a_zone_loses_nothing() {
    scenario(|net| {
        for zone in ["a", "a", "a", "b", "b", "c"] {
            net.start_with(|spec| spec.config.zone = zone.into());
        }
        net.settle();
        let mut client = Client::new(net, 200);
        (0..3).for_each(|node| net.crash(node));
        client.settle(net);
        client.assert_flawless(net);
    });
}

#[test]
fn a_node_that_paused_for_20_seconds_accuses_no_member_and_catches_up() {
    scenario(|net| {
        let mut client = under_load(net, 5);
        net.pause(0);
        client.run(net, 20 * SECOND);
        net.resume(0);
        let resumed = net.time();
        client.interval = net.max_latency / 20;
        client.run(net, 20 * net.max_latency);
        client.settle(net);
        client.assert_since(net, resumed, Duration::ZERO);
        assert_eq!(net.lost_by(&net.running()), [0; 4]);
    });
}

#[test]
fn a_short_pause_or_a_reset_connection_removes_no_member() {
    scenario(|net| {
        let mut client = under_load(net, 4);
        net.pause(0);
        client.run(net, 8 * SECOND);
        net.resume(0);
        client.assert_recovers(net);
        client.interval = net.max_latency / 20;
        for node in 1..4 {
            client.run(net, 5 * net.max_latency);
            net.reset(0, node);
        }
        client.run(net, net.max_latency);
        client.assert_recovers(net);
        assert_eq!(net.lost_by(&net.running()), [0; 0]);
    });
}

#[test]
fn a_node_reads_what_arrived_during_a_pause_before_it_removes_a_member() {
    with_seeds(100, |seed| {
        let net = &mut Network::new(seed);
        net.form(3);
        net.run_up_to(SECOND);
        net.pause(0);
        net.run(89 * SECOND / 10);
        net.pause(1);
        net.resume(0);
        net.run(3 * SECOND / 2);
        net.resume(1);
        net.run(SECOND);
        assert_eq!(net.lost_by(&[1]), [0; 0]);
    });
}

#[test]
fn a_denied_dial_proves_life() {
    scenario(|net| {
        net.form(2);
        net.set(1, Condition::Full);
        net.reset(0, 1);
        net.run(60 * SECOND);
        assert!(!net[0].is_linked(&net.processes[1].id));
        assert_eq!(net.lost_by(&[0]), [0; 0]);
    });
}

#[test]
fn a_full_pipe_is_no_death() {
    scenario(|net| {
        net.form(1);
        let value = "x".repeat(600_000);
        ["a", "b", "c"].into_iter().for_each(|key| net.put(0, key, &value));
        // Each value blocks the line for 15 s.
        net.swarm.set_link_speed(40_000.try_into().unwrap());
        net.start();
        net.wait("the newcomer is ready", 90 * SECOND, |net| net[1].is_ready());
        assert_eq!(["a", "b", "c"].map(|key| net.holders(key)), [[0, 1]; 3]);
        assert_eq!(net.lost_by(&[0, 1]), [0; 0]);
    });
}

#[test]
fn two_halves_each_go_on_and_join_again() {
    scenario(|net| {
        // The only seed is dead by then.
        net.spec.config.seeds = vec![addr_of(0)];
        let mut client = under_load(net, 7);
        net.kill(0);
        client.settle(net);
        net.partition(&[1, 2, 3], &[4, 5, 6]);
        client.wait(net, "each half is a cluster", |net| net.is_cluster(&[1, 2, 3]) && net.is_cluster(&[4, 5, 6]));
        net.put(1, "side", "left");
        net.put(4, "side", "right");
        client.run(net, 15 * SECOND);
        assert_eq!([2, 5].map(|node| net.get(node, "side").unwrap()), ["left", "right"]);
        net.heal();
        client.assert_recovers(net);
        net.assert_cached("side", Some("right"));
    });
}

#[test]
fn a_partition_of_days_heals_and_no_deleted_key_returns() {
    with_seeds(size(1, 2), |seed| {
        let net = &mut Network::new(seed);
        net.form(3);
        net.set_state(0, "deleted", "old");
        net.put(0, "sku", "old");
        net.settle();
        net.partition(&[0, 1], &[2]);
        net.delete_state(0, "deleted");
        net.set_state(2, "written", "apart");
        net.run(size(2, 14) * 24 * HOUR);
        net.heal();
        net.wait("the partition heals", 15 * SECOND, |net| net.is_cluster(&[0, 1, 2]));
        net.assert_state("deleted", None);
        net.assert_state("written", Some("apart"));
        net.assert_cached("sku", None);
    });
}
