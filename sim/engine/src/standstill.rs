//! Detects that virtual time stands still, long before the step limit.

use std::{cmp::Reverse, collections::BTreeMap};

use septa_core::Instant;

use crate::{ids::TaskId, stalled::Stalled, world::World};

/// Maximum number of steps at one instant, apart from those for hosts and connections.
const MAX_STEPS: u64 = 200_000;
/// Further steps for each host and each connection. On links without latency, a whole network starts at one instant.
const STEPS_PER_HOST: u64 = 2_000;
const STEPS_PER_CONNECTION: u64 = 200;
/// Number of the last steps in which the polls of each task are counted.
const SAMPLE: u64 = 1_000;
/// Number of tasks that are named.
const BUSIEST: usize = 4;

/// Counts the polls of tasks since time last advanced.
pub(crate) struct Watchdog {
    at: Instant,
    steps: u64,
    sample: Option<Sample>,
}

struct Sample {
    deliveries_before: u64,
    polls: BTreeMap<TaskId, u64>,
}

impl Watchdog {
    pub(crate) fn new(at: Instant) -> Self {
        Self { at, steps: 0, sample: None }
    }

    /// Counts a poll of a task, and fails if there were too many at this instant.
    #[inline]
    pub(crate) fn count(&mut self, world: &World, task: TaskId) -> Result<(), Stalled> {
        let now = world.schedule.now();
        if now != self.at {
            *self = Self::new(now);
        }
        self.steps += 1;
        if self.steps < MAX_STEPS - SAMPLE { Ok(()) } else { self.inspect(world, task) }
    }

    #[cold]
    fn inspect(&mut self, world: &World, task: TaskId) -> Result<(), Stalled> {
        let stats = world.sink.stats();
        let limit = MAX_STEPS + STEPS_PER_HOST * stats.hosts + STEPS_PER_CONNECTION * stats.connections;
        if self.steps < limit - SAMPLE {
            self.sample = None;
            return Ok(());
        }

        let new = || Sample { deliveries_before: stats.deliveries, polls: BTreeMap::new() };
        let sample = self.sample.get_or_insert_with(new);
        *sample.polls.entry(task).or_default() += 1;
        if self.steps < limit {
            return Ok(());
        }

        let mut polls = Vec::from_iter(&sample.polls);
        polls.sort_by_key(|(_, count)| Reverse(**count));
        let names = polls.into_iter().filter_map(|(task, _)| Some(world.executor.describe(*task)?.1));
        Err(Stalled::Standstill {
            steps: self.steps,
            is_flood: stats.deliveries > sample.deliveries_before,
            tasks: names.take(BUSIEST).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, task::Poll, time::Duration};

    use super::*;
    use crate::{DEFAULT_MAX_STEPS, Simulation};

    const LIMIT: u64 = MAX_STEPS + STEPS_PER_HOST;

    /// Runs one host that takes so many steps at the start, and as many a second later.
    fn spin(steps: u64, setup: fn(&Simulation)) -> Result<(), Stalled> {
        let simulation = Simulation::new(0);
        simulation.stop_at_standstill();
        setup(&simulation);
        simulation.boot("busy", move |boot| async move {
            for _ in 0..2 {
                let mut left = steps;
                let yielding = poll_fn(|cx| {
                    cx.waker().wake_by_ref();
                    left -= 1;
                    if left == 0 { Poll::Ready(()) } else { Poll::Pending }
                });
                yielding.await;
                boot.runtime.sleep(Duration::from_secs(1)).await;
            }
        });
        simulation.run_for(Duration::from_secs(2))
    }

    #[test]
    fn only_too_many_steps_at_one_instant_stop_a_run() {
        assert_eq!(spin(LIMIT - 10, |_| {}), Ok(()));
        assert_eq!(spin(LIMIT, |simulation| simulation.set_max_steps(DEFAULT_MAX_STEPS)), Ok(()));
        assert_eq!(
            spin(LIMIT, |_| {}).unwrap_err().to_string(),
            "time stands still: a busy loop took 202000 steps at one instant; the busiest tasks: busy"
        );
    }
}
