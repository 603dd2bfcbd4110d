use super::*;

#[test]
fn values_are_tagged_counted_and_removed() {
    for size in 1..=3 {
        let mut net = Net::new(size);
        net.put(size - 1, b"key", "");
        net.assert_only_on_owners(b"key");
        assert_eq!(net.get(0, b"key"), value(""));
        assert_eq!(net.run(0, Command::Get { key: b"key", tag: TAG + 1 }), Outcome::Miss);
        assert_eq!(net.run(0, Command::Remove { key: b"key" }), Outcome::Done);
        assert_eq!(net.get(0, b"key"), Outcome::Miss);
        assert_eq!((net.cache(0).stats().hits, net.cache(0).stats().misses), (1, 2));
        net.pass(100);
        assert_eq!(net.cache(0).poll_timeout(), None);
    }
}

#[test]
fn a_later_put_wins_on_a_slower_clock() {
    let mut net = Net::new(4);
    let key = &net.key();
    net.put(2, key, "old");
    net.put(3, key, "new");
    (0..4).for_each(|node| assert_eq!(net.get(node, key), value("new")));
}

#[test]
fn a_get_asks_one_owner_and_both_get_their_share() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.put(2, key, "value");
    net.received.clear();
    for _ in 0..100 {
        assert_eq!(net.get(2, key), value("value"));
        net.pass(10);
    }
    assert_eq!(net.received[&2], 100);
    assert!(net.received[&0].abs_diff(net.received[&1]) < 20, "{:?}", net.received);
}

#[test]
fn a_silent_owner_delays_one_request_and_serves_nothing_old_afterwards() {
    let mut net = Net::new(3);
    let (key, start) = (&net.key(), net.now);
    net.put(2, key, "old");
    net.paused.insert(1);
    for text in ["a", "b", "c", "new"] {
        net.put(2, key, text);
        assert_eq!(net.get(2, key), value(text));
    }
    assert_eq!(net.now.saturating_duration_since(start), net.config.failover_timeout);
    net.paused.clear();
    assert_eq!(net.get(1, key), value("new"));
    net.isolate(0);
    assert_eq!(net.get(2, key), value("new"));
}

#[test]
fn a_write_outlasts_the_lease_of_the_owner_that_it_skips() {
    let mut net = Net::new(4);
    let key = &net.key();
    net.put(2, key, "old");
    net.unlink(2, 1);
    net.stalled.insert((0, 1));
    net.put(2, key, "new");
    (0..4).for_each(|_| assert_eq!(net.get(3, key), value("new")));
}

#[test]
fn an_owner_that_was_paused_waits_for_its_connections() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.paused.insert(1);
    net.isolate(1);
    net.put(2, key, "new");
    net.pass(20_000);
    net.paused.clear();
    let get = net.begin(1, Command::Get { key, tag: TAG });
    net.pass(1000);
    net.link(0, 1);
    assert_eq!(net.wait(get), value("new"));
}

#[test]
fn owners_agree_after_a_coordinator_dies_between_them() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.put(2, key, "old");
    net.stalled.insert((2, 1));
    net.begin(2, Command::Put { key, tag: TAG, value: b"new" });
    net.isolate(2);
    net.flush();
    assert_eq!([net.get(0, key), net.get(1, key)], [value("new"), value("new")]);
}

#[test]
fn requests_fail_while_no_owner_answers() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.paused.extend([0, 1]);
    assert_eq!(net.get(2, key), Outcome::Failed(Error::Unavailable));
    assert_eq!(net.run(2, Command::Remove { key }), Outcome::Failed(Error::Unavailable));
    assert_eq!(net.run(2, Command::GetOrLoad { key, tag: TAG }), Outcome::Load { stale: None });
    net.paused.clear();
    net.put(2, key, "value");
}

#[test]
fn a_clear_on_the_slowest_clock_removes_the_earlier_writes_of_its_bucket() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.put(0, key, "old");
    net.bucket.name = "other".into();
    let other = &net.key();
    net.put(0, other, "kept");
    net.bucket.name = "prices".into();
    assert_eq!(net.run(2, Command::Clear), Outcome::Done);
    assert_eq!(net.nodes[2].0.poll_cleared().unwrap().0, "prices");
    (0..3).for_each(|node| assert_eq!(net.get(node, key), Outcome::Miss));
    net.pass(3000);
    assert_eq!(net.cache(0).stats().entries, 1);
    net.put(1, key, "new");
    assert_eq!(net.get(2, key), value("new"));
    net.bucket.name = "other".into();
    assert_eq!(net.get(2, other), value("kept"));
}
