//! Two nodes age until their tables are full, and must then work as well as a fresh one.
//!
//! Each day brings an outage, visitors with new keys, a rolling restart of the DHT servers, and a peer that has moved.
//! Only an allocator can measure the heap, so `tests/ageing.rs` checks that.
//!
//! * These tables must have been full: the address book, inbound connections, a channel's queues, a topic's authors,
//!   the providers of a key, and the store of values.
//! * Each day, the old nodes and a fresh one accept a newcomer, dial, call, send, publish, put, get and provide. The
//!   module `jobs` compares their times.
//! * Idle traffic and idle dials must stop growing.
//!
//! `ageing` plays three days of half an hour each, with lowered limits. `ageing-weeks` plays 21 whole days with larger
//! tables. It runs only if it is named, or by `SEPTA_SWARM=full cargo test -p septa-sim --test ageing`.

mod app;
mod jobs;
mod network;
mod scale;
mod tables;
mod visitors;

use std::time::Duration;

use septa_core::multiaddr::Transport;

use self::{
    network::{HOSTS, Network, RESIDENTS},
    scale::Scale,
};
use super::{coverage, setup};
use crate::{Cut, Failed, LinkOptions, Menu, Run, Scenario, plan::FaultKind};

const FAULTS_LAST: Duration = Duration::from_secs(60);
/// The period of the DHT's refresh, so that each measurement of idle traffic contains one.
const IDLE_WINDOW: Duration = Duration::from_secs(600);

pub(super) struct Ageing {
    name: &'static str,
    scale: Scale,
}

impl Ageing {
    pub(super) const SHORT: Self = Self { name: "ageing", scale: Scale::SHORT };
    pub(super) const WEEKS: Self = Self { name: "ageing-weeks", scale: Scale::WEEKS };
}

impl Scenario for Ageing {
    fn name(&self) -> &str {
        self.name
    }

    fn nodes(&self) -> u32 {
        HOSTS
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, _nodes: u32) -> Menu {
        // No crashes, which would make an old node fresh.
        let faults = [FaultKind::Stall, FaultKind::Partition, FaultKind::Reset];
        setup::menu(RESIDENTS, setup::once_each(RESIDENTS), &faults, 3, FAULTS_LAST)
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::NEW_KEY, coverage::VISITED, coverage::DAY_ENDED]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let simulation = &run.simulation;
        // Reads and writes of single bytes would take millions of steps.
        let capacity = run.plan.link.capacity.max(16 << 10);
        simulation.set_link(LinkOptions { read_cut: Cut::Whole, write_cut: Cut::Whole, capacity, ..run.plan.link });

        let mut network = Network::start(run, self.scale)?;
        run.chaos()?;

        let mut idle_bytes = Vec::new();
        let mut idle_dials = Vec::new();
        for day in 1..=self.scale.days {
            network.day = day;
            network.play_outage()?;
            if day <= self.scale.days / 3 {
                visitors::play_crowd(&network)?;
            }
            let departed = visitors::come_and_go(&network)?;
            network.restart_servers()?;
            tables::check_full(&network, &departed)?;
            jobs::compare(&network)?;

            simulation.run_for(self.scale.backlog_time + self.scale.night)?;
            // Frees the simulator's records of the day's faults.
            simulation.heal();
            for old in &network.old {
                old.drain();
            }

            let bytes = simulation.stats().bytes;
            let dials = network.dials_of_old_nodes();
            simulation.run_for(IDLE_WINDOW)?;
            idle_bytes.push(simulation.stats().bytes - bytes);
            idle_dials.push(network.dials_of_old_nodes() - dials);

            run.coverage.note(coverage::DAY_ENDED);
            // Calls the invariants while the network is still at rest. One of them can sample the heap.
            simulation.run_for(Duration::ZERO)?;
        }

        check_level("idle traffic stops growing", &idle_bytes)?;
        check_level("idle dials stop growing", &idle_dials)
    }
}

/// Fails if each day of the last third exceeds each day of the middle third by more than a tenth.
fn check_level(expectation: &str, by_day: &[u64]) -> Result<(), Failed> {
    let third = by_day.len() / 3;
    let before = by_day[third..2 * third].iter().copied().max().unwrap_or(0);
    if by_day[2 * third..].iter().all(|late| *late > before + before.div_ceil(10)) {
        return Err(Failed::Unmet { wish: expectation.to_owned(), why: format!("by day: {by_day:?}") });
    }
    Ok(())
}
