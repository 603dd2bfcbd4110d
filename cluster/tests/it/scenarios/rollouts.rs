//! Rolling updates with few or wrong seeds keep the data, or stall and say why.

use std::time::Duration;

use septa_cluster::{Instance, Problem};

use crate::network::{Condition, Network, SECOND, addr_of, balancer, group, scenario};

/// Starts node 0 without seeds, and the others with its address and peer id. Writes to state and cache.
fn form_around_one_seed(net: &mut Network, others: u32) {
    net.start_with(|spec| spec.config.seeds.clear());
    net.spec.config.seeds = vec![addr_of(0).with_peer(net.processes[0].id).unwrap()];
    net.form(others);
    net.set_state(0, "flag", "on");
    net.put(0, "sku", "9.99");
    net.run(30 * SECOND);
}

fn assert_kept(net: &mut Network) {
    net.settle();
    net.assert_state("flag", Some("on"));
    net.assert_cached("sku", Some("9.99"));
}

fn stop(net: &mut Network, node: usize) {
    net.leave(node);
    net.wait("it has left", 20 * SECOND, |net| net[node].has_left());
}

#[test]
fn the_only_seed_is_not_ready_after_a_restart_until_the_others_have_found_it() {
    for (others, seeds, downtime) in [(1, vec![], 0), (5, vec![], 60), (2, vec![addr_of(0)], 3)] {
        scenario(|net| {
            form_around_one_seed(net, others);
            stop(net, 0);
            net.run(downtime * SECOND);
            net.run_up_to(SECOND);
            let new = net.start_with(|spec| (spec.host_of, spec.config.seeds) = (Some(0), seeds.clone()));
            net.wait("it is ready", 5 * SECOND, |net| net[new].is_ready());
            assert_eq!(net[new].members().len(), net.running().len());
            (1..new).for_each(|old| stop(net, old));
            assert_kept(net);
        });
    }
}

#[test]
fn a_newcomer_whose_seeds_do_not_answer_is_never_ready() {
    scenario(|net| {
        form_around_one_seed(net, 1);
        net.kill(0);
        let new = net.start();
        net.run(600 * SECOND);
        assert!(!net[new].is_ready() && matches!(net[new].problems()[..], [Problem::NoSeedAnswers { .. }]), "{net}");
        net.start_with(|spec| (spec.host_of, spec.config.seeds) = (Some(0), Vec::new()));
        assert_kept(net);
        net.wait("the problem ends", 2 * SECOND, |net| net[new].problems().is_empty());
    });
}

#[test]
fn a_newcomer_that_is_cut_off_while_it_joins_is_not_ready() {
    scenario(|net| {
        net.form(2);
        let new = net.start();
        net.wait("it has met a member", SECOND, |net| net[new].members().len() > 1);
        net.partition(&[0, 1], &[new]);
        net.run(60 * SECOND);
        assert!(!net[new].is_ready() && matches!(net[new].problems()[..], [Problem::Split { .. }, ..]), "{net}");
        net.heal();
        net.settle();
    });
}

#[test]
fn the_last_member_asks_its_seeds_for_a_successor() {
    scenario(|net| {
        form_around_one_seed(net, 1);
        stop(net, 0);
        net.spec.config.join_timeout = Duration::ZERO;
        net.start_with(|spec| (spec.host_of, spec.config.seeds) = (Some(0), Vec::new()));
        stop(net, 1);
        assert_eq!(net[1].problems(), []);
        assert_kept(net);
    });
}

#[test]
fn a_member_whose_data_finds_no_successor_says_so() {
    for is_cut_off in [false, true] {
        scenario(|net| {
            form_around_one_seed(net, 1);
            if is_cut_off {
                net.partition(&[0], &[1])
            } else {
                stop(net, 0)
            }
            stop(net, 1);
            let loss = if is_cut_off { Problem::NotHandedOff } else { Problem::LastMember };
            assert!(net[1].problems().contains(&loss), "{:?}", net[1].problems());
            assert!(!net[0].problems().contains(&Problem::LastMember));
        });
    }
}

