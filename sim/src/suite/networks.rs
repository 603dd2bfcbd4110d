//! Scenarios in which a cluster must stay connected under one family of faults.

use std::{sync::Arc, time::Duration};

use septa_core::{
    connection::TRANSMIT_BUFFER,
    multiaddr::Transport,
    yamux::{KeepAlive, MemoryLimits, MemoryPool},
};

use super::{
    bans,
    cluster::{Cluster, Options},
    coverage, setup,
};
use crate::{
    Failed, LinkOptions, Menu, Run, Scenario,
    plan::{
        DialFault, Fault,
        FaultKind::{self, *},
        Timed,
    },
};

/// Longer than any run.
const FOR_EVER: Duration = Duration::from_secs(24 * 60 * 60);
/// The keep-alive interval of nodes with short timeouts.
const PING_EVERY: Duration = Duration::from_secs(2);
/// Enough for all initial windows, but too little for several of them to grow fully.
const LITTLE_MEMORY: MemoryLimits = MemoryLimits { window_loans: 512 * 1024, hard_cap: 32 * 1024 * 1024 };

/// The defaults of the table below.
const USUAL: Network = Network {
    name: "",
    nodes: 3,
    shape: Shape::Full,
    faults: &[],
    most: 0,
    length: Duration::from_secs(40),
    adapt: |_, _| {},
    coverage: &[],
    after_chaos: |_| Ok(()),
    at_rest: |_| Ok(()),
};

const NETWORKS: [Network; 8] = [
    Network {
        name: "mesh-churn",
        nodes: 50,
        shape: Shape::Ring { chords: 1 },
        faults: &[Crash, Reset, Fin, Stall, Partition, DialRefused, DialUnreachable, BacklogFull],
        most: 12,
        length: Duration::from_secs(30),
        adapt: |options, _| {
            options.exchange_every = Duration::from_secs(2);
            options.exchange_bytes = 20_000;
            // Each node needs four connections. Two are inbound, and arrive at the same time.
            let config = &mut options.config;
            (config.max_connections, config.max_inbound, config.max_pending_inbound) = (5, 3, 1);
            (config.high_watermark, config.low_watermark) = (5, 5);
        },
        coverage: &[coverage::LIMIT],
        ..USUAL
    },
    Network {
        name: "partition-heal",
        nodes: 6,
        faults: &[Partition, Stall],
        most: 8,
        // Some exchanges are longer than a window.
        adapt: |options, run| {
            options.exchange_every = Duration::from_secs(2);
            options.exchange_bytes = 600_000;
            Arc::make_mut(&mut options.connection.yamux).memory = MemoryPool::new(LITTLE_MEMORY);
            shorten_timeouts(options, run.plan.link);
        },
        coverage: &[coverage::SILENT],
        ..USUAL
    },
    Network {
        name: "simultaneous-dial",
        nodes: 4,
        faults: &[Reset, Fin, Stall, DialHanging],
        most: 16,
        adapt: |options, run| {
            options.exchange_every = Duration::from_millis(100);
            options.exchange_bytes = 10_000;
            tighten_limits(options, run);
        },
        coverage: &[coverage::SUPPLANTED, coverage::LIMIT],
        ..USUAL
    },
    Network {
        name: "slow-readers",
        faults: &[Stall, Flip, Truncate, Duplicate, Insert],
        most: 3,
        adapt: |options, _| {
            options.pause = Duration::from_millis(40);
            options.exchange_bytes = 500_000;
            Arc::make_mut(&mut options.connection.yamux).memory = MemoryPool::new(LITTLE_MEMORY);
        },
        coverage: &[coverage::UNREAD],
        ..USUAL
    },
    Network {
        name: "restart",
        nodes: 4,
        faults: &[Crash, DialRefused],
        most: 8,
        adapt: tighten_limits,
        coverage: &[coverage::SAME, coverage::OTHER, coverage::LIMIT],
        ..USUAL
    },
    Network { name: "nat", nodes: 4, faults: &[Nat, Reset], most: 4, after_chaos: reconnect_behind_nat, ..USUAL },
    Network {
        name: "clock-trouble",
        faults: &[ClockPause, CalendarJump, ClockDrift, LateTimers, SpuriousWakes, Crash],
        most: 5,
        adapt: |options, _| bans::begin(options),
        coverage: &[coverage::UNBANNED],
        at_rest: bans::are_over,
        ..USUAL
    },
    Network {
        name: "torn-storage",
        // Only one end of each edge dials, so a forgotten peer stays disconnected.
        shape: Shape::Ring { chords: 0 },
        faults: &[TornStore, Crash],
        most: 4,
        ..USUAL
    },
];

pub(super) fn all() -> Vec<Box<dyn Scenario>> {
    NETWORKS.iter().map(|network| Box::new(*network) as Box<dyn Scenario>).collect()
}

