use super::*;

const LOAD: Outcome = Outcome::Load { stale: None };

impl Net {
    fn get_or_load(&mut self, key: &[u8]) -> Call {
        self.begin(2, Command::GetOrLoad { key, tag: TAG })
    }

    fn load(&mut self, key: &[u8]) -> Call {
        let call = self.get_or_load(key);
        assert_eq!(self.wait(call), LOAD);
        call
    }

    fn fill(&mut self, (node, load): Call, text: &str) {
        assert_eq!(self.run(node, Command::Fill { load, value: text.as_bytes() }), Outcome::Done);
    }
}

#[test]
fn one_load_serves_all_callers_and_replaces_another_tag() {
    let mut net = Net::new(3);
    let key = &net.key();
    net.run(0, Command::Put { key, tag: TAG + 1, value: b"other" });
    let loader = net.load(key);
    let waiters = [(); 20].map(|()| net.get_or_load(key));
    net.fill(loader, "loaded");
    waiters.into_iter().for_each(|waiter| assert_eq!(net.wait(waiter), value("loaded")));
    (0..3).for_each(|node| assert_eq!(net.get(node, key), value("loaded")));
    assert!(net.cache(2).loads.is_empty() && net.cache(2).requests.is_empty());
}

#[test]
fn the_next_caller_takes_over_a_cancelled_or_failed_load() {
    let mut net = Net::new(3);
    let first = net.load(b"key");
    let [gone, second, third, last] = [(); 4].map(|()| net.get_or_load(b"key"));
    net.nodes[2].0.cancel(gone.1);
    net.nodes[2].0.cancel(first.1);
    assert_eq!(net.wait(second), LOAD);
    net.nodes[2].0.fail_load(second.1);
    assert_eq!(net.wait(third), LOAD);
    net.fill(third, "loaded");
    assert_eq!(net.wait(last), value("loaded"));
    assert!(net.outcomes.is_empty());
}

#[test]
fn each_caller_waits_until_its_own_deadline() {
    let mut net = Net::new(3);
    let (loader, early) = (net.load(b"key"), net.get_or_load(b"key"));
    net.pass(1000);
    let late = net.get_or_load(b"key");
    assert_eq!(net.wait(early), Outcome::Failed(Error::LoadTimedOut));
    net.fill(loader, "loaded");
    assert_eq!(net.wait(late), value("loaded"));
}

#[test]
fn writes_on_a_slower_clock_win_over_a_slow_load() {
    let key = &Net::new(4).key();
    let put = Command::Put { key, tag: TAG, value: b"new" };
    for (write, read) in
        [(put, value("new")), (Command::Remove { key }, Outcome::Miss), (Command::Clear, Outcome::Miss)]
    {
        let mut net = Net::new(4);
        let loader = net.load(key);
        assert_eq!(net.run(3, write), Outcome::Done);
        net.fill(loader, "old");
        (0..4).for_each(|node| assert_eq!(net.get(node, key), read));
    }
}

#[test]
fn an_evicted_removal_wins_over_a_slow_load() {
    let mut net = Net::with(3, Config { max_bytes: 64 << 10, ..Config::default() });
    let (key, filler) = (&net.key(), "x".repeat(500));
    let flood = |net: &mut Net, from| keys().skip(from).take(500).for_each(|key| net.put(0, &key, &filler));
    flood(&mut net, 1000);
    let loader = net.load(key);
    net.run(0, Command::Remove { key });
    flood(&mut net, 2000);
    let stats = net.cache(0).stats();
    assert!(stats.evictions > 0 && (1..=64 << 10).contains(&stats.bytes));
    net.fill(loader, "old");
    let loader = net.load(key);
    net.fill(loader, "new");
    assert_eq!(net.get(2, key), value("new"));
}

#[test]
fn a_fill_is_dropped_if_the_owner_that_stamped_it_has_gone() {
    let mut net = Net::new(4);
    let key = &net.key();
    let loader = net.load(key);
    net.isolate(0);
    net.put(3, key, "new");
    net.fill(loader, "old");
    assert_eq!(net.get(2, key), value("new"));
}

#[test]
fn a_caller_does_not_get_a_load_that_began_before_its_removal() {
    let mut net = Net::new(3);
    let loader = net.load(b"key");
    net.run(2, Command::Remove { key: b"key" });
    let waiter = net.get_or_load(b"key");
    net.fill(loader, "old");
    assert_eq!(net.wait(waiter), LOAD);
}

#[test]
fn an_expired_value_stands_in_for_a_failed_load_for_a_while() {
    let mut net = Net::new(3);
    (net.bucket.ttl, net.bucket.stale_if_error) = (Duration::from_secs(1), Duration::from_secs(2));
    let key = &net.key();
    net.put(0, key, "old");
    net.pass(1000);
    assert_eq!(net.get(2, key), Outcome::Miss);
    let [loader, waiter] = [(); 2].map(|()| net.get_or_load(key));
    assert_eq!(net.wait(loader), Outcome::Load { stale: Some("old".into()) });
    net.nodes[2].0.fail_load(loader.1);
    assert_eq!(net.wait(waiter), value("old"));
    net.pass(2000);
    net.load(key);
}
