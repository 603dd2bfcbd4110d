//! What the cache promises, and where its promises end.

use septa_cluster::cache::{Command, Error, Outcome};

use crate::{
    client::Client,
    network::{SECOND, TAG, scenario},
};

#[test]
fn reads_see_finished_writes_while_members_are_stable() {
    scenario(|net| {
        net.form(5);
        let mut client = Client::busy(net, 60);
        client.run(net, 5000 * client.interval);
        client.assert_flawless(net);
    });
}

#[test]
fn a_full_cache_forgets_values_but_returns_no_replaced_ones() {
    scenario(|net| {
        net.spec.config.cache.max_bytes = 128 << 10;
        net.form(3);
        let (mut latest, mut misses) = (vec![None; 400], 0);
        for round in 0..2000 {
            let (key, value) = (net.rng.below(400), format!("{round:01000}"));
            let found = net.get(round % 3, &key.to_string());
            assert!(found.is_none() || found == latest[key]);
            misses += usize::from(found != latest[key]);
            net.put(round % 3, &key.to_string(), &value);
            latest[key] = Some(value);
            assert!((0..3).all(|node| net[node].stats().cache.bytes <= 128 << 10));
        }
        assert!(misses > 0);
    });
}

#[test]
fn an_owner_that_missed_a_write_is_stale_until_it_is_reached() {
    scenario(|net| {
        net.form(3);
        let key = net.key_of([1, 2]);
        net.put(0, &key, "old");
        net.cut(&[0, 1], &[2]);
        net.put(0, &key, "new");
        assert_eq!(net.get(2, &key).unwrap(), "old");
        net.reset(0, 2);
        net.reset(1, 2);
        net.heal();
        net.run(3 * SECOND);
        net.assert_cached(&key, Some("new"));
    });
}

#[test]
fn a_write_reaches_an_owner_that_only_the_other_owner_can_reach() {
    scenario(|net| {
        net.form(4);
        let key = net.key_of([1, 2]);
        net.partition(&[0], &[2]);
        for value in ["before the cut is noticed", "after it"] {
            net.put(0, &key, value);
            net.run(SECOND);
            net.assert_cached(&key, Some(value));
            net.run(20 * SECOND);
        }
    });
}

#[test]
fn a_removed_value_returns_at_most_until_its_time_to_live_ends() {
    scenario(|net| {
        net.bucket.ttl = 120 * SECOND;
        net.form(2);
        net.put(0, "sku", "removed");
        let expiry = net.time() + net.bucket.ttl;
        net.partition(&[0], &[1]);
        net.run(30 * SECOND);
        net.remove(0, "sku");
        net.crash(0);
        // Copies to newcomers must not renew the time to live.
        net.form(3);
        net.leave(1);
        net.settle();
        net.assert_cached("sku", Some("removed"));
        net.run(expiry - net.time() + 5 * net.max_latency);
        net.assert_cached("sku", None);
    });
}

#[test]
fn owners_agree_after_a_coordinator_dies_between_them() {
    for (reached, missed) in [(1, 2), (2, 1)] {
        scenario(|net| {
            net.form(4);
            let key = net.key_of([1, 2]);
            net.put(0, &key, "old");
            net.cut(&[0], &[missed]);
            net.request(0, Command::Put { key: key.as_bytes(), tag: TAG, value: b"new" }).unwrap();
            net.run(2 * net.max_latency);
            net.crash(0);
            let value = net.get(reached, &key).unwrap();
            net.settle();
            net.assert_cached(&key, Some(&value));
        });
    }
}

#[test]
fn a_clear_reaches_a_member_that_was_cut_off() {
    scenario(|net| {
        net.form(4);
        let keys = [[0, 1], [1, 2], [2, 3]].map(|owners| net.key_of(owners));
        keys.iter().for_each(|key| net.put(1, key, "old"));
        net.partition(&[3], &[0, 1, 2]);
        net.run(30 * SECOND);
        assert_eq!(net.execute(0, Command::Clear), Outcome::Done);
        assert_eq!(net.get(0, &keys[1]), None);
        net.put(1, "later", "new");
        net.heal();
        net.settle();
        keys.iter().for_each(|key| net.assert_cached(key, None));
        net.assert_cached("later", Some("new"));
    });
}

#[test]
fn another_tag_is_a_miss() {
    scenario(|net| {
        net.form(3);
        net.put(0, "sku", "value");
        for node in 0..3 {
            assert_eq!(net.execute(node, Command::Get { key: b"sku", tag: TAG + 1 }), Outcome::Miss);
        }
    });
}

#[test]
fn the_first_read_after_a_pause_sees_the_writes_made_during_it() {
    for pause in [2 * SECOND, 20 * SECOND] {
        scenario(|net| {
            net.form(3);
            let key = net.key_of([1, 2]);
            net.put(0, &key, "old");
            net.pause(2);
            net.run(pause);
            net.put(0, &key, "new");
            net.resume(2);
            assert_eq!(net.get(2, &key).unwrap(), "new");
        });
    }
}

#[test]
fn a_read_that_runs_at_departure_fails() {
    scenario(|net| {
        net.form(3);
        let key = net.key_of([1, 2]);
        net.put(0, &key, "value");
        net.leave(0);
        let mut reads = Vec::new();
        while !net[0].has_left() {
            assert!(reads.len() < 10_000, "reads hold up the leave");
            reads.extend(net.request(0, Command::Get { key: key.as_bytes(), tag: TAG }));
            net.run(net.max_latency / 100);
        }
        let mut outcomes = Vec::from_iter(reads.into_iter().map(|read| net.finish(0, read)));
        outcomes.retain(|outcome| *outcome != Outcome::Value("value".into()));
        outcomes.dedup();
        assert_eq!(outcomes, [Outcome::Failed(Error::Left)]);
    });
}

#[test]
fn a_put_that_an_owner_cannot_keep_fails_and_names_the_limit() {
    scenario(|net| {
        net.start_with(|spec| spec.config.cache.max_bytes = 100_000);
        net.form(2);
        let key = net.key_of([0, 1]);
        // The entry also has the bucket's name, the key and 33 bytes of overhead.
        let largest = "x".repeat(50_000 - net.bucket.name.len() - key.len() - 33);
        for node in 0..3 {
            net.put(node, &key, &largest);
            assert_eq!(net.holders(&key), [0, 1]);
            let put = Command::Put { key: key.as_bytes(), tag: TAG, value: &vec![0; largest.len() + 1] };
            let Outcome::Failed(error) = net.execute(node, put) else { panic!("the put is acknowledged") };
            assert!(error.to_string().ends_with("100000 bytes; raise max_bytes"), "{error}");
        }
    });
}
