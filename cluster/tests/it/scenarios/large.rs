//! Clusters above 64 members: about 100 in the short run, 500 in the full one, or `SEPTA_MEMBERS`.

use std::env;

use septa_cluster::{
    Problem,
    cache::{Command, Outcome},
};

use crate::{
    client::Client,
    network::{MS, Network, SECOND, balancer},
    seeds::{size, with_regressions},
};

fn members() -> usize {
    members_or(100)
}

fn members_or(short: usize) -> usize {
    env::var("SEPTA_MEMBERS").map_or(size(short, 500), |count| count.parse().unwrap())
}

pub(super) fn large(body: impl Fn(&mut Network) + Sync) {
    with_members(members(), body);
}

/// Odd seeds start all processes at one moment, so that their timers are in step and news travels slowest.
fn with_members(count: usize, body: impl Fn(&mut Network) + Sync) {
    with_regressions(size(0, 2), &[1], |seed| {
        let net = &mut Network::new(seed);
        net.spec.max_members = 1024;
        net.form(3);
        net.spec.config.seeds = Vec::from_iter((0..3).map(crate::network::addr_of));
        for _ in 3..count {
            net.start();
            if seed % 2 == 0 {
                net.run_up_to(2 * SECOND / count as u32);
            }
        }
        net.settle();
        assert!(net.time() < 12 * SECOND, "the cluster has formed at {:?}", net.time());
        net.spec.config.seeds = vec![balancer()];
        net.run(20 * SECOND);
        body(net);
    });
}

fn most_links(net: &Network) -> usize {
    net.running().into_iter().map(|node| net.swarm.neighbours(node).count()).max().unwrap()
}

#[track_caller]
fn assert_only_lost(net: &Network, by: &[usize], gone: &[usize]) {
    let mut lost = net.lost_by(by);
    lost.retain(|node| !gone.contains(node));
    assert_eq!(lost, [0; 0], "live members were removed");
}

#[test]
fn idle_members_keep_few_links_and_those_of_a_busy_one_close_again() {
    large(|net| {
        let (count, links, before) = (members(), most_links(net), net.sent.get());
        net.run(10 * SECOND);
        let rate = (net.sent.get() - before) / 10 / count;
        println!("{count} idle members: at most {links} links, {rate} B/s for each");
        // Fewer members share more segments.
        assert!(links <= if count < 500 { 80 } else { 45 } && rate <= 30 * count.max(200));
        let kept = net.swarm.neighbours(5).count();
        assert_eq!(net.execute(5, Command::Clear), Outcome::Done);
        net.run(50 * SECOND);
        assert_eq!(net.swarm.neighbours(5).count(), count - 1);
        net.run(25 * SECOND);
        assert!(net.swarm.neighbours(5).count() <= kept + 3, "only seeds may be linked beside the {kept}");
        assert_only_lost(net, &net.running(), &[]);
        assert!(net.running().iter().all(|&node| net[node].problems().is_empty()), "{net}");
    });
}

#[test]
fn the_first_write_and_the_first_clear_skip_no_holder() {
    large(|net| {
        for node in 0..30 {
            net.put(node, &node.to_string(), "value");
            assert_eq!(net.holders(&node.to_string()).len(), 2);
        }
        assert_eq!(net.execute(40, Command::Clear), Outcome::Done);
        assert!((0..30).all(|key| net.holders(&key.to_string()).is_empty()));
    });
}

#[test]
fn the_state_reaches_all_members_at_once() {
    large(|net| {
        net.set_state(7, "flag", "on");
        net.delete_state(8, "unknown");
        net.run(200 * MS);
        net.assert_state("flag", Some("on"));
        assert!(net.is_cluster(&net.running()));
    });
}

#[test]
fn a_change_of_a_member_reaches_all_within_one_heartbeat() {
    large(|net| {
        net.call(7, |instance, now| instance.set_meta(now, [("role".into(), "primary".into())].into())).unwrap();
        net.run(250 * MS);
        assert!(net.running().iter().all(|&node| net[node].view() == net[7].view()));
    });
}

#[test]
fn the_crash_of_a_host_or_a_zone_is_known_to_all_within_12_seconds() {
    large(|net| {
        let gone = Vec::from_iter((4..members()).step_by(3));
        for hosts in [&gone[..1], &gone[1..]] {
            net.run_up_to(SECOND);
            hosts.iter().for_each(|&node| net.crash(node));
            let rest = net.running();
            let time =
                net.wait("all know", 12 * SECOND, |net| rest.iter().all(|&it| net[it].members().len() == rest.len()));
            println!("{} of {} crash: known to all after {time:.1?}", hosts.len(), members());
            net.settle();
        }
        assert_only_lost(net, &net.running(), &gone);
    });
}

#[test]
fn two_halves_each_keep_their_members_and_join_again() {
    with_members(members().max(150), |net| {
        let (one, other): (Vec<_>, Vec<_>) = net.running().iter().partition(|node| *node % 2 == 0);
        net.partition(&one, &other);
        net.run(12 * SECOND);
        assert!(one.iter().all(|&node| net[node].members().len() == one.len()), "{net}");
        net.wait("each half is a cluster", 20 * SECOND, |net| net.is_cluster(&one) && net.is_cluster(&other));
        net.set_state(one[9], "flag", "on");
        net.heal();
        net.settle();
        net.assert_state("flag", Some("on"));
        assert_only_lost(net, &one, &other);
        assert_only_lost(net, &other, &one);
    });
}