/// The topology of a cluster.
#[derive(Clone, Copy)]
enum Shape {
    /// Every node dials every other.
    Full,
    /// Every node dials the next one, and `chords` more distant ones.
    Ring { chords: usize },
}

impl Shape {
    fn edges(self, nodes: u32) -> Vec<(usize, usize)> {
        let places = nodes as usize;
        setup::all_pairs(nodes).filter(|(one, other)| self.has((other + places - one) % places, places)).collect()
    }

    /// Whether a node dials the one that is `distance` places ahead.
    fn has(self, distance: usize, nodes: usize) -> bool {
        match self {
            Self::Full => true,
            Self::Ring { chords } => (0..=chords).any(|chord| distance == 1 + chord * nodes / (chords + 2)),
        }
    }
}

#[derive(Clone, Copy)]
struct Network {
    name: &'static str,
    nodes: u32,
    shape: Shape,
    faults: &'static [FaultKind],
    most: u32,
    length: Duration,
    /// Changes the options for a run.
    adapt: fn(&mut Options, &Run<'_>),
    coverage: &'static [&'static str],
    /// Injects a last fault, despite which the cluster must recover.
    after_chaos: fn(&Run<'_>) -> Result<(), Failed>,
    /// An extra check of the idle cluster.
    at_rest: fn(&Cluster<'_>) -> Result<(), Failed>,
}

impl Scenario for Network {
    fn name(&self) -> &str {
        self.name
    }

    fn nodes(&self) -> u32 {
        self.nodes
    }

    fn transports(&self) -> &'static [Transport] {
        // The NAT of a dial fault stops only TCP. The scenario `relays` has routers.
        if self.faults.contains(&Nat) { &[Transport::Tcp, Transport::WebSocket] } else { setup::TRANSPORTS }
    }

    fn menu(&self, nodes: u32) -> Menu {
        setup::menu(nodes, self.shape.edges(nodes), self.faults, self.most, self.length)
    }

    fn coverage(&self) -> &'static [&'static str] {
        self.coverage
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut options = Options::new(self.shape.edges(run.nodes));
        (self.adapt)(&mut options, run);
        run.simulation.set_max_steps(100_000_000);
        let cluster = Cluster::start(run, options);
        run.chaos()?;
        (self.after_chaos)(run)?;
        cluster.reconnect()?;
        cluster.quiesce()?;
        (self.at_rest)(&cluster)?;
        cluster.shut_down()
    }
}

/// Sets timeouts just above the delay of the link, so that the longest faults trigger them.
fn shorten_timeouts(options: &mut Options, link: LinkOptions) {
    let timeout = Duration::from_secs(2) + 3 * max_delay(link);
    Arc::make_mut(&mut options.connection.yamux).keep_alive = Some(KeepAlive { interval: PING_EVERY, timeout });
    options.connection.write_stall_timeout = timeout;
}

/// The maximum delay of new data when the link and the transmit buffer are full.
fn max_delay(link: LinkOptions) -> Duration {
    let held = link.capacity.saturating_add(TRANSMIT_BUFFER) as f64;
    let line = link.bandwidth.map_or(0.0, |bandwidth| held / bandwidth as f64);
    // One capacity for each latency.
    let latency = link.latency + link.jitter;
    latency.mul_f64(1.0 + TRANSMIT_BUFFER as f64 / link.capacity as f64) + Duration::from_secs_f64(line)
}

/// Allows barely more connections and dials than the topology needs.
fn tighten_limits(options: &mut Options, run: &Run<'_>) {
    let (config, nodes) = (&mut options.config, run.nodes as usize);
    (config.max_connections, config.high_watermark, config.low_watermark) = (nodes, nodes, nodes);
    (config.max_inbound, config.max_pending_inbound) = (nodes - 1, 2);
    (config.max_dials, config.max_dials_per_peer, config.max_per_peer) = (2, 1, 2);
}

/// Puts one node behind a NAT for good and resets all connections, so that it must reconnect by dialing out.
fn reconnect_behind_nat(run: &Run<'_>) -> Result<(), Failed> {
    let of_plan = run.plan.faults.iter().map(|timed| timed.fault);
    let is_nat = |fault: &Fault| matches!(fault, Fault::Dial { how: DialFault::Nat, .. });
    let fault = of_plan.into_iter().find(is_nat).unwrap_or(Fault::Dial { to: setup::number(0), how: DialFault::Nat });
    run.simulation.play(&[Timed { at: Duration::ZERO, length: FOR_EVER, fault }])?;
    // Time must advance for faults to begin and for nodes to notice resets.
    let moment = Duration::from_millis(1);
    run.simulation.run_for(moment)?;
    run.simulation.reset_connections();
    Ok(run.simulation.run_for(moment)?)
}
