//! Runs a scenario with many seeds.

use std::{env, panic, thread, time::Duration};

use septa_core::{Seed, SeedStream};

/// Returns `full` under `SEPTA_SWARM=full`.
pub(crate) fn size<T>(short: T, full: T) -> T {
    if env::var("SEPTA_SWARM").is_ok_and(|size| size == "full") { full } else { short }
}

pub(crate) fn chosen_seed() -> Option<u64> {
    Some(env::var("SEPTA_SEED").ok()?.parse().expect("SEPTA_SEED is a number"))
}

/// Runs the seeds below `count`, and names all that fail.
pub(crate) fn with_seeds<T: Send>(count: u64, scenario: impl Fn(u64) -> T + Sync) -> Vec<T> {
    with_regressions(count, &[], scenario)
}

/// Runs the seeds below `count`, and those that have once found a bug.
pub(crate) fn with_regressions<T: Send>(count: u64, pinned: &[u64], scenario: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let all = (0..count).chain(pinned.iter().copied().filter(|seed| *seed >= count));
    let seeds = chosen_seed().map_or_else(|| all.collect(), |seed| vec![seed]);
    let run = |&seed: &u64| {
        panic::catch_unwind(panic::AssertUnwindSafe(|| scenario(seed))).map_err(|_| {
            println!("that was SEPTA_SEED={seed}");
            seed
        })
    };
    let results: Vec<_> = thread::scope(|scope| {
        let shares = seeds.chunks(seeds.len().div_ceil(thread::available_parallelism().map_or(1, usize::from)));
        let threads = Vec::from_iter(shares.map(|share| scope.spawn(|| Vec::from_iter(share.iter().map(run)))));
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    let failed = Vec::from_iter(results.iter().filter_map(|result| result.as_ref().err()));
    assert!(failed.is_empty(), "{} of {} seeds fail: {failed:?}", failed.len(), seeds.len());
    results.into_iter().flatten().collect()
}

pub(crate) struct Rng(SeedStream);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Seed::from_bytes([0; 32]).child(&seed.to_string()).public_stream())
    }

    pub(crate) fn seed(&mut self) -> Seed {
        Seed::from_bytes(self.0.next_key())
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        (self.0.next_u64() % bound as u64) as usize
    }

    pub(crate) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    pub(crate) fn time(&mut self, bound: Duration) -> Duration {
        Duration::from_nanos(self.0.next_u64() % bound.as_nanos() as u64)
    }
}