#[test]
fn a_rolling_update_behind_a_load_balancer_keeps_the_data() {
    scenario(|net| {
        net.spec.config.seeds = vec![balancer()];
        net.form(3);
        net.set_state(0, "flag", "on");
        net.put(0, "sku", "9.99");
        for old in 0..12 {
            stop(net, old);
            let new = net.start();
            net.wait("it is ready", 5 * SECOND, |net| net[new].is_ready());
            assert_eq!(net[new].members().len(), 3, "{net}");
        }
        assert_kept(net);
    });
}

#[test]
fn a_newcomer_with_a_wrong_key_behind_a_load_balancer_is_not_ready() {
    scenario(|net| {
        net.spec.config.seeds = vec![balancer()];
        net.form(3);
        let new = net.start_with(|spec| spec.group = group("shop", 2));
        net.run(30 * SECOND);
        assert!(!net[new].is_ready() && net[new].problems() == [Problem::NotAdmitted { addr: balancer() }], "{net}");
    });
}

#[test]
fn a_seed_at_the_announced_address_is_the_instance_itself_unless_a_member_answers_there() {
    for (seed, members) in [(addr_of(0), 2), (addr_of(9), 1)] {
        scenario(|net| {
            net.start_with(|spec| spec.config.seeds.clear());
            net.settle();
            let new = net.start_with(|spec| spec.config.seeds = vec![seed.clone()]);
            net.call(new, |instance, _| instance.add_own_addr(&seed));
            net.wait("it is ready", 3 * SECOND, |net| net[new].is_ready());
            net.run(15 * SECOND);
            assert_eq!((net[new].members().len(), net[new].problems()), (members, vec![]));
        });
    }
}

#[test]
fn a_seed_starts_no_cluster_while_another_seed_denies_it() {
    scenario(|net| {
        net.form(1);
        net.set(0, Condition::Full);
        let new = net.start_with(|spec| spec.config.seeds = [9, 1, 0].map(addr_of).into());
        net.run(30 * SECOND);
        let names_it = matches!(&net[new].problems()[..], [Problem::NoSeedAnswers { addr, .. }] if *addr == addr_of(0));
        assert!(!net[new].is_ready() && names_it, "{net}");
        net.set(0, Condition::Running);
        net.settle();
    });
}

#[test]
fn a_hand_off_outlasts_a_cut_unless_the_member_leaves() {
    for (delay, is_repaired) in [(0, true), (14, true), (0, false)] {
        scenario(|net| {
            net.form(3);
            net.partition(&[0, 1], &[2]);
            net.set_state(2, "flag", "on");
            net.run(delay * SECOND);
            net.call(2, Instance::hand_off);
            let is_stranded = |net: &Network| net[2].problems().contains(&Problem::NotHandedOff);
            net.wait("it says that it is cut off", 20 * SECOND, is_stranded);
            net.run(20 * SECOND);
            assert!(!net[2].has_left());
            if is_repaired {
                net.heal();
                net.call(2, Instance::hand_off);
                assert!(!is_stranded(net), "it has not searched again");
                net.wait("it has left", 20 * SECOND, |net| net[2].has_left());
                net.settle();
                net.assert_state("flag", Some("on"));
            } else {
                stop(net, 2);
            }
            assert_eq!(is_stranded(net), !is_repaired);
        });
    }
}

#[test]
fn newcomers_that_a_load_balancer_passes_to_each_other_start_no_cluster() {
    crate::seeds::with_seeds(20, |seed| {
        let net = &mut Network::new(seed);
        form_around_one_seed(net, 1);
        let new = [(); 4].map(|()| net.start_with(|spec| spec.config.seeds = vec![balancer()]));
        net.wait("all are ready", 20 * SECOND, |net| {
            assert!(new.iter().all(|&node| net.sees(node, 0) || !net[node].is_ready()), "{net}");
            new.iter().all(|&node| net[node].is_ready())
        });
    });
}
