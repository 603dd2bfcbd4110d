//! Compares what two nodes say about their streams with what has become of the bytes.
//!
//! The seed draws each node's scheduler, the transport, and a program for each end of each stream. Both nodes end with
//! `shutdown_gracefully` while the programs run. In a healthy run, the programs behave and have enough time. In the others
//! they also drop, reset and forget streams, deadlines are short, and the network can fail.
//!
//! The step `sweeps` plays 1,000 seeds. `SEPTA_SEED` plays one.

mod application;
mod ledger;
mod on_driver;
mod on_host;
mod program;
mod scheduler;

use std::{
    env,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::multiaddr::Transport;
use septa_sim::{Crypto, Failed, LinkOptions, Menu, Run, SEED_VARIABLE, Scenario, plan_of, play};

use self::{
    application::Application,
    ledger::{Ledger, Side},
    program::Dice,
    scheduler::Setup,
};

/// Longer than any program or timeout.
const ENOUGH: Duration = Duration::from_secs(300);
const MAX_STREAMS: u64 = 6;

struct Streams;

impl Scenario for Streams {
    fn name(&self) -> &str {
        "stream-ledger"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn transports(&self) -> &'static [Transport] {
        &[Transport::Tcp, Transport::Quic]
    }

    fn menu(&self, _nodes: u32) -> Menu {
        Menu { crypto: Some(Crypto::Fast), ..Menu::calm() }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut dice = Dice(run.simulation.draw_seed("streams").public_stream());
        let latency = Duration::from_millis(5 + dice.below(60));
        run.simulation.set_link(LinkOptions { latency, ..LinkOptions::default() });

        let is_healthy = dice.one_in(2);
        let count = 1 + dice.below(MAX_STREAMS) as usize;
        let (openers, acceptors) = (0..count).map(|_| program::draw_pair(&mut dice, is_healthy)).unzip();
        let ledger = Arc::new(Mutex::new(Ledger::new(count, is_healthy)));

        for (side, programs) in [(Side::Acceptor, acceptors), (Side::Opener, openers)] {
            let runtime = run.simulation.host(side.name());
            let setup = Setup {
                runtime: runtime.clone(),
                side,
                transport: run.transport,
                acceptor_addr: (run.simulation.ip(1), 4001).into(),
                streams: count,
                is_on_host: dice.one_in(2),
            };
            let delay = dice.time(Duration::from_secs(6));
            // A healthy shutdown has to end with its work, and not at its deadline.
            let deadline = if is_healthy { ENOUGH * 10 } else { dice.time(Duration::from_secs(20)) };
            let application = Application::new(&setup, programs, ledger.clone(), (delay, deadline));
            runtime.spawn("application", Box::pin(application.run(setup)));
        }

        run.eventually("all streams are open", ENOUGH, || ledger.lock().unwrap().check_opened())?;
        if !is_healthy && dice.one_in(3) {
            let fails_at = dice.below(50);
            let mut checks = 0..fails_at;
            run.eventually("time passes", ENOUGH, || checks.next().map_or(Ok(()), |_| Err(String::new())))?;
            ledger.lock().unwrap().has_network_failed = true;
            if dice.one_in(2) { run.simulation.cut_network() } else { run.simulation.reset_connections() }
        }

        run.eventually("both nodes and all programs end", ENOUGH, || ledger.lock().unwrap().check_ended())?;
        let verdict = ledger.lock().unwrap().check();
        verdict.map_err(|(rule, why)| Failed::Unmet { wish: rule.to_owned(), why })
    }
}

#[test]
fn each_stream_has_one_true_outcome() {
    let seeds = match env::var(SEED_VARIABLE) {
        Ok(seed) => seed.parse().map(|seed: u64| seed..seed + 1).unwrap(),
        Err(_) if crate::is_full() => 0..1000,
        Err(_) => 0..150,
    };
    let failure = |seed| play(&Streams, &plan_of(&Streams, seed, None)).result.err();
    let failures: Vec<_> =
        seeds.filter_map(|seed| failure(seed).map(|failed| format!("{SEED_VARIABLE}={seed}: {failed}"))).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
