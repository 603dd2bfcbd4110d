//! Scenarios of nodes that are driven directly, as an event loop drives them.

use std::{num::NonZeroU32, time::Duration};

use septa_core::yamux::MemoryPool;

use super::security::Security;
use crate::{
    Crypto, Cut, Failed, LinkOptions, Menu, Run, Scenario,
    plan::FaultKind::{DialRefused, Duplicate, Fin, Flip, Insert, Partition, Reset, Stall, Truncate},
    scenarios::{
        idle::{Crowd, Options as CrowdOptions},
        pair::{Options, Pair},
    },
};

/// The time limit to reconnect and complete a round. It covers a write stall on the old connection, one failed dial,
/// the longest backoff and one successful dial.
const RECOVERY: Duration = Duration::from_secs(120);
/// Bytes of all streams in some seeds, and of one stream in the others.
const MANY: u64 = 1_200_000;
const FEW: u64 = 100_000;
/// The check waits for two complete rounds after the current one.
const ROUNDS: u64 = 3;
/// The goodput of the slowest link in each direction, in bytes per second, after record overhead and waits for credit.
const LEAST_RATE: u64 = 50_000;
const DIALER: NonZeroU32 = NonZeroU32::MIN;
const LISTENER: NonZeroU32 = NonZeroU32::MIN.saturating_add(1);

/// Two nodes that transfer data both ways over one connection, and compare every byte.
pub(super) struct Transfer;

impl Scenario for Transfer {
    fn name(&self) -> &str {
        "pair"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn menu(&self, _nodes: u32) -> Menu {
        Menu {
            length: Duration::from_secs(20),
            faults: vec![Flip, Truncate, Duplicate, Insert, Reset, Fin, Stall, Partition, DialRefused],
            most: 4,
            pairs: vec![(DIALER, LISTENER)],
            // Only the listener is dialed.
            hosts: vec![LISTENER],
            links: true,
            crypto: None,
        }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut rng = run.simulation.draw_seed("pair").public_stream();
        let mut options = Options {
            streams: 1 + (rng.next_u64() % 4) as usize,
            bytes: 1,
            provider: run.plan.crypto.provider(),
            is_checked: true,
        };
        // In one seed of four, streams exceed their window and need repeated window updates.
        let is_much = rng.next_u64().is_multiple_of(4) && !chops(run.plan.link);
        let most = if is_much { MANY / options.streams as u64 } else { FEW };
        options.bytes += (rng.next_u64() % most) >> (rng.next_u64() % if most > FEW { 2 } else { 8 });
        let in_all = options.streams as u64 * options.bytes;
        let recovery = RECOVERY + Duration::from_secs(ROUNDS * in_all / LEAST_RATE);
        run.simulation.set_max_steps(100_000_000);
        let pair = Pair::start_with(&run.simulation, &options, |config| Security::of(run).apply(config));
        run.chaos()?;
        let (before, finished) = (pair.rounds(), pair.finished());
        run.eventually("transfers complete", recovery, || {
            let rounds = pair.rounds() - before;
            let [dialer, listener] = [0, 1].map(|end| (pair.finished()[end] - finished[end]) / options.streams as u64);
            match rounds.min(dialer).min(listener) {
                0 | 1 => Err(format!("{rounds} rounds at the dialer, {listener} at the listener")),
                _ => Ok(()),
            }
        })?;
        pair.end();
        run.eventually("no task outlives its node", Duration::from_secs(60), || {
            match run.simulation.tasks_of(DIALER) + run.simulation.tasks_of(LISTENER) {
                0 => Ok(()),
                _ => Err(run.simulation.live_tasks().join(", ")),
            }
        })
    }
}

/// Whether reads or writes are so short that a large transfer would take minutes.
fn chops(link: LinkOptions) -> bool {
    [link.read_cut, link.write_cut].iter().any(|cut| match cut {
        Cut::Whole => false,
        Cut::Fixed(most) | Cut::Random(most) => *most < 64,
    })
}

/// The maximum average memory of one end of an idle connection, in bytes.
const IDLE: usize = 4 * 1024;

/// Idle peers that each keep a connection to one of a few hubs.
pub(super) struct IdlePeers;

impl Scenario for IdlePeers {
    fn name(&self) -> &str {
        "idle-peers"
    }

    fn nodes(&self) -> u32 {
        10_000
    }

    fn menu(&self, _nodes: u32) -> Menu {
        // Twenty thousand ends of handshakes with real ciphers take a minute.
        Menu { length: Duration::from_secs(60), crypto: Some(Crypto::Fast), ..Menu::calm() }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let hubs = 1 + run.nodes as usize / 2500;
        let options = CrowdOptions {
            hubs,
            peers: (run.nodes as usize).saturating_sub(hubs),
            length: run.plan.heal,
            provider: run.plan.crypto.provider(),
            is_checked: true,
            memory: MemoryPool::default(),
        };
        let unmet = |wish: &str, why: String| Err(Failed::Unmet { wish: wish.to_owned(), why });
        if options.peers == 0 {
            return unmet("there are peers", format!("{} hosts are hubs", run.nodes));
        }
        run.simulation.set_max_steps(1_000_000_000);
        let crowd = Crowd::start(&run.simulation, &options);
        run.chaos()?;
        // The peers themselves check that no connection was lost.
        match crowd.outcome().hellos {
            hellos if hellos == options.peers as u64 => {}
            hellos => return unmet("each peer sends one greeting", format!("{hellos} of {} have", options.peers)),
        }
        // All received data was read, and all windows have their initial size.
        match (options.memory.used(), options.memory.lent()) {
            (0, 0) => {}
            (used, lent) => return unmet("idle memory returns", format!("{used} bytes are used, {lent} lent")),
        }
        run.eventually("no task outlives its node", Duration::from_secs(60), || {
            match run.simulation.live_tasks().len() {
                0 => Ok(()),
                left => Err(format!("{left} are left")),
            }
        })?;
        match (crowd.outcome().held, 2 * options.peers * IDLE) {
            (0, _) => unmet("idle connections are measured", "none was".to_owned()),
            (held, most) if held > most => {
                unmet("idle connections hold little", format!("{held} bytes, and at most {most} are allowed"))
            }
            _ => Ok(()),
        }
    }
}
