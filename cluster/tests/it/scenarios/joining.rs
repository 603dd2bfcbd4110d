//! Instances find their cluster, and no other.

use septa_cluster::{MAX_MEMBERS, Problem};
use septa_core::group::{Key, Refusal};

use crate::{
    client::Client,
    network::{Network, SECOND, addr_of, group, scenario},
    seeds::{size, with_seeds},
};

#[test]
fn one_instance_alone_is_a_cluster() {
    scenario(|net| {
        net.form(1);
        let mut client = Client::new(net, 20);
        client.run(net, SECOND);
        client.assert_flawless(net);
        net.leave(0);
        net.wait("it has left", SECOND, |net| net[0].has_left());
    });
}

#[test]
fn all_see_the_same_members_soon() {
    scenario(|net| {
        net.spec.config.seeds = vec![addr_of(0)];
        let nodes = [(); 8].map(|()| net.start());
        net.wait("one seed introduces all", 5 * SECOND, |net| net.is_cluster(&nodes));
        net.call(3, |instance, now| instance.set_meta(now, [("role".into(), "api".into())].into())).unwrap();
        net.wait("all see the metadata", SECOND, |net| net.is_cluster(&nodes));
        net.leave(7);
        net.wait("all see a member leave", 2 * SECOND, |net| net.is_cluster(&nodes[..7]));
        assert_eq!(net.lost_by(&nodes), [0; 0]);
    });
}

#[test]
fn a_seed_that_starts_late_is_found() {
    scenario(|net| {
        net.start_with(|spec| spec.config.seeds = vec![addr_of(1)]);
        net.call(0, |instance, _| instance.start_alone());
        net.run(9 * SECOND);
        assert!(!net[0].is_ready(), "ready before the seed has had its time");
        net.run(600 * SECOND);
        assert!(net[0].is_ready() && matches!(net[0].problems()[..], [Problem::SeedsUnreachable { .. }]));
        net.start_with(|spec| spec.config.seeds.clear());
        net.wait("they meet", 5 * SECOND, |net| net.is_cluster(&[0, 1]) && net[0].problems().is_empty());
    });
}

#[test]
fn two_clusters_stay_apart_when_an_address_is_reused() {
    for (other, refusal) in [(group("blog", 1), Refusal::OtherGroup), (group("shop", 2), Refusal::WrongKey)] {
        scenario(|net| {
            net.spec.config.seeds = [0, 1, 2].map(addr_of).into();
            net.form(3);
            net.set_state(0, "shop", "ours");
            net.kill(2);
            (net.spec.group, net.spec.config.seeds) = (other.clone(), vec![addr_of(2)]);
            net.start_with(|spec| spec.host_of = Some(2));
            net.start();
            net.run(120 * SECOND);
            assert!(net.is_cluster(&[0, 1]) && net.is_cluster(&[3, 4]), "{net}");
            assert_eq!(net[3].state().get("shop"), None);
            assert_eq!(Vec::from_iter(net.swarm.machines()[0].refused()), [(net.processes[3].id, refusal)]);
        });
    }
}

#[test]
fn two_rolling_updates_change_the_key() {
    scenario(|net| {
        net.form(3);
        let mut client = Client::new(net, 100);
        for group in [group("shop", 1).with_second_key(Key::from_bytes([2; 32])), group("shop", 2)] {
            net.spec.group = group;
            client.roll(net, 1);
        }
        client.assert_flawless(net);
    });
}

#[test]
fn of_two_instances_with_one_identity_one_withdraws() {
    scenario(|net| {
        net.spec.config.seeds = vec![addr_of(0)];
        net.form(3);
        let twin = net.start_with(|spec| spec.identity_of = Some(2));
        net.wait("the later one withdraws", 60 * SECOND, |net| net[twin].problems() == [Problem::IdentityTaken]);
        net.wait("the others go on", 30 * SECOND, |net| net.is_cluster(&[0, 1, 2]));
        assert!(!net[twin].is_ready());
    });
}

#[test]
fn all_restart_at_once() {
    scenario(|net| {
        net.form(6);
        net.set_state(0, "flag", "on");
        for node in 0..6_usize {
            if node.is_multiple_of(2) { net.kill(node) } else { net.crash(node) }
        }
        // Each gets the address of another.
        for node in 0..6 {
            net.start_with(|spec| (spec.identity_of, spec.host_of) = (Some(node), Some((node + 1) % 6)));
            net.run_up_to(SECOND / 10);
        }
        net.wait("they are one cluster again", 5 * SECOND, |net| net.is_cluster(&net.running()));
        net.assert_state("flag", None);
        let mut client = Client::new(net, 50);
        client.run(net, 15 * SECOND);
        client.assert_flawless(net);
        assert_eq!(net.lost_by(&net.running()), [0; 0]);
    });
}

#[test]
fn a_newcomer_to_a_full_cluster_reports_it_and_waits_for_room() {
    with_seeds(size(2, 8), |seed| {
        let net = &mut Network::new(seed);
        net.form(MAX_MEMBERS as u32);
        let members = net.running();
        // Otherwise its seed is a name that leads to all members.
        if seed % 2 == 1 {
            net.spec.config.seeds = vec![addr_of(0)];
        }
        let extra = net.start();
        for _ in 0..70 {
            net.run(SECOND);
            assert!(net.is_cluster(&members), "the newcomer disturbs the members");
            assert!(!net[extra].is_ready(), "the newcomer is ready outside the cluster");
        }
        assert!(net[extra].problems().contains(&Problem::Full), "{:?}", net[extra].problems());
        assert_eq!(net[0].problems(), [Problem::Full]);
        net.leave(1);
        net.settle();
        assert_eq!(net[extra].members().len(), MAX_MEMBERS);
    });
}

#[test]
fn a_newcomer_reports_the_limit_of_a_member_that_it_has_not_met_until_it_is_ready() {
    scenario(|net| {
        net.form(1);
        net.spec.config.seeds = vec![addr_of(0)];
        let small = net.start_with(|spec| spec.max_members = 2);
        net.settle();
        let extra = net.start();
        net.run(30 * SECOND);
        assert_eq!((net[extra].is_ready(), net[extra].problems()), (false, vec![Problem::Full]));
        net.leave(small);
        net.settle();
        net.run(SECOND);
        assert_eq!(net[extra].problems(), []);
    });
}

#[test]
fn a_newcomer_without_room_sees_no_split_and_can_leave_at_once() {
    scenario(|net| {
        net.spec.max_members = 2;
        net.form(2);
        let new = net.start();
        net.run(60 * SECOND);
        assert_eq!((net[new].problems(), net.lost_by(&[new])), (vec![Problem::Full], vec![]));
        net.leave(new);
        net.wait("it has left", 2 * SECOND, |net| net[new].has_left());
    });
}
