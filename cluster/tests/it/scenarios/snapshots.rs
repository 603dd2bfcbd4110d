//! The state across full stops.

use std::{collections::BTreeMap, time::Duration};

use septa_cluster::{Instance, Problem, cache::Command, testing::MemoryStore};

use crate::network::{HOUR, MS, Network, SECOND, group, scenario};

pub(super) fn form(net: &mut Network, count: u32) -> MemoryStore {
    let store = net.store.insert(MemoryStore::default()).clone();
    net.form(count);
    net.set_state(0, "flag", "on");
    store
}

pub(super) fn flush(net: &mut Network, node: usize) -> bool {
    let flush = net.call(node, Instance::flush);
    net.wait("a flush ends", 5 * SECOND, |net| net[node].flushed(flush).is_some());
    net[node].flushed(flush).unwrap().is_ok()
}

pub(super) fn stop_all(net: &mut Network) {
    net.running().into_iter().for_each(|node| net.leave(node));
    net.wait("all have left", 10 * SECOND, |net| net.running().is_empty());
}

#[test]
fn a_graceful_stop_of_all_members_loses_nothing() {
    scenario(|net| {
        let store = form(net, 3);
        net.execute(1, Command::Clear);
        net.delete_state(2, "gone");
        net.run(100 * MS);
        let digest = net[0].state().digest();
        stop_all(net);
        assert!((0..3).all(|node| net[node].problems().is_empty()));
        let new = net.start_with(|spec| spec.clock_offset = -3600);
        net.wait("it is ready", 5 * SECOND, |net| net[new].is_ready());
        assert_eq!((net[new].state().digest(), store.objects().len()), (digest, 1));
        net.set_state(new, "flag", "later, by an earlier clock");
        net.assert_state("flag", Some("later, by an earlier clock"));
    });
}

#[test]
fn a_write_is_saved_soon_and_an_older_snapshot_revives_no_key() {
    scenario(|net| {
        let store = form(net, 1);
        assert!(flush(net, 0));
        let old = store.objects().clone();
        net.delete_state(0, "flag");
        net.run(2 * SECOND);
        net.kill(0);
        store.objects().extend(old);
        net.form(1);
        net.assert_state("flag", None);
    });
}

#[test]
fn flushed_writes_survive_savers_that_are_killed_at_any_call() {
    scenario(|net| {
        form(net, 3);
        kill_savers_at_any_call(net, 30, 1, 50 * MS);
    });
}

/// Checks in each round that no flushed write is lost.
pub(super) fn kill_savers_at_any_call(net: &mut Network, rounds: usize, value_len: usize, pause: Duration) {
    let mut flushed = BTreeMap::new();
    for round in 0..rounds {
        // Each has writes that the others can learn only from the store.
        let nodes = net.running();
        net.cut(&nodes, &nodes);
        let mut pending = Vec::new();
        for (index, &node) in nodes.iter().enumerate() {
            let (key, value) =
                (format!("{index}/{}", round % 5), (round % 3 > 0).then(|| format!("{round:value_len$}")));
            flushed.remove(&key);
            match &value {
                Some(value) => net.set_state(node, &key, value),
                None => net.delete_state(node, &key),
            }
            pending.push((node, net.call(node, Instance::flush), key, value));
            net.run_up_to(pause);
        }
        for (node, flush, key, value) in pending {
            net.run_up_to(pause);
            net.kill(node);
            flushed.extend((net[node].flushed(flush) == Some(Ok(()))).then_some((key, value)));
        }
        net.form(3);
        flushed.iter().for_each(|(key, value)| net.assert_state(key, value.as_deref()));
    }
    assert!(flushed.len() > 3);
}

#[test]
fn a_damaged_foreign_or_unreachable_store_gives_no_ready_member_and_is_not_changed() {
    for fault in ["cut short", "another name", "is down"] {
        scenario(|net| {
            let store = form(net, 1);
            stop_all(net);
            let whole = store.objects().clone();
            match fault {
                "cut short" => store.objects().values_mut().for_each(|object| object.truncate(70)),
                "another name" => net.spec.group = group("other", 1),
                _ => net.store.as_mut().unwrap().is_down = true,
            }
            let (before, new) = (store.objects().clone(), [net.start(), net.start()]);
            net.run(100 * SECOND);
            assert!(
                new.iter().all(|&it| !net[it].is_ready() && net[it].problems()[0].to_string().contains(fault)),
                "{net}"
            );
            net.set_state(new[0], "early", "write");
            assert!(!flush(net, new[0]));
            net.leave(new[0]);
            net.run(10 * SECOND);
            assert_eq!(*store.objects(), before);
            if fault != "another name" {
                (*store.objects(), net.store) = (whole, Some(store.clone()));
                net.settle();
                net.assert_state("flag", Some("on"));
                net.wait("the problem ends", 2 * SECOND, |net| net[new[1]].problems().is_empty());
            }
        });
    }
}

