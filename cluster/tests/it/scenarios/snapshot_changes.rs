//! A state that is so large that members save only its changes.

use std::{assert_matches, sync::atomic::Ordering::Relaxed};

use septa_cluster::{Problem, testing::MemoryStore};

use super::snapshots::{flush, form, kill_savers_at_any_call, stop_all};
use crate::network::{MS, Network, SECOND, scenario};

/// Forms a cluster whose state has so many values of 1,000 bytes.
fn form_large(net: &mut Network, members: u32, values: usize) -> MemoryStore {
    let store = form(net, members);
    (0..values).for_each(|index| net.set_state(0, &format!("large/{index}"), &"v".repeat(1000)));
    net.run(15 * SECOND);
    store
}

fn is_changes(name: &str) -> bool {
    name.contains("-since-")
}

#[test]
fn tiny_writes_of_eight_members_move_less_than_one_copy_of_the_state() {
    let net = &mut Network::new(0);
    let store = form_large(net, 8, 1000);
    net.quirks.moved.store(0, Relaxed);
    for index in 0..69 {
        net.set_state(index % 8, &format!("tiny/{index}"), "v");
        net.run(320 * MS);
    }
    net.run(80 * SECOND);
    let moved = net.quirks.moved.load(Relaxed);
    assert!(moved < 1_000_000 && store.objects().len() == 2, "{moved} bytes, {:?}", store.objects().keys());

    net.delete_state(3, "large/0");
    net.run(1200 * MS);
    let digest = net[3].state().digest();
    net.running().into_iter().for_each(|node| net.kill(node));
    net.form(1);
    assert_eq!(net[8].state().digest(), digest);
}

#[test]
fn flushed_changes_survive_savers_that_are_killed_at_any_call() {
    scenario(|net| {
        form_large(net, 3, 40);
        // The changes outgrow their share of the base every few rounds.
        kill_savers_at_any_call(net, 12, 400, 120 * MS);
        net.assert_state("large/39", Some(&"v".repeat(1000)));
    });
}

#[test]
fn changes_that_have_grown_become_a_whole_snapshot() {
    let net = &mut Network::new(0);
    let store = form_large(net, 2, 64);
    for (len, has_changes) in [(1900, true), (2100, false), (1, true)] {
        net.set_state(0, "growing", &"v".repeat(len));
        net.run(6 * SECOND);
        assert_eq!(store.objects().keys().any(|name| is_changes(name)), has_changes);
        assert_eq!(store.objects().len(), 1 + usize::from(has_changes));
    }
}

#[test]
fn a_base_that_is_lost_or_damaged_is_saved_again() {
    for is_damaged in [false, true] {
        let net = &mut Network::new(0);
        let store = form_large(net, 1, 40);
        net.set_state(0, "flag", "off");
        net.run(2 * SECOND);
        if is_damaged {
            store.objects().iter_mut().filter(|(name, _)| !is_changes(name)).for_each(|(_, object)| object.clear());
            assert!(flush(net, 0));
        } else {
            store.objects().retain(|name, _| is_changes(name));
            net.run(80 * SECOND);
        }
        net.kill(0);
        store.objects().retain(|_, object| !object.is_empty());
        net.form(1);
        assert_eq!(net[1].state().digest(), net[0].state().digest());
    }
}

#[test]
fn changes_without_their_base_give_no_ready_member() {
    let net = &mut Network::new(0);
    let store = form_large(net, 1, 40);
    net.set_state(0, "flag", "off");
    stop_all(net);
    store.objects().retain(|name, _| is_changes(name));
    let new = net.start();
    net.run(20 * SECOND);
    let problems = net[new].problems();
    assert_matches!(&problems[..], [Problem::SnapshotStore { cause }] if cause.contains("rest.snapshot"), "{net}");
    assert!(!net[new].is_ready());

    let (_, changes) = store.objects().pop_first().unwrap();
    store.objects().insert("rest.snapshot".into(), changes);
    net.settle();
    net.assert_state("flag", Some("off"));
}
