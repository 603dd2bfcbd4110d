//! The ways in which a simulation stops early.

use serde::{Deserialize, Serialize};

use crate::invariant::Broken;

/// The reason why a simulation stopped before the awaited future completed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Stalled {
    /// No task can run and no timer is armed.
    #[error("deadlock: no task can run and no timer is set; waiting tasks: {}", tasks.join(", "))]
    Deadlock {
        /// The names of the waiting tasks, without the awaited future.
        tasks: Vec<String>,
    },
    /// The [step limit](crate::Simulation::set_max_steps) was reached.
    #[error("step limit reached; live tasks: {}", tasks.join(", "))]
    Endless {
        /// The names of the live tasks.
        tasks: Vec<String>,
    },
    /// An invariant was broken.
    #[error(transparent)]
    Broken(#[from] Broken),
    /// Tasks kept waking each other while no virtual time passed; see [`set_max_steps`](crate::Simulation::set_max_steps).
    #[error(
        "time stands still: {} took {steps} steps at one instant; the busiest tasks: {}",
        if *is_flood { "a flood of messages" } else { "a busy loop" },
        tasks.join(", ")
    )]
    #[non_exhaustive]
    Standstill {
        /// The number of polls at that instant.
        steps: u64,
        /// Hosts were receiving data up to the end.
        is_flood: bool,
        /// The names of the tasks that ran most often at the end.
        tasks: Vec<String>,
    },
}
