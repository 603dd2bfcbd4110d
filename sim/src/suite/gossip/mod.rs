//! A topic on nodes that run a [`Mesh`](septa_driver::mesh::Mesh), with and without hostile peers.
//!
//! In `gossip`, nodes publish, leave and rejoin under faults. `gossip-hostile` adds sybils, a forger that guesses the
//! next message id, and a peer that checks backoffs.
//!
//! `mesh/tests/swarm` has larger networks without connections. Those tests also flood a node with each control message,
//! and check its tables and its heap. The hostile peers are in `septa_mesh::adversary`, with the feature `adversary`.

mod siege;
mod tactics;
mod workload;

use std::{sync::Arc, time::Duration};

use septa_mesh::gossip::Config;

use septa_core::multiaddr::Transport;

use self::{siege::Siege, workload::Workload};
use super::{
    cluster::{Cluster, Options},
    coverage, setup,
};
use crate::{
    Failed, Menu, Run, Scenario,
    plan::FaultKind::{
        ClockDrift, ClockPause, Crash, DialRefused, Fin, Flip, LateTimers, Partition, Reset, SpuriousWakes, Stall,
    },
};

/// The most nodes in the ring.
const RING: usize = 5;
const FAULTS_LAST: Duration = Duration::from_secs(20);

/// Honest nodes that publish, leave the topic and join it again.
pub(super) struct Gossip;

impl Scenario for Gossip {
    fn name(&self) -> &str {
        "gossip"
    }

    fn nodes(&self) -> u32 {
        5
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        let faults =
            [Stall, Partition, Reset, Fin, Flip, DialRefused, Crash, ClockPause, ClockDrift, LateTimers, SpuriousWakes];
        setup::menu(nodes, edges(nodes), &faults, 3, FAULTS_LAST)
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::FORWARDED, coverage::REPAIRED, coverage::REJOINED, coverage::SAME]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let (workload, cluster) = start(run, Config::default());
        run.chaos()?;
        cluster.reconnect()?;
        workload.recovers(run)?;
        cluster.quiesce()?;
        cluster.shut_down()
    }
}

/// The same workload beside sybils, a forger and a peer that watches backoffs.
pub(super) struct HostileGossip;

impl Scenario for HostileGossip {
    fn name(&self) -> &str {
        "gossip-hostile"
    }

    fn nodes(&self) -> u32 {
        4
    }

    fn menu(&self, nodes: u32) -> Menu {
        // No clock faults: a fast clock ends a backoff early.
        setup::menu(nodes, edges(nodes), &[Stall, Partition, Reset, Fin, Crash], 3, FAULTS_LAST)
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::SYBIL_FED, coverage::REGRAFTED, coverage::FORGER_PENALISED, coverage::REPAIRED]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        // Small meshes, so that a few sybils fill them.
        let config = Config { mesh_size: 3, mesh_low: 3, mesh_high: 4, mesh_outbound: 1, ..Config::default() };
        let (workload, cluster) = start(run, config);
        let siege = Siege::start(run, &workload)?;
        run.chaos()?;
        cluster.reconnect()?;
        workload.recovers(run)?;
        siege.forge_ahead()?;
        siege.end()?;
        cluster.quiesce()?;
        cluster.shut_down()
    }
}

/// A ring, so that messages need forwarding. Further nodes hang from it as a tree, which keeps paths short.
fn edges(nodes: u32) -> Vec<(usize, usize)> {
    let ring = RING.min(nodes as usize);
    let edges = (0..nodes as usize).map(|place| (place, if place < ring { (place + 1) % ring } else { place / 2 }));
    edges.filter(|(one, other)| one != other).collect()
}

fn start<'r>(run: &'r Run<'r>, config: Config) -> (Arc<Workload>, Cluster<'r>) {
    let workload = Workload::new(run, config);
    let mut options = Options::new(edges(run.nodes));
    options.exchange_every = Duration::from_secs(2);
    options.exchange_bytes = 1000;
    // Gossipsub has one stream each way.
    options.lasting_streams = 2;
    // A mesh wants four peers, and the ring gives it two.
    options.seeks_peers = true;
    let begun = workload.clone();
    options.on_start = Arc::new(move |member| begun.begin(&member));
    run.simulation.set_max_steps(100_000_000);
    (workload, Cluster::start(run, options))
}
