//! A server stands a crowd of honest clients. The scenario has four parts.
//!
//! * [`turns`]: polite clients are about as fast with the crowd as without. The heap stays below the documented figure,
//!   and falls back when the crowd has left.
//! * [`full`]: a server whose connections all work cuts none of them, and a newcomer gets a true error.
//! * [`overload`]: at three times the stated capacity, at least 0.9 of the work is useful.
//! * [`restart`]: clients call through an orderly restart, and none fails, also on a slow line.
//!
//! The seed draws the crowd, the transport and the server's scheduler. The short form lowers the server's limits. With
//! `SEPTA_SWARM=full`, the server has default settings. `SEPTA_SEED` plays one seed.

mod clients;
mod full;
mod heap;
mod jobs;
mod on_driver;
mod on_host;
mod overload;
mod restart;
mod scale;
mod server;
mod stage;
mod turns;

use std::{
    env,
    sync::{Mutex, PoisonError},
};

use septa_core::multiaddr::Transport;
use septa_sim::{Crypto, Failed, Menu, Run, SEED_VARIABLE, Scenario, plan_of, play};

use self::{scale::Scale, stage::Stage};

/// They draw a `Host` over TCP, and the driver over QUIC.
const SHORT_SEEDS: &[u64] = &[1, 10];
/// They draw each scheduler over each transport.
const FULL_SEEDS: &[u64] = &[1, 2, 3, 10];

type Fallible<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;
type Part = fn(&mut Stage<'_>) -> Result<(), Failed>;

struct Crowd {
    scale: Scale,
    part: Part,
}

impl Scenario for Crowd {
    fn name(&self) -> &str {
        "crowd"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn transports(&self) -> &'static [Transport] {
        &[Transport::Tcp, Transport::Quic]
    }

    fn menu(&self, _nodes: u32) -> Menu {
        Menu { crypto: Some(Crypto::Fast), ..Menu::calm() }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        (self.part)(&mut Stage::new(run, self.scale))
    }
}

fn check(part: Part) {
    // The allocator counts all threads.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);

    let is_full = env::var("SEPTA_SWARM").is_ok_and(|size| size == "full");
    let crowd = Crowd { scale: if is_full { Scale::FULL } else { Scale::SHORT }, part };
    let seeds = match env::var(SEED_VARIABLE) {
        Ok(seed) => vec![seed.parse().unwrap()],
        Err(_) if is_full => FULL_SEEDS.to_vec(),
        Err(_) => SHORT_SEEDS.to_vec(),
    };
    for seed in seeds {
        if let Err(failed) = play(&crowd, &plan_of(&crowd, seed, None)).result {
            panic!("{SEED_VARIABLE}={seed}: {failed}");
        }
    }
}

#[test]
fn polite_clients_get_their_turns_within_the_documented_memory() {
    check(turns::play);
}

#[test]
fn a_server_whose_connections_all_work_gives_a_true_error() {
    check(full::play);
}

#[test]
fn overload_costs_only_the_excess() {
    check(overload::play);
}

#[test]
fn no_call_fails_in_an_orderly_restart() {
    check(restart::play);
}

#[test]
fn no_call_fails_in_a_restart_on_a_slow_line() {
    check(restart::play_on_slow_line);
}

#[test]
fn a_call_survives_a_restart_inside_its_handshake() {
    check(restart::play_inside_handshake);
}
