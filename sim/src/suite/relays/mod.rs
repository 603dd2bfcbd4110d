//! Peers behind NATs reach each other through a relay, and then directly.
//!
//! `relays` has peers in six kinds of homes, under faults and restarts of routers. Messages must arrive at most once,
//! and flow again. Each pair gets the best path that its NATs allow, and a reservation stands while it is renewed.
//!
//! In `relays-hostile`, relays swap, cut or withhold circuits, and lie about sources and terms. Observers and AutoNAT
//! servers agree on a false address. Peers name victims, mistime SYNC, flood a relay and overuse a circuit. An honest
//! node must reach no wrong peer, announce no false address, dial no private or banned address, and exceed no limit.

mod attacks;
mod fake_relay;
mod hostile;
mod program;
mod stage;

use std::{sync::Arc, time::Duration};

use septa_core::{multiaddr::Transport, node::Path};

pub(super) use self::hostile::HostileRelays;
use self::program::{Home, Network, RELAY};
use super::{
    coverage,
    setup::{self, PORT, draw, lock},
};
use crate::{Failed, Filtering, LinkOptions, Mapping, Menu, NatOptions, Run, Scenario, plan::FaultKind};

const MIN_HOSTS: u32 = 3;
/// All of them have a reservation at one relay.
const MAX_HOSTS: u32 = 100;
/// Two ports without a listener connect only if their requests cross, which takes time on the way.
const MIN_LATENCY: Duration = Duration::from_micros(50);
const FAULTS_LAST: Duration = Duration::from_secs(40);
/// Enough for a dead connection to time out, and for the backoff of the next dial.
const RECOVERY: Duration = Duration::from_secs(240);
/// Longer than a reservation lasts without a renewal, and than a mapping without traffic.
const CALM: Duration = Duration::from_secs(70);

/// Each peer keeps a connection to the next one, of which it knows only the circuit address, and sends it messages.
pub(super) struct Relays;

impl Scenario for Relays {
    fn name(&self) -> &str {
        "relays"
    }

    fn nodes(&self) -> u32 {
        6
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        use FaultKind::{
            ClockDrift, ClockPause, Crash, DialHanging, DialRefused, Fin, LateTimers, Partition, Reset, SpuriousWakes,
            Stall,
        };
        let hosts = nodes.clamp(MIN_HOSTS, MAX_HOSTS);
        let pairs = (1..hosts as usize).map(|place| (RELAY, place));
        // No calendar jumps: reservations last only a minute here, so a peer with a slow clock would renew too late.
        let faults = [
            Stall,
            Partition,
            Reset,
            Fin,
            DialRefused,
            DialHanging,
            Crash,
            ClockPause,
            ClockDrift,
            LateTimers,
            SpuriousWakes,
        ];
        setup::menu(hosts, pairs, &faults, 2, FAULTS_LAST)
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::PUNCHED, coverage::STAYED_RELAYED, coverage::ROUTER_RESTARTED, coverage::RESERVED_AGAIN]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let (simulation, hosts) = (&run.simulation, run.nodes.clamp(MIN_HOSTS, MAX_HOSTS) as usize);
        simulation.set_link(LinkOptions { latency: run.plan.link.latency.max(MIN_LATENCY), ..run.plan.link });
        let rng = &mut simulation.draw_seed("homes").public_stream();
        let homes: Vec<Home> = (0..hosts)
            .map(|place| if place == RELAY { Home::Public } else { Home::ALL[draw(rng, 6) as usize] })
            .collect();
        let relay_ip = simulation.make_public(setup::number(RELAY).get());
        let mut routers = Vec::new();
        for (place, home) in homes.iter().enumerate() {
            match options(*home) {
                Some(options) => routers.push((place, simulation.add_router(options, &[setup::number(place).get()]))),
                None => _ = simulation.make_public(setup::number(place).get()),
            }
        }
        let network = Arc::new(Network::new(run, relay_ip, hosts));
        for place in 0..hosts {
            let network = network.clone();
            simulation.boot(&format!("node {}", place + 1), move |boot| program::run(network.clone(), place, boot));
        }

        run.chaos()?;
        routers.retain(|_| draw(rng, 4) == 0);
        for (_, router) in &routers {
            simulation.restart_router(*router);
            run.coverage.note(coverage::ROUTER_RESTARTED);
        }
        // Only the keep-alive finds the connections that have died silently.
        simulation.run_for(Duration::from_secs(40))?;
        run.eventually("every peer hears from its neighbour", RECOVERY, network.all_hear())?;

        // A fault can have spoilt the punches of a circuit, which then stays. New circuits get new ones.
        network.nodes().for_each(|(place, node)| _ = node.disconnect(network.next_of(place)));
        simulation.run_for(Duration::from_secs(15))?;
        network.nodes().for_each(|(place, node)| network.keep_next(place, &node));
        run.eventually("each pair has the best path that its NATs allow", Duration::from_secs(30), || {
            network.nodes().try_for_each(|(place, node)| {
                let path = node.connection(&network.next_of(place)).map(|connection| connection.path() == Path::Direct);
                let places = [place, network.next_place(place)];
                let pair = places.map(|place| homes[place]);
                let is_best = path == Some(Home::can_punch(pair));
                is_best.then_some(()).ok_or_else(|| format!("{pair:?}: direct is {path:?}"))
            })
        })?;

        *lock(&network.is_calm) = true;
        let watched = network.clone();
        simulation.add_invariant("a reservation stands while it is renewed", 1, move |_| watched.all_are_reserved());
        simulation.run_for(CALM)?;
        run.eventually("every peer still hears from its neighbour", Duration::from_secs(10), network.all_hear())?;
        *lock(&network.is_calm) = false;
        network.shut_down();
        run.eventually("no task outlives its node", Duration::from_secs(30), || {
            let tasks = simulation.live_tasks();
            tasks.is_empty().then_some(()).ok_or_else(|| tasks.join(", "))
        })
    }
}

fn options(home: Home) -> Option<NatOptions> {
    let usual = NatOptions { lifetime: Duration::from_secs(60), ..NatOptions::default() };
    Some(match home {
        Home::Public => return None,
        Home::Usual => usual,
        Home::Carrier => NatOptions { mapping: Mapping::PerPort, ..usual },
        Home::Lenient => NatOptions { filtering: Filtering::Address, ..usual },
        Home::Forwarded => NatOptions { forwarded: Some(PORT), ..usual },
        Home::Symmetric => NatOptions { mapping: Mapping::PerDestination, ..usual },
    })
}
