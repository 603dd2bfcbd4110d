//! A team publishes, finds and gets packages, with the registry, content and the DHT on real nodes.
//!
//! Each node has its store and its packages on its simulated disk.
//!
//! The nodes know only the address of one DHT server. Two of them publish under faults of the network, the disks and
//! the clocks, and crashes that can lose the whole store. Every follower must get the right bytes of every release. A
//! release that a call has reported as published or saved must survive the loss of unsynced writes.
//!
//! Then the publishers leave, and a newcomer must find a package and get it, with its dependency, from the mirror.
//! `mesh/tests/swarm/content` has larger transfers between bare machines.

mod program;
mod releases;
mod team;

use std::{sync::Arc, time::Duration};

use septa_core::multiaddr::Transport;

use self::team::{MIRROR, NEWCOMER, Phase, SERVER, Team};
use super::{
    coverage,
    setup::{self, draw, lock},
};
use crate::{Cut, Failed, LinkOptions, Menu, Run, Scenario, plan::FaultKind};

const MIN_HOSTS: u32 = 5;
/// Each host has its own copies of the packages on disk.
const MAX_HOSTS: u32 = 50;
const FAULTS_LAST: Duration = Duration::from_secs(30);
/// In bytes per second. Links are slow, so that faults strike in the middle of fetches.
const MIN_BANDWIDTH: u64 = 100_000;
/// Enough for a dead connection to time out, for the backoff of the next dial, and for all transfers.
const RECOVERY: Duration = Duration::from_secs(240);

pub(super) struct Packages;

impl Scenario for Packages {
    fn name(&self) -> &str {
        "packages"
    }

    fn nodes(&self) -> u32 {
        MIN_HOSTS
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        let hosts = nodes.clamp(MIN_HOSTS, MAX_HOSTS);
        let pairs = setup::once_each(hosts).filter(|&(one, other)| one != NEWCOMER && other != NEWCOMER);
        let faults = [&FaultKind::ALL[..], &[FaultKind::DiskFull, FaultKind::SlowDisk]].concat();
        setup::menu(hosts, pairs, &faults, 3, FAULTS_LAST)
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::CATALOGUE_RESTORED, coverage::PIECE_PASSED_ON]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let (simulation, places) = (&run.simulation, 0..run.nodes.clamp(MIN_HOSTS, MAX_HOSTS) as usize);
        let bandwidth = MIN_BANDWIDTH + draw(&mut simulation.draw_seed("link").public_stream(), MIN_BANDWIDTH);
        // Reads and writes of single bytes would take millions of steps.
        let link = LinkOptions { read_cut: Cut::Whole, write_cut: Cut::Whole, ..run.plan.link };
        simulation.set_link(LinkOptions { bandwidth: Some(bandwidth), capacity: link.capacity.max(16 << 10), ..link });
        let team = Arc::new(Team::new(run, places.end));
        for place in places.clone() {
            let team = team.clone();
            simulation.boot(&format!("node {}", place + 1), move |boot| {
                // Before the first poll, or a host that restarts as the faults end would still count as done.
                team.set_awaited(place, Some("its start".to_owned()));
                program::run(team.clone(), place, boot)
            });
        }
        let leave_except = |staying: &[usize]| {
            run.eventually("no task outlives its node", Duration::from_secs(60), || {
                let mut leaving = places.clone().filter(|place| !staying.contains(place));
                let have_left = leaving.all(|place| simulation.tasks_of(setup::number(place)) == 0);
                have_left.then_some(()).ok_or_else(|| simulation.live_tasks().join(", "))
            })
        };

        run.chaos()?;
        run.eventually("every follower gets every release", RECOVERY, || {
            places.clone().filter(|place| ![SERVER, NEWCOMER].contains(place)).try_for_each(|place| team.is_done(place))
        })?;
        *lock(&team.phase) = Phase::Leaving;
        leave_except(&[SERVER, MIRROR, NEWCOMER])?;
        *lock(&team.phase) = Phase::Newcomer;
        run.eventually("a newcomer gets a package from the mirror", RECOVERY, || team.is_done(NEWCOMER))?;
        *lock(&team.phase) = Phase::Ended;
        leave_except(&[])
    }
}
