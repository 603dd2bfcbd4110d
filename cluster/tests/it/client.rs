//! Callers that read and write random keys on the ready instances, and record what they see.

use std::time::Duration;

use septa_cluster::cache::{Command, Error, Outcome, RequestId};

use crate::{
    history::{Action, Anomaly, Operation, judge},
    network::{MS, Network, SECOND, TAG},
};

struct Call {
    node: usize,
    key: usize,
    /// A read has no value yet.
    action: Action,
    began: Duration,
    request: Result<RequestId, Error>,
}

/// Half of its keys are written only at the start, so that no later write hides their loss.
pub(crate) struct Client {
    /// The mean time between two calls.
    pub(crate) interval: Duration,
    keys: usize,
    calls: Vec<Call>,
}

impl Client {
    /// Puts a value under each of the keys.
    pub(crate) fn new(net: &mut Network, keys: usize) -> Self {
        let (mut client, nodes) = (Self { interval: 10 * MS, keys, calls: Vec::new() }, net.running());
        (0..keys).for_each(|key| client.call(net, nodes[key % nodes.len()], key, Action::Write(Some(key))));
        net.run(SECOND);
        client
    }

    /// Makes about ten calls in the time that a message takes, to meet races.
    pub(crate) fn busy(net: &mut Network, keys: usize) -> Self {
        Self { interval: net.max_latency / 20, ..Self::new(net, keys) }
    }

    pub(crate) fn run(&mut self, net: &mut Network, time: Duration) {
        let end = net.time() + time;
        while net.time() < end {
            self.step(net, self.interval);
        }
    }

    #[track_caller]
    pub(crate) fn wait(&mut self, net: &mut Network, what: &str, condition: impl Fn(&Network) -> bool) {
        let began = net.time();
        while !condition(net) {
            let waited = net.time() - began;
            assert!(waited < 90 * SECOND, "not under load: {what}\n{net}");
            self.step(net, self.interval.max(waited / 500));
        }
    }

    #[track_caller]
    pub(crate) fn settle(&mut self, net: &mut Network) {
        self.wait(net, "one view, one state and all copies in place", |net| net.is_cluster(&net.running()));
    }

    /// Replaces all running nodes, `surge` at a time. An old one leaves as soon as its successor is ready.
    pub(crate) fn roll(&mut self, net: &mut Network, surge: usize) {
        for old in net.running().chunks(surge) {
            for (old, new) in Vec::from_iter(old.iter().map(|&old| (old, net.start()))) {
                self.wait(net, "a newcomer is ready", |net| net[new].is_ready());
                net.leave(old);
            }
        }
        self.settle(net);
    }

    fn step(&mut self, net: &mut Network, interval: Duration) {
        let ready = Vec::from_iter(net.running().into_iter().filter(|&node| net[node].is_ready()));
        if !ready.is_empty() {
            let (node, key) = (net.rng.pick(&ready), net.rng.below(self.keys));
            let action = match net.rng.below(10) {
                0 if key.is_multiple_of(2) => Action::Write(None),
                1..4 if key.is_multiple_of(2) => Action::Write(Some(self.calls.len())),
                _ => Action::Read(None),
            };
            self.call(net, node, key, action);
        }
        net.run_up_to(2 * interval);
    }

    fn call(&mut self, net: &mut Network, node: usize, key: usize, action: Action) {
        let name = key.to_string().into_bytes();
        let request = match action {
            Action::Write(Some(value)) => {
                net.request(node, Command::Put { key: &name, tag: TAG, value: format!("{value:0100}").as_bytes() })
            }
            Action::Write(None) => net.request(node, Command::Remove { key: &name }),
            Action::Read(_) => net.request(node, Command::Get { key: &name, tag: TAG }),
        };
        self.calls.push(Call { node, key, action, began: net.time(), request });
    }

    /// Reads every key on each of its owners, and checks that no other node still holds it.
    fn sweep(&mut self, net: &mut Network) {
        net.run(net.spec.config.cache.request_timeout + SECOND);
        for key in 0..self.keys {
            let (owners, holders) = (net.owners(net.running()[0], &key.to_string()), net.holders(&key.to_string()));
            let is_placed = holders.len() == owners.len() && holders.iter().all(|node| owners.contains(node));
            assert!(is_placed || holders.is_empty(), "key {key} is held by {holders:?} and owned by {owners:?}\n{net}");
            owners.into_iter().for_each(|node| self.call(net, node, key, Action::Read(None)));
        }
        net.run(SECOND);
    }

    /// Checks that no call has ever failed, that no read was stale, and that no key was lost.
    #[track_caller]
    pub(crate) fn assert_flawless(&mut self, net: &mut Network) {
        self.assert_since(net, Duration::ZERO, Duration::ZERO);
    }

    /// Waits until the cluster is stable, and checks that reads from then on see all writes ever completed.
    #[track_caller]
    pub(crate) fn assert_recovers(&mut self, net: &mut Network) {
        self.settle(net);
        let stable = net.time();
        self.run(net, 100 * self.interval);
        self.assert_since(net, stable, Duration::ZERO);
    }

    /// Checks that all calls from the time `calls` on succeeded, and saw the writes from the time `writes` on.
    ///
    /// Earlier calls only have to end, and must not invent values.
    #[track_caller]
    pub(crate) fn assert_since(&mut self, net: &mut Network, calls: Duration, writes: Duration) {
        self.sweep(net);
        for (key, history) in self.histories(net, calls).iter().enumerate() {
            for read in history {
                if let Some(anomaly) = judge(history, read, writes)
                    && (read.began >= calls || anomaly == Anomaly::Invented)
                {
                    let earlier =
                        history.iter().filter(|op| matches!(op.action, Action::Write(_)) && op.began <= read.ended);
                    let writes: String = earlier.rev().take(4).map(|write| format!("\n  after {write:?}")).collect();
                    panic!("{anomaly:?}: key {key}, {read:?}{writes}");
                }
            }
        }
    }

    /// The time that each finished call took.
    pub(crate) fn latencies(&self, net: &Network) -> Vec<Duration> {
        let latency = |call: &Call| Some(net.outcome(call.node, call.request.ok()?)?.0 - call.began);
        self.calls.iter().filter_map(latency).collect()
    }

    /// The operations of each key. Calls from the time `since` on must not have failed.
    #[track_caller]
    fn histories(&self, net: &Network, since: Duration) -> Vec<Vec<Operation>> {
        let mut histories = vec![Vec::new(); self.keys];
        for &Call { node, key, action, began, request } in &self.calls {
            let (action, ended) = match request.map(|id| net.outcome(node, id)) {
                Ok(Some((ended, Outcome::Value(value)))) => {
                    (Action::Read(Some(str::from_utf8(value).unwrap().parse().unwrap())), *ended)
                }
                Ok(Some((ended, Outcome::Miss | Outcome::Done))) => (action, *ended),
                failure => {
                    let is_excused =
                        if failure == Ok(None) { !net.swarm.condition(node).is_alive() } else { began < since };
                    assert!(is_excused, "{action:?} of key {key} on node {node} at {began:?} ends in {failure:?}");
                    if request.is_err() || action == Action::Read(None) {
                        continue;
                    }
                    (action, Duration::MAX)
                }
            };
            histories[key].push(Operation { node, action, began, ended });
        }
        histories
    }
}
