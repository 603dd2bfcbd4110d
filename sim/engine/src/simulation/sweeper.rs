//! Keeps virtual time from passing the work of an [environment](crate::Environment) that has woken no task.

use std::time::Duration;

use septa_core::Instant;

use crate::world::World;

/// Every environment is woken before time leaves a period of this length. A shorter one costs idle hosts more steps.
const PERIOD: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Sweeper {
    /// The last instant at which every environment was woken.
    swept_at: Option<Instant>,
}

impl Sweeper {
    /// Wakes environments if no task can run at this instant.
    pub(super) fn before_step(&mut self, world: &World) {
        let now = world.schedule.now();
        if world.schedule.next_time().is_some_and(|next| next <= now) {
            return;
        }
        world.executor.wake_ready_environments();

        let stays_in_period = world.schedule.next_time().is_some_and(|next| period_of(next) == period_of(now));
        if !stays_in_period && self.swept_at != Some(now) {
            self.swept_at = Some(now);
            world.executor.wake_all_environments();
        }
    }
}

fn period_of(time: Instant) -> u128 {
    u128::from(time.as_nanos()) / PERIOD.as_nanos()
}
