//! Chooses the seeds of a check: those of the test, unless the environment names others.

use core::{ops::Range, time::Duration};
use std::{env, time::Instant};

use crate::seed_options;

/// Evenly spaced seeds. There can be too many to list.
pub(super) struct Seeds {
    first: u64,
    stride: u64,
    count: u64,
    /// The real time after which no further seed starts.
    budget: Option<Duration>,
}

impl Seeds {
    /// Applies the variables as the simulator does.
    #[track_caller]
    pub(super) fn choose(of_test: Range<u64>) -> Self {
        let seed = variable("SEPTA_SEED", seed_options::seed);
        let seeds = variable("SEPTA_SEEDS", seed_options::seeds);
        let (shard, stride) = variable("SEPTA_SHARD", seed_options::shard).unwrap_or((0, 1));
        let budget = variable("SEPTA_MINUTES", seed_options::minutes);
        if let Some(first) = seed {
            return Self { first, stride: 1, count: 1, budget: None };
        }

        let seeds = seeds.unwrap_or(of_test.start..budget.map_or(of_test.end, |_| u64::MAX));
        assert!(!seeds.is_empty(), "there is no input to run");
        let first = seeds.start.saturating_add(shard);
        Self { first, stride, count: seeds.end.saturating_sub(first).div_ceil(stride), budget }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn get(&self, index: usize) -> u64 {
        self.first + index as u64 * self.stride
    }

    /// Returns the number of seeds, unless the time decides it.
    pub(super) fn count(&self) -> Option<u64> {
        self.budget.is_none().then_some(self.count)
    }

    /// Returns the seeds until the budget is used up, and always the first.
    #[allow(clippy::disallowed_methods, reason = "real time only ends a check, and changes no run")]
    pub(super) fn iter(&self) -> impl Iterator<Item = u64> {
        let start = Instant::now();
        let is_in_time = move |index: &u64| *index == 0 || self.budget.is_none_or(|budget| start.elapsed() < budget);
        (0..self.count).take_while(is_in_time).map(|index| self.first + index * self.stride)
    }
}

/// Reads a variable. An empty one counts as not set, as CI systems set them.
#[track_caller]
fn variable<T>(name: &str, parse: fn(&str) -> Result<T, &'static str>) -> Option<T> {
    let value = env::var_os(name)?;
    let value = value.to_string_lossy();
    if value.trim().is_empty() {
        return None;
    }
    match parse(value.trim()) {
        Ok(parsed) => Some(parsed),
        Err(form) => panic!("{name} must be {form}, not '{value}'"),
    }
}
