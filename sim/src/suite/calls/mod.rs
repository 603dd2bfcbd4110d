//! Calls survive a deployment. Three servers restart in turn under steady calls, first on a sound network and then
//! under the standard faults. No application repeats a call. Each start of a node draws its scheduler.
//!
//! The nodes have default settings. On the sound network, every call must succeed. Under the faults, shutdowns get too
//! little time, and must report the requests that they cut off. No call is handled twice, and none that failed as not
//! handled is ever handled. The step `sweeps` plays 1,000 seeds.

mod applications;
mod ledger;
mod on_driver;
mod on_host;
mod scheduler;

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::multiaddr::Transport;

use self::{
    applications::{Phase, SERVERS, World},
    ledger::Ledger,
};
use super::{
    coverage,
    security::Security,
    setup::{self, draw, lock},
};
use crate::{
    Failed, LinkOptions, Menu, Run, Scenario,
    plan::FaultKind::{DiskFull, SlowDisk, TornStore},
};

/// Longer than all restarts take, and than any call or shutdown.
const ENOUGH: Duration = Duration::from_secs(120);

pub(super) struct Calls;

impl Scenario for Calls {
    fn name(&self) -> &str {
        "calls"
    }

    fn nodes(&self) -> u32 {
        SERVERS as u32 + 2
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        let mut menu = Menu::standard(nodes);
        menu.length = Duration::from_secs(60);
        // These nodes store nothing.
        menu.faults.retain(|kind| ![TornStore, DiskFull, SlowDisk].contains(kind));
        menu
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::WORK_DRAINED, coverage::WORK_CUT_OFF, coverage::NOT_HANDLED]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut rng = run.simulation.draw_seed("calls").public_stream();
        // With such latencies, requests often cross the end of their connection.
        let latency = Duration::from_millis(1 + draw(&mut rng, 60));
        run.simulation.set_link(LinkOptions { latency, ..LinkOptions::default() });
        run.simulation.set_max_steps(2_000_000 * u64::from(run.nodes));

        let world = Arc::new(World {
            servers: SERVERS.min((run.nodes as usize).saturating_sub(1)).max(1),
            phase: Mutex::new(Phase::Deploying),
            restarts: Mutex::new(0),
            ledger: Ledger::new(run),
            shares_stream: draw(&mut rng, 2) == 0,
            has_long_calls: draw(&mut rng, 3) > 0,
            security: Security::of(run),
        });
        for place in 0..run.nodes as usize {
            let world = world.clone();
            run.simulation
                .boot(&format!("node {}", place + 1), move |boot| applications::run(world.clone(), place, boot));
        }

        run.eventually("each server restarts", ENOUGH, || match *lock(&world.restarts) {
            restarts if restarts < world.servers => Err(format!("{restarts} have")),
            _ => Ok(()),
        })?;
        *lock(&world.phase) = Phase::Resting;
        run.eventually("each call ends", ENOUGH, || world.ledger.check_ended())?;

        *lock(&world.phase) = Phase::Faulty;
        run.simulation.set_link(run.plan.link);
        run.chaos()?;

        *lock(&world.phase) = Phase::Ending;
        run.eventually("no task outlives its node", ENOUGH, || {
            let tasks: usize = (0..run.nodes as usize).map(|place| run.simulation.tasks_of(setup::number(place))).sum();
            if tasks == 0 { Ok(()) } else { Err(run.simulation.live_tasks().join(", ")) }
        })
    }
}
