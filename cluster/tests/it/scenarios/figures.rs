//! The scenarios that print the figures of docs/reference/performance.md.

use std::time::Duration;

use septa_cluster::cache::{Command, Outcome};

use crate::{
    client::Client,
    network::{HOUR, MS, Network, SECOND, TAG},
    seeds::{size, with_seeds},
};

/// The 50th, 99th and 100th percentile.
fn percentiles(mut times: Vec<Duration>) -> [Duration; 3] {
    times.sort_unstable();
    [50, 99, 100].map(|percent| times[(times.len() * percent).div_ceil(100) - 1])
}

#[test]
fn a_host_crash_is_known_to_all_within_12_seconds() {
    for nodes in [3, 10, size(20, 50)] {
        let runs = with_seeds(size(2, 100), |seed| {
            let net = &mut Network::new(seed);
            net.form(nodes);
            let mut client = Client::new(net, 200);
            net.run_up_to(SECOND);
            let (victim, crashed) = (net.rng.below(nodes as usize), net.time());
            net.crash(victim);
            client.wait(net, "all know", |net| net.running().iter().all(|&node| !net.sees(node, victim)));
            let known = net.time() - crashed;
            let slowest = client.latencies(net).into_iter().max().unwrap();
            assert!(slowest < 2 * net.spec.config.cache.failover_timeout, "a request waited for {slowest:?}");
            client.settle(net);
            client.assert_flawless(net);
            (known, slowest)
        });
        let (known, slowest) = runs.into_iter().unzip();
        let ([p50, p99, max], [.., slowest]) = (percentiles(known), percentiles(slowest));
        println!("{nodes} nodes: known to all after p50 {p50:.1?}, p99 {p99:.1?}; slowest request {slowest:.0?}");
        assert!(max <= 12 * SECOND);
    }
}

#[test]
fn no_member_that_runs_and_is_heard_is_removed() {
    const NODES: usize = 20;
    /// Also the time that a node gets to be heard again: five times the longest latency for a handshake, and a hello.
    const STEP: Duration = Duration::from_millis(200);
    let runs = with_seeds(size(2, 100), |seed| {
        let net = &mut Network::new(seed);
        net.form(NODES as u32);
        // The last heartbeat can precede a pause by a whole interval.
        let harmless = net.spec.config.loss_timeout - net.spec.config.beat_interval;
        let (mut pauses, mut count) = ([(Duration::ZERO, Duration::ZERO); NODES], 0);
        while net.time() < size(HOUR / 20, HOUR) {
            let (node, now) = (net.rng.below(NODES), net.time());
            if net.rng.below(150) == 0 && pauses[node].1 + SECOND < now {
                (pauses[node], count) = ((now, now + STEP * (1 + net.rng.below(100) as u32)), count + 1);
                net.pause(node);
            }
            (0..NODES).filter(|&node| pauses[node].1 == now).for_each(|node| net.resume(node));
            net.run(STEP);
            for observer in 0..NODES {
                for lost in net.lost_by(&[observer]) {
                    let (began, end) = pauses[lost];
                    let was_silent = end.min(net.time()) - began >= harmless && now <= end;
                    assert!(was_silent, "at {now:?}, {observer} removes {lost}, last paused from {began:?} to {end:?}");
                }
                net.processes[observer].lost.clear();
            }
        }
        (0..NODES).for_each(|node| net.resume(node));
        net.settle();
        count
    });
    println!("{} seeds with {} pauses of up to 20 s: no running member removed", runs.len(), runs.iter().sum::<u32>());
}

/// Reads keys of a Zipf distribution for a second, puts the missing ones, and returns the percentage of hits.
fn hit_ratio(net: &mut Network, keys: usize, reads: usize) -> f64 {
    let mut hits = 0;
    for _ in 0..100 {
        let nodes = net.running();
        let batch = Vec::from_iter((0..reads / 100).map(|_| {
            let rank = (keys as f64).powf(net.rng.below(1 << 30) as f64 / f64::from(1 << 30)) as usize;
            let (node, key) = (net.rng.pick(&nodes), rank.to_be_bytes());
            (node, key, net.request(node, Command::Get { key: &key, tag: TAG }).unwrap())
        }));
        net.run(10 * MS);
        for (node, key, id) in batch {
            match net.finish(node, id) {
                Outcome::Value(_) => hits += 1,
                Outcome::Miss => _ = net.request(node, Command::Put { key: &key, tag: TAG, value: &[0; 100] }).unwrap(),
                outcome => panic!("a read ends in {outcome:?}"),
            }
        }
    }
    f64::from(hits) * 100.0 / reads as f64
}

#[test]
fn a_full_cache_keeps_its_hit_ratio() {
    for &(nodes, surge) in size(&[(3, 1)][..], &[(3, 1), (10, 3)]) {
        for change in ["a rolling update", "a killed node"] {
            let runs = with_seeds(size(1, 4), |seed| {
                let net = &mut Network::with_latency(seed, MS);
                net.spec.config.cache.max_bytes = 1 << 20;
                net.form(nodes);
                let (keys, reads) = (20_000 * nodes as usize, 2000 * nodes as usize);
                (0..12).for_each(|_| _ = hit_ratio(net, keys, reads));
                assert!(net.running().iter().all(|&node| net[node].stats().cache.evictions > 0));
                let before = hit_ratio(net, keys, 3 * reads);
                // No reads refill the cache meanwhile.
                if change == "a killed node" {
                    net.kill(0);
                    net.settle();
                } else {
                    Client::new(net, 1).roll(net, surge);
                }
                (before, hit_ratio(net, keys, reads))
            });
            let mean = |part: fn(&(f64, f64)) -> f64| runs.iter().map(part).sum::<f64>() / runs.len() as f64;
            let (before, after) = (mean(|run| run.0), mean(|run| run.1));
            println!("{nodes} nodes: {before:.1} % hits before {change}, {after:.1} % after it");
            assert!(before - after <= 5.0);
        }
    }
}
