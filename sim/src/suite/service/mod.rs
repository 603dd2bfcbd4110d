//! Services whose instances form a [`Cluster`](septa_driver::cluster::Cluster), on real nodes.
//!
//! * `cluster` has every kind of fault, while all instances read and write. A deleted key never returns, and an
//!   instance with a wrong clock refuses writes. Afterwards members and state agree, and reads see new writes.
//! * `cluster-neighbours` has two such clusters with one DNS name. A killed member's address goes to the other cluster,
//!   and no member, state or value crosses over.
//! * `cluster-rollout` replaces every instance during writes and short faults. Every write that succeeded can be read.
//! * `cluster-slow-link` fills a link with values that take 15 s each. No member is lost, and the values arrive.
//!
//! A number of hosts outside a scenario's range counts as the nearest one inside it.

mod faults;
mod fleet;
mod rollout;
mod slow_link;
mod workload;

use std::time::Duration;

use septa_core::multiaddr::Transport;

use self::fleet::Fleet;
use super::{coverage, setup};
use crate::{
    Failed, Menu, Run, Scenario,
    plan::FaultKind::{self, ClockDrift, ClockPause, Fin, Flip, LateTimers, Partition, Reset, SpuriousWakes, Stall},
};

/// The most hosts that these scenarios create. Refusing more would stop `--nodes` from working for the whole suite.
const MAX_HOSTS: u32 = 50;

struct Service {
    name: &'static str,
    /// The default and minimum number of hosts.
    hosts: u32,
    faults: &'static [FaultKind],
    faults_last: Duration,
    coverage: &'static [&'static str],
    play: fn(&Fleet<'_>) -> Result<(), Failed>,
}

pub(super) fn all() -> impl Iterator<Item = Box<dyn Scenario>> {
    let all = [
        Service {
            name: "cluster",
            hosts: 3,
            faults: &FaultKind::ALL,
            faults_last: Duration::from_secs(100),
            coverage: &[coverage::MEMBER_LOST, coverage::WRITE_REFUSED, coverage::CACHE_HIT, coverage::KEY_DELETED],
            play: faults::one_cluster,
        },
        Service {
            name: "cluster-neighbours",
            hosts: 5,
            faults: &FaultKind::ALL,
            faults_last: Duration::from_secs(40),
            coverage: &[coverage::MEMBER_LOST, coverage::CACHE_HIT],
            play: faults::two_clusters,
        },
        Service {
            name: "cluster-rollout",
            hosts: 4,
            // No crashes and no long faults: those can lose entries.
            faults: &[Stall, Partition, Reset, Fin, Flip, ClockPause, ClockDrift, LateTimers, SpuriousWakes],
            faults_last: Duration::from_secs(8),
            coverage: &[coverage::WRITTEN_IN_HAND_OFF],
            play: rollout::play,
        },
        Service {
            name: "cluster-slow-link",
            // A third member would vouch for both in its heartbeats.
            hosts: 2,
            faults: &[ClockDrift, LateTimers, SpuriousWakes],
            faults_last: Duration::from_secs(12),
            coverage: &[coverage::SLOW_VALUE],
            play: slow_link::play,
        },
    ];
    all.into_iter().map(|service| Box::new(service) as Box<dyn Scenario>)
}

impl Service {
    fn hosts(&self, nodes: u32) -> u32 {
        nodes.clamp(self.hosts, MAX_HOSTS)
    }
}

impl Scenario for Service {
    fn name(&self) -> &str {
        self.name
    }

    fn nodes(&self) -> u32 {
        self.hosts
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        let hosts = self.hosts(nodes);
        setup::menu(hosts, setup::once_each(hosts), self.faults, 2, self.faults_last)
    }

    fn coverage(&self) -> &'static [&'static str] {
        self.coverage
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        run.simulation.set_max_steps(100_000_000);
        let fleet = Fleet::boot(run, self.hosts(run.nodes) as usize);
        (self.play)(&fleet)?;
        fleet.shut_down()
    }
}