#[test]
fn a_member_that_loses_all_its_links_finds_new_neighbours() {
    large(|net| {
        let linked = Vec::from_iter(net.swarm.neighbours(9));
        net.partition(&[9], &linked);
        net.run(30 * SECOND);
        assert_only_lost(net, &net.running(), &[]);
    });
}

#[test]
fn deaf_and_paused_members_remove_no_live_one_and_revive_no_dead_one() {
    large(|net| {
        let (deaf, paused, dead, all) = (3, 4, 5, net.running());
        net.cut(&all, &[deaf]);
        net.cut(&all[10..20], &all[20..40]);
        net.pause(paused);
        net.run(SECOND);
        net.crash(dead);
        net.run(4 * SECOND);
        net.resume(paused);
        net.run(25 * SECOND);
        assert_only_lost(net, &all[6..], &[deaf, dead]);
        assert_eq!(net.lost_by(&all[6..]).iter().filter(|node| **node == dead).count(), all.len() - 6);
        net.heal();
        net.settle();
    });
}

#[test]
fn a_rolling_update_of_a_large_cluster_loses_no_key() {
    let count = members_or(68);
    with_members(count, |net| {
        let mut client = Client::new(net, 1000);
        net.set_state(0, "flag", "on");
        for old in net.running().chunks(count / 4) {
            for (old, new) in Vec::from_iter(old.iter().map(|&old| (old, net.start()))) {
                client.wait(net, "a newcomer is ready", |net| net[new].is_ready());
                net.leave(old);
            }
            let began = net.time();
            client.wait(net, "the old ones have left", |net| old.iter().all(|&node| net[node].has_left()));
            assert!(net.time() - began < 25 * SECOND);
        }
        client.settle(net);
        client.assert_flawless(net);
        net.assert_state("flag", Some("on"));
        assert_only_lost(net, &net.running(), &[]);
    });
}

#[test]
fn members_without_a_link_to_a_leaver_learn_of_it_before_it_is_gone() {
    large(|net| {
        let (leaver, id) = (9, net.processes[9].id);
        let far = (10..).find(|&node| !net[node].is_linked(&id)).unwrap();
        net.pause(far);
        net.leave(leaver);
        net.run(SECOND);
        net.resume(far);
        net.wait("it has left", 5 * SECOND, |net| net[leaver].has_left());
        assert!(net[far].view().get(&id).is_none_or(|member| member.status == septa_cluster::Status::Leaving));
    });
}

#[test]
fn callers_do_not_notice_when_a_cluster_crosses_64_members() {
    with_members(60, |net| {
        let mut client = Client::new(net, 500);
        for _ in 0..size(2, 5) {
            (0..10).for_each(|_| _ = net.start());
            client.settle(net);
            net.run(80 * SECOND);
            assert!(net.running().iter().any(|&node| net.swarm.neighbours(node).count() < 60));
            net.running()[..10].iter().for_each(|&node| net.leave(node));
            client.settle(net);
        }
        client.assert_flawless(net);
        assert_only_lost(net, &net.running(), &[]);
    });
}

#[test]
fn a_newcomer_with_too_low_a_limit_stays_out_and_holds_nobody_back() {
    with_members(70, |net| {
        let small = net.start_with(|spec| spec.max_members = 64);
        let new = net.start_with(|spec| spec.config.seeds = [small, 0].map(crate::network::addr_of).into());
        net.run(30 * SECOND);
        assert!(!net[small].is_ready() && net[small].problems().contains(&Problem::Full), "{net}");
        assert!(net.is_cluster(&Vec::from_iter((0..70).chain([new]))), "{net}");
        assert_only_lost(net, &Vec::from_iter(0..70), &[]);
    });
}

#[test]
fn all_members_can_leave_at_once() {
    large(|net| {
        let all = net.running();
        Client::new(net, 500);
        // The last one has no links left when its time has come.
        all[1..].iter().for_each(|&node| net.leave(node));
        net.run(1900 * MS);
        let links = net.swarm.neighbours(9).count();
        println!("one of {} leavers has {links} links", all.len());
        // Among fewer members, the search for neighbours reaches most of them.
        assert!(all.len() < 250 || links < all.len() * 2 / 3, "the leavers form a full mesh");
        net.leave(0);
        net.wait("all have left", 25 * SECOND, |net| net.running().is_empty());
        assert!(all.iter().all(|&node| !net[node].problems().contains(&Problem::NotHandedOff)));
    });
}

#[test]
fn a_newcomer_that_has_its_share_is_not_held_up_by_further_ones() {
    with_members(70, |net| {
        let first = net.start();
        net.run(1500 * MS);
        while !net[first].is_ready() {
            assert!(net.start() < first + 70, "{net}");
            net.run(40 * MS);
        }
    });
}
