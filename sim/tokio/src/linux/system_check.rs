//! The part of the [self-check](crate::self_check) that needs the replaced functions of libc.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "this checks that such calls are simulated")]

use std::{
    hash::{BuildHasher, RandomState},
    thread,
    time::{Instant, SystemTime},
};

use septa_sim_engine::Simulation;
use serde::{Deserialize, Serialize};

use crate::self_check::{NAP, SelfCheck};

/// The random values that a run has drawn. They are simulated if a second run with the same seed draws them again.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Draws {
    getrandom: Option<u64>,
    hash_map: u64,
}

impl Draws {
    fn draw() -> Self {
        Self { getrandom: getrandom::u64().ok(), hash_map: RandomState::new().hash_one(0) }
    }

    pub(super) fn compare(self, again: Self) -> Result<(), String> {
        if self.getrandom != again.getrandom {
            return Err("the crate `getrandom`, and so `rand`, gives real randomness. It must call libc, so remove \
                        `--cfg getrandom_backend` from the flags of rustc"
                .to_owned());
        }
        if self.hash_map != again.hash_map {
            return Err("the order of std's `HashMap` is really random. Update Septa, or use an older Rust".to_owned());
        }
        Ok(())
    }
}

/// Runs the whole self-check in the process of a run.
pub(super) fn run(simulation: &Simulation) -> Result<Draws, String> {
    let check = SelfCheck::new(simulation);
    // Real clocks would stop tokio's timers too, so they come first.
    clocks(&check)?;
    trap()?;
    check.tokio()?;

    let blocking = async { tokio::task::spawn_blocking(|| thread::sleep(NAP)).await.is_ok() };
    check.expect_of_tokio("work from `spawn_blocking` does not end", blocking)?;
    Ok(Draws::draw())
}

/// An emulator could accept the request for the trap, and ignore it.
fn trap() -> Result<(), String> {
    // rustix makes this call without libc.
    let direct = rustix::process::getpid().as_raw_nonzero().get().cast_unsigned();
    if septa_sim_libc::is_trapping() && direct != std::process::id() {
        return Err("this system claims to trap system calls, but does not. Set SEPTA_TRAP=off".to_owned());
    }
    Ok(())
}

fn clocks(check: &SelfCheck<'_>) -> Result<(), String> {
    let runtime = check.runtime.clone();
    let are_simulated = check.run(async move {
        let began = Instant::now();
        runtime.sleep(NAP).await;
        began.elapsed() == NAP && SystemTime::now() == SystemTime::UNIX_EPOCH + runtime.unix_time()
    });
    if are_simulated == Some(true) {
        return Ok(());
    }
    Err("std's `Instant` or `SystemTime` shows real time. They must call the `clock_gettime` that Septa defines, so link \
         std statically, and use no other crate that replaces this function"
        .to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_clocks_are_named() {
        let fault = run(&Simulation::new(0)).err().unwrap();
        assert!(fault.contains("`Instant` or `SystemTime` shows real time"), "{fault}");
    }

    #[test]
    fn each_source_of_real_randomness_is_named() {
        let first = Draws::draw();
        let second = Draws::draw();
        assert!(first.compare(second).unwrap_err().contains("`getrandom`"));
        assert!(first.compare(Draws { getrandom: first.getrandom, ..second }).unwrap_err().contains("`HashMap`"));
        assert_eq!(first.compare(first), Ok(()));
    }
}