#[test]
fn a_failed_save_is_reported_and_a_hand_off_waits_for_the_store() {
    scenario(|net| {
        let store = form(net, 1);
        net.store.as_mut().unwrap().is_down = true;
        assert!(!flush(net, 0) && matches!(net[0].problems()[..], [Problem::SnapshotStore { .. }]));
        net.call(0, Instance::hand_off);
        net.run(60 * SECOND);
        assert!(!net[0].has_left());
        net.store = Some(store);
        net.wait("it has left", 10 * SECOND, |net| net[0].has_left());
        net.form(1);
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn a_snapshot_that_is_damaged_after_its_save_is_replaced_beside_it() {
    scenario(|net| {
        let store = form(net, 1);
        assert!(flush(net, 0));
        net.run(SECOND);
        store.objects().values_mut().for_each(|object| object.clear());
        stop_all(net);
        assert_eq!(store.objects().len(), 2);
        store.objects().retain(|_, object| !object.is_empty());
        net.form(1);
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn the_last_save_outlasts_a_short_failure_of_the_store() {
    scenario(|net| {
        let store = form(net, 1);
        net.store.as_mut().unwrap().is_down = true;
        net.leave(0);
        net.run(3 * SECOND);
        net.store = Some(store);
        net.wait("it has left", 5 * SECOND, |net| net[0].has_left());
        net.form(1);
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn a_store_can_have_4096_snapshots_that_people_have_named() {
    let net = &mut Network::new(0);
    let store = form(net, 1);
    for count in [4097, 4096] {
        *store.objects() = (0..count).map(|number| (format!("{number}.snapshot"), Default::default())).collect();
        let flush = net.call(0, Instance::flush);
        net.wait("a flush ends", 300 * SECOND, |net| net[0].flushed(flush).is_some());
        assert_eq!(net[0].flushed(flush).unwrap().is_ok(), count == 4096);
    }
}

#[test]
fn the_others_save_the_write_of_a_member_that_crashes_at_once() {
    scenario(|net| {
        form(net, 3);
        net.run(100 * MS);
        net.kill(0);
        net.run(6 * SECOND);
        [1, 2].into_iter().for_each(|node| net.kill(node));
        net.form(1);
        net.assert_state("flag", Some("on"));
    });
}

#[test]
fn a_store_that_keeps_nothing_fails_a_flush_and_a_start() {
    scenario(|net| {
        let store = form(net, 1);
        let forget = |net: &mut Network| {
            for _ in 0..1000 {
                store.objects().clear();
                net.run(10 * MS);
            }
        };
        let flush = net.call(0, Instance::flush);
        forget(net);
        assert!(net[0].flushed(flush).unwrap().is_err());
        net.kill(0);
        let new = net.start();
        forget(net);
        assert!(!net[new].is_ready() && net[new].problems()[0].to_string().contains("does not list"), "{net}");
    });
}

#[test]
fn a_store_that_hangs_is_reported_until_it_responds() {
    scenario(|net| {
        let store = form(net, 1);
        net.store = None;
        net.wait("it is reported", 13 * SECOND, |net| matches!(net[0].problems()[..], [Problem::SnapshotStore { .. }]));
        net.store = Some(store);
        net.wait("the problem ends", 2 * SECOND, |net| net[0].problems().is_empty());
    });
}

#[test]
fn a_store_with_more_snapshots_than_can_be_cleaned_up_says_which_can_go() {
    let net = &mut Network::new(0);
    let store = form(net, 1);
    *store.objects() = (0..=1 << 18).map(|number| (format!("{number:032x}.snapshot"), Default::default())).collect();
    let flush = net.call(0, Instance::flush);
    net.wait("a flush ends", SECOND, |net| net[0].flushed(flush).is_some());
    assert!(net[0].flushed(flush).unwrap().unwrap_err().to_string().contains("delete the oldest"));
}

#[test]
fn a_store_with_thousands_of_old_snapshots_is_cleaned_up() {
    let net = &mut Network::new(0);
    let store = form(net, 1);
    stop_all(net);
    let (_, snapshot) = store.objects().pop_first().unwrap();
    *store.objects() = (0..4200).map(|number| (format!("{number:032x}.snapshot"), snapshot.clone())).collect();
    let new = net.start();
    net.wait("one is left", 300 * SECOND, |_| store.objects().len() == 1);
    assert!(net[new].is_ready());
    net.assert_state("flag", Some("on"));
}

#[test]
fn a_store_that_is_full_of_old_snapshots_recovers_once_they_can_be_deleted() {
    scenario(|net| {
        let store = form(net, 1);
        net.quirks.denies_deleting = true;
        net.quirks.capacity = Some(1000);
        for index in 0..10 {
            net.set_state(0, "flag", &index.to_string());
            net.run(2 * SECOND);
        }
        assert!(!flush(net, 0) && net[0].problems()[0].to_string().contains("the store is full"), "{net}");
        net.quirks.denies_deleting = false;
        net.wait("the problem ends", 10 * SECOND, |net| net[0].problems().is_empty());
        assert_eq!(store.objects().len(), 1);
        net.kill(0);
        net.form(1);
        net.assert_state("flag", Some("9"));
    });
}

#[test]
fn members_that_put_one_name_together_all_succeed() {
    scenario(|net| {
        form(net, 3);
        net.quirks.throttles_names = true;
        for round in 0..5 {
            net.set_state(0, "flag", &round.to_string());
            net.run(100 * MS);
            let flushes = [0, 1, 2].map(|node| (node, net.call(node, Instance::flush)));
            net.wait("they end", SECOND, |net| flushes.iter().all(|&(node, it)| net[node].flushed(it).is_some()));
            assert_eq!(flushes.map(|(node, flush)| net[node].flushed(flush)), [const { Some(Ok(())) }; 3]);
            net.run(5 * SECOND);
        }
    });
}

#[test]
fn a_store_that_is_emptied_is_reported_and_filled_again() {
    scenario(|net| {
        let store = form(net, 1);
        assert!(flush(net, 0));
        net.run(SECOND);
        // A backup that was restored long ago must not hide the loss.
        let (_, backup) = store.objects().pop_first().unwrap();
        store.objects().insert("backup.snapshot".into(), backup);
        net.set_state(0, "flag", "off");
        net.run(3 * SECOND);
        assert_eq!((net[0].problems(), store.objects().len()), (vec![Problem::SnapshotsVanished], 2));
        assert!(!flush(net, 0));
        assert!(flush(net, 0));
        net.store = None;
        net.run(HOUR);
        assert!(!net[0].problems().contains(&Problem::SnapshotsVanished));
    });
}

#[test]
fn a_call_that_needs_longer_than_its_timeout_gets_more_time() {
    let net = &mut Network::new(0);
    let store = form(net, 1);
    net.run(2 * SECOND);
    net.store = None;
    let flush = net.call(0, Instance::flush);
    net.run(61 * SECOND);
    assert!(net[0].flushed(flush).unwrap().is_err());
    let flush = net.call(0, Instance::flush);
    net.run(110 * SECOND);
    assert_eq!(net[0].flushed(flush), None);
    net.store = Some(store);
    net.wait("it is saved", SECOND, |net| net[0].flushed(flush) == Some(Ok(())));
}

#[test]
fn a_large_put_has_time_for_its_size() {
    let net = &mut Network::new(0);
    let store = form(net, 1);
    net.run(2 * SECOND);
    net.store = None;
    (0..70).for_each(|index| net.set_state(0, &index.to_string(), &"v".repeat(64 << 10)));
    let flush = net.call(0, Instance::flush);
    // The listing, and the snapshot that a flush reads again.
    for _ in 0..2 {
        net.run(MS);
        net.serve_store_call(0, &store);
    }
    net.run(110 * SECOND);
    assert_eq!(net[0].flushed(flush), None);
    net.store = Some(store);
    net.wait("it is saved", SECOND, |net| net[0].flushed(flush) == Some(Ok(())));
}

#[test]
fn the_last_member_without_a_store_reports_the_loss_of_a_deletion() {
    let net = &mut Network::new(0);
    net.form(1);
    net.delete_state(0, "token");
    stop_all(net);
    assert_eq!(net[0].problems(), [Problem::LastMember]);
}
