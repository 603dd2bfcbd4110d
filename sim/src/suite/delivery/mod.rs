//! What a channel accepts arrives, or its sender is told: under the standard faults, while applications disconnect, close
//! their channels and shut down. Each start of a node draws its scheduler.
//!
//! The ledger in `flows` checks every message. Messages can be given up only for a true cause, so none while both
//! channels live and `keep` lasts. A shutdown must end by its deadline. Lines and readers can be slow, but disks have
//! no faults.
//!
//! `SEPTA_SWARM=full cargo test -p septa-sim --test it suite::delivery` plays 1,000 seeds, as the step `sweeps` does.

mod application;
mod habits;
mod kind;
mod on_driver;
mod on_host;
mod scheduler;
#[cfg(test)]
mod tests;
mod world;

use std::{sync::Arc, time::Duration};

use septa_core::multiaddr::Transport;

use self::world::{Phase, World};
use super::{
    coverage,
    setup::{self, draw, lock},
};
use crate::{
    Cut, Failed, LinkOptions, Menu, Run, Scenario,
    plan::FaultKind::{DiskFull, SlowDisk, TornStore},
};

/// Enough time to give up a silent connection, and to deliver the longest backlog over the slowest line.
const RECOVERY: Duration = Duration::from_secs(400);

pub(super) struct Delivery;

impl Scenario for Delivery {
    fn name(&self) -> &str {
        "delivery"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        let mut menu = Menu::standard(nodes);
        // These nodes store nothing.
        menu.faults.retain(|kind| ![TornStore, DiskFull, SlowDisk].contains(kind));
        menu
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::RESENT, coverage::IN_DOUBT, coverage::DRAINED, coverage::CUT_OFF]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut rng = run.simulation.draw_seed("delivery").public_stream();
        if draw(&mut rng, 4) == 0 {
            // A write arrives as a whole, so a slow line needs short ones.
            let bandwidth = Some(4000 << draw(&mut rng, 4));
            run.simulation.set_link(LinkOptions { bandwidth, write_cut: Cut::Fixed(1400), ..run.plan.link });
        }
        run.simulation.set_max_steps(2_000_000 * u64::from(run.nodes));
        let world = Arc::new(World::new(run));
        for place in 0..run.nodes as usize {
            let world = world.clone();
            run.simulation
                .boot(&format!("node {}", place + 1), move |boot| application::run(world.clone(), place, boot));
        }
        run.chaos()?;

        *lock(&world.phase) = Phase::Settling;
        run.eventually("each accepted message is taken or handed back", RECOVERY, || world.check_settled())?;
        run.eventually("a peer that was not waited for has all messages", RECOVERY, || world.check_left_behind())?;

        *lock(&world.phase) = Phase::Ending;
        run.eventually("no task outlives its node", RECOVERY, || {
            let tasks: usize = (0..run.nodes as usize).map(|place| run.simulation.tasks_of(setup::number(place))).sum();
            if tasks == 0 { Ok(()) } else { Err(run.simulation.live_tasks().join(", ")) }
        })
    }
}
