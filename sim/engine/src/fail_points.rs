//! Decides when the fail points of a run fire.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use septa_core::Seed;

use crate::{plan::Points, rng::LazyRng, site::Site};

pub(crate) struct FailPoints {
    seed: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The points and the percentage of each active fault, by its ID.
    faults: BTreeMap<u64, (Points, u8)>,
    /// At most one for each fail point of the program.
    rngs: BTreeMap<u64, LazyRng>,
}

impl FailPoints {
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed, state: Mutex::default() }
    }

    pub(crate) fn begin_fault(&self, fault: u64, points: Points, percent: u8) {
        self.lock().faults.insert(fault, (points, percent));
    }

    pub(crate) fn end_fault(&self, fault: u64) {
        self.lock().faults.remove(&fault);
    }

    /// Returns whether a point fires.
    ///
    /// Each point has its own generator and draws on every call, so removing one fault does not shift another's draws.
    pub(crate) fn draw(&self, site: &Site) -> bool {
        let mut state = self.lock();
        let drawn = state.rngs.entry(site.id).or_insert_with(|| self.rng_of(site)).below(100);
        state.faults.values().any(|(points, percent)| points.contains(site) && drawn < usize::from(*percent))
    }

    fn rng_of(&self, site: &Site) -> LazyRng {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.seed.to_be_bytes());
        bytes[8..16].copy_from_slice(&site.id.to_be_bytes());
        LazyRng::new(Seed::from_bytes(bytes))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
