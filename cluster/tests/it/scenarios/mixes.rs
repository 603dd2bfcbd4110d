//! Random mixes of changes and faults. The milder the mix, the more must hold.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    client::Client,
    network::{MS, Network, SECOND},
    seeds::{size, with_regressions},
};

#[derive(Clone, Copy)]
enum Step {
    Join,
    Leave,
    OneWayCut,
    Deafness,
    Partition,
    Reset,
    Pause,
    Recovery,
    Kill,
    Crash,
    Restart,
    ClockJump,
}

const PLANNED: &[Step] = &[Step::Join, Step::Leave];
const DELAYS: &[Step] =
    &[Step::OneWayCut, Step::Deafness, Step::Partition, Step::Reset, Step::Pause, Step::Recovery, Step::Recovery];
const LOSSES: &[Step] = &[Step::Kill, Step::Crash, Step::Restart, Step::Restart, Step::ClockJump];
const CLOCK_OFFSETS: &[i64] = &[0, 0, 0, 1, -20, 45, 3600, -3600];
/// With all faults, a sender of copies ends between two owners.
const REGRESSIONS: &[u64] = &[255, 389];

fn recover(net: &mut Network) {
    net.heal();
    (0..net.processes.len()).for_each(|node| net.resume(node));
}

fn take(net: &mut Network, step: Step) {
    let running = net.running();
    let (node, other, offset) = (net.rng.pick(&running), net.rng.pick(&running), net.rng.pick(CLOCK_OFFSETS));
    let is_spare = running.iter().any(|&other| other != node && net[other].is_ready());
    match step {
        Step::Join if running.len() < 8 => _ = net.start(),
        Step::Leave if is_spare => net.leave(node),
        Step::OneWayCut => net.cut(&[node], &[other]),
        Step::Deafness => net.cut(&running, &[node]),
        Step::Partition => {
            let (one, other): (Vec<_>, Vec<_>) = running.iter().partition(|_| net.rng.below(2) == 0);
            net.partition(&one, &other);
        }
        Step::Reset => net.reset(node, other),
        Step::Pause if is_spare => net.pause(node),
        Step::Recovery => recover(net),
        Step::Kill if is_spare => net.kill(node),
        Step::Crash if is_spare => net.crash(node),
        Step::Restart => {
            net.rng.pick::<fn(&mut Network, usize)>(&[Network::kill, Network::crash])(net, node);
            let host = net.rng.pick(&[None, Some(node)]);
            net.start_with(|spec| (spec.identity_of, spec.host_of, spec.clock_offset) = (Some(node), host, offset));
        }
        Step::ClockJump => net.set_clock(node, offset),
        _ => {}
    }
}

/// Writes to the state. Each key is set once, and may be deleted by a node that has seen it.
#[derive(Default)]
struct StateWrites {
    /// The node, the key, and whether it was set.
    writes: Vec<(usize, String, bool)>,
}

impl StateWrites {
    fn write(&mut self, net: &mut Network) {
        let node = net.rng.pick(&net.running());
        if !net[node].is_ready() {
            return;
        }
        let seen = net[node].state().iter().map(|(key, _)| key.to_owned()).next();
        let seen = seen.filter(|_| net.rng.below(3) == 0);
        let (is_set, key) = (seen.is_none(), seen.unwrap_or(self.writes.len().to_string()));
        let result = net.call(node, |instance, now| {
            if is_set { instance.set_state(now, &key, b"on") } else { instance.delete_state(now, &key) }
        });
        self.writes.extend(result.map(|()| (node, key, is_set)));
    }

    /// Checks that no node has seen a deleted key return, and that all have the writes which `counts` selects by node.
    fn assert_whole(&self, net: &Network, counts: impl Fn(usize) -> bool) {
        for (node, process) in net.processes.iter().enumerate() {
            let mut deleted = BTreeSet::new();
            for (key, is_set) in &process.changes {
                assert!(!is_set || !deleted.contains(key), "the deleted key {key} has returned on node {node}");
                deleted.extend((!is_set).then_some(key));
            }
        }
        for (_, key, is_set) in self.writes.iter().filter(|(node, ..)| counts(*node)) {
            if !is_set {
                net.assert_state(key, None);
            } else if self.writes.iter().all(|(_, other, is_set)| other != key || *is_set) {
                net.assert_state(key, Some("on"));
            }
        }
    }
}

/// Takes 20 steps with gaps of up to `longest_gap`, ends all faults, and checks the outcome once the cluster is stable.
fn mix(steps: &[Step], longest_gap: Duration, check: impl Fn(&mut Network, &mut Client, &StateWrites) + Sync) {
    with_regressions(size(16, 1000), REGRESSIONS, |seed| {
        let net = &mut Network::new(seed);
        net.form(2 + seed as u32 % 5);
        let (mut client, mut state) = (Client::new(net, 100), StateWrites::default());
        for _ in 0..20 {
            state.write(net);
            let step = net.rng.pick(steps);
            take(net, step);
            let bound = net.rng.pick(&[4 * net.max_latency, longest_gap / 8, longest_gap]);
            let gap = net.rng.time(bound);
            client.interval = (gap / 100).max(net.max_latency / 20);
            client.run(net, gap);
        }
        recover(net);
        net.running().into_iter().for_each(|node| net.set_clock(node, 0));
        client.interval = 50 * MS;
        client.run(net, net.spec.config.state.compare_interval + SECOND);
        client.settle(net);
        check(net, &mut client, &state);
    });
}

#[test]
fn random_joins_and_leaves_are_invisible_to_callers() {
    mix(PLANNED, SECOND / 2, |net, client, state| {
        client.assert_flawless(net);
        state.assert_whole(net, |_| true);
    });
}

#[test]
fn no_finished_write_is_lost_to_random_cuts_and_pauses() {
    mix(DELAYS, 25 * SECOND, |net, client, state| {
        client.assert_recovers(net);
        state.assert_whole(net, |_| true);
    });
}

#[test]
fn the_cluster_recovers_from_all_faults_together() {
    mix(&[PLANNED, &[Step::Join], DELAYS, LOSSES].concat(), 25 * SECOND, |net, client, state| {
        let stable = net.time();
        client.run(net, 15 * SECOND);
        client.assert_since(net, stable, stable);
        state.assert_whole(net, |node| net.swarm.condition(node).is_alive());
    });
}
