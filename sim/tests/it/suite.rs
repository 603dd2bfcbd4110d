//! The built-in scenarios with a few seeds each, and the regression plans.

use std::{fs, path::Path};

use septa_core::multiaddr::Transport;
use septa_sim::{Failed, Menu, Run, Scenario, check, plan::Plan, play, suite};

/// A scenario with no more hosts than a build without optimisation has time for: ten thousand idle ones are too many.
struct Bounded(Box<dyn Scenario>);

impl Scenario for Bounded {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn nodes(&self) -> u32 {
        self.0.nodes().min(1000)
    }

    fn transports(&self) -> &'static [Transport] {
        self.0.transports()
    }

    fn menu(&self, nodes: u32) -> Menu {
        self.0.menu(nodes)
    }

    fn coverage(&self) -> &'static [&'static str] {
        self.0.coverage()
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        self.0.play(run)
    }
}

/// Checks a scenario in a test of its own: with one seed, or with the given number for `SEPTA_SWARM=full`. The golden runs
/// add seed 1. Campaigns play so many that each fault must strike and each expected situation occur.
macro_rules! check_each {
    ($($test:ident: $name:literal, $seeds:literal;)*) => {
        $(#[test]
        fn $test() {
            let seeds = if crate::is_full() { 0..$seeds } else { 2..3 };
            check(seeds, &Bounded(suite::find($name).unwrap()));
        })*

        #[test]
        fn no_scenario_is_left_out() {
            let all: Vec<String> = suite::all().iter().map(|scenario| scenario.name().to_owned()).collect();
            assert_eq!(all, [$($name),*]);
        }
    };
}

check_each! {
    mesh_churn: "mesh-churn", 4;
    partition_heal: "partition-heal", 5;
    simultaneous_dial: "simultaneous-dial", 5;
    slow_readers: "slow-readers", 5;
    restart: "restart", 5;
    nat: "nat", 5;
    clock_trouble: "clock-trouble", 5;
    torn_storage: "torn-storage", 5;
    channels: "channels", 5;
    requests: "requests", 5;
    handshake_races: "handshake-races", 5;
    hostile: "hostile", 5;
    pair: "pair", 5;
    idle_peers: "idle-peers", 1;
    both_levels: "both-levels", 5;
    gossip: "gossip", 5;
    gossip_hostile: "gossip-hostile", 5;
    cluster: "cluster", 5;
    cluster_neighbours: "cluster-neighbours", 5;
    cluster_rollout: "cluster-rollout", 5;
    cluster_slow_link: "cluster-slow-link", 5;
    packages: "packages", 5;
    relays: "relays", 5;
    relays_hostile: "relays-hostile", 3;
    delivery: "delivery", 1000;
    failover: "failover", 200;
    calls: "calls", 1000;
    ageing: "ageing", 5;
}

/// Its seeds are cheap, and seven in a row draw every transport.
#[test]
fn delivery_over_each_transport() {
    check(7..14, &*suite::find("delivery").unwrap());
}

#[test]
fn calls_over_each_transport() {
    check(3..7, &*suite::find("calls").unwrap());
}

#[test]
fn what_failed_once_does_not_fail_again() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let mut played = 0;
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let plan: Plan = fs::read_to_string(&path).unwrap().parse().unwrap();
        let scenario = suite::find(plan.scenario.as_deref().unwrap()).unwrap();
        let outcome = play(&*scenario, &plan);
        assert_eq!(outcome.result, Ok(()), "{}", path.display());
        // A fault that no longer has an effect tests nothing.
        assert_eq!(outcome.declared(), outcome.fired.keys().copied().collect(), "{}", path.display());
        played += 1;
    }
    assert!(played > 0);
}
