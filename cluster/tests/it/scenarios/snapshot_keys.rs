//! Clusters with one name and different keys at one store, and changes of the key.

use septa_cluster::{Problem, testing::MemoryStore};
use septa_core::group::{Group, Key};

use super::snapshots::{flush, form, stop_all};
use crate::network::{Network, SECOND, group, scenario};

fn both_keys(first: u8, second: u8) -> Group {
    group("shop", first).with_second_key(Key::from_bytes([second; 32]))
}

/// Starts a cluster of its own, with the key 2.
fn start_staging(net: &mut Network, store: &MemoryStore) -> usize {
    let staging = net.start_with(|spec| {
        spec.group = group("shop", 2);
        spec.config.seeds.clear();
        spec.own_store = Some(store.clone());
    });
    let others = net.running();
    net.partition(&[staging], &others);
    net.run(15 * SECOND);
    staging
}

fn refuses_other_key(net: &Network, node: usize) -> bool {
    let is_refusal =
        |it: &Problem| matches!(it, Problem::UnusableSnapshot { defect, .. } if defect.contains("another key"));
    net[node].problems().iter().any(is_refusal)
}

fn value<'n>(net: &'n Network, node: usize, key: &str) -> Option<&'n [u8]> {
    net[node].state().get(key).map(|value| &value[..])
}

#[test]
fn production_neither_takes_nor_loses_a_snapshot_to_staging() {
    scenario(|net| {
        let store = form(net, 1);
        assert!(flush(net, 0));
        net.run(SECOND);
        let of_production = store.objects().clone();
        let staging = start_staging(net, &store);
        assert!(!net[staging].is_ready() && refuses_other_key(net, staging), "{net}");
        assert_eq!(value(net, staging, "flag"), None);
        assert_eq!(*store.objects(), of_production);
        net.kill(staging);

        // Somebody copies a snapshot of staging into the store.
        let of_staging = MemoryStore::default();
        let staging = start_staging(net, &of_staging);
        net.set_state(staging, "flag", "sandbox");
        assert!(flush(net, staging));
        store.objects().extend(of_staging.objects().clone());
        assert!(flush(net, 0) && refuses_other_key(net, 0), "{net}");
        assert_eq!(value(net, 0, "flag"), Some(&b"on"[..]));

        // Not after a full stop either. Without the other's snapshot, it starts as it was.
        [0, staging].into_iter().for_each(|node| net.kill(node));
        let new = net.start();
        net.run(20 * SECOND);
        assert!(!net[new].is_ready() && refuses_other_key(net, new), "{net}");
        store.objects().retain(|name, _| of_production.contains_key(name));
        net.settle();
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn a_member_with_the_store_of_another_cluster_does_not_bring_its_state_in() {
    scenario(|net| {
        form(net, 1);
        let of_staging = MemoryStore::default();
        let staging = start_staging(net, &of_staging);
        net.set_state(staging, "secret", "of staging");
        assert!(flush(net, staging));
        net.kill(staging);
        let new = net.start_with(|spec| spec.own_store = Some(of_staging));
        net.run(20 * SECOND);
        assert!(!net[new].is_ready() && refuses_other_key(net, new), "{net}");
        net.assert_state("secret", None);
    });
}

#[test]
fn after_a_full_stop_the_state_loads_only_with_its_key() {
    scenario(|net| {
        form(net, 2);
        stop_all(net);
        let stranger = net.start_with(|spec| spec.group = group("shop", 2));
        net.run(60 * SECOND);
        assert!(!net[stranger].is_ready() && refuses_other_key(net, stranger), "{net}");
        net.assert_state("flag", None);
        net.kill(stranger);

        net.spec.group = both_keys(2, 1);
        net.form(2);
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn a_rotation_of_the_key_leaves_one_snapshot_and_no_problem() {
    for writes in [false, true] {
        scenario(|net| {
            let store = form(net, 2);
            for (step, group) in
                [both_keys(1, 2), both_keys(2, 1), group("shop", 2), group("shop", 2)].iter().enumerate()
            {
                let old = net.running()[0];
                net.leave(old);
                net.wait("it has left", 10 * SECOND, |net| net[old].has_left());
                let new = net.start_with(|spec| spec.group = group.clone());
                net.settle();
                if writes {
                    net.running().into_iter().for_each(|node| net.set_state(node, "step", &step.to_string()));
                }
                net.run(5 * SECOND);
                assert_eq!((net[new].problems(), store.objects().len()), (Vec::new(), 1), "{net}");
            }
        });
    }
}

#[test]
fn the_snapshot_of_an_older_version_gets_the_mark_of_the_next_member_that_starts() {
    scenario(|net| {
        net.spec.leaves_no_mark = true;
        let store = form(net, 1);
        stop_all(net);
        net.spec.leaves_no_mark = false;
        net.form(1);
        net.assert_state("flag", Some("on"));
        net.run(SECOND);
        let marked = store.objects().clone();
        // One without a mark would be merged and deleted.
        let staging = start_staging(net, &store);
        assert!(!net[staging].is_ready() && refuses_other_key(net, staging), "{net}");
        assert!(marked.len() == 1 && marked.keys().all(|name| store.objects().contains_key(name)));
    });
}
