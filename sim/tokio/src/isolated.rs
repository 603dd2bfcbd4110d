//! Gives a scenario the surroundings that the hosts of a test have.

use std::{fmt, num::NonZeroU32, time::Duration};

use septa_core::multiaddr::Transport;
use septa_sim_engine::{Failed, Menu, Run, Scenario, plan::FaultKind, sandbox::Sandbox};

use crate::platform::Isolation;

/// The default of [`Test::step_timeout`](crate::Test::step_timeout).
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// A [`Scenario`] that is played as a [`Test`](crate::Test) is: `check(0..20, &Isolated::new(scenario))`.
///
/// Each run has its own process, in which the system's clocks and randomness are those of the simulation. The tasks of a
/// host can use tokio and `septa::start`. [`Scenario::play`] itself sees the true time, and has no tokio runtime.
pub struct Isolated<S> {
    scenario: S,
    isolation: Isolation,
}

impl<S: Scenario> Isolated<S> {
    /// Wraps a scenario. Call this on the thread of a `#[test]` function, or of `main`.
    pub fn new(scenario: S) -> Self {
        Self { scenario, isolation: Isolation::new(STEP_TIMEOUT) }
    }

    /// See [`Test::step_timeout`](crate::Test::step_timeout). Default: 10 s.
    #[must_use]
    pub fn step_timeout(mut self, timeout: Duration) -> Self {
        self.isolation = Isolation::new(timeout);
        self
    }
}

#[deny(clippy::missing_trait_methods)]
impl<S: Scenario> Scenario for Isolated<S> {
    fn name(&self) -> &str {
        self.scenario.name()
    }

    fn nodes(&self) -> u32 {
        self.scenario.nodes()
    }

    fn max_nodes(&self) -> u32 {
        self.scenario.max_nodes()
    }

    fn menu(&self, nodes: u32) -> Menu {
        self.scenario.menu(nodes)
    }

    fn varies_menu(&self) -> bool {
        self.scenario.varies_menu()
    }

    fn voters(&self, nodes: u32) -> Vec<u32> {
        self.scenario.voters(nodes)
    }

    fn host_names(&self) -> Vec<&str> {
        self.scenario.host_names()
    }

    fn requires_effect(&self, kind: FaultKind, menu: &Menu) -> bool {
        self.scenario.requires_effect(kind, menu)
    }

    fn transports(&self) -> &'static [Transport] {
        self.scenario.transports()
    }

    fn coverage(&self) -> &'static [&'static str] {
        self.scenario.coverage()
    }

    fn processes(&self) -> Vec<NonZeroU32> {
        self.scenario.processes()
    }

    fn sandbox(&self) -> Option<&dyn Sandbox> {
        Some(&self.isolation)
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        self.scenario.play(run)
    }
}

impl<S: Scenario> fmt::Debug for Isolated<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Isolated").field(&self.name()).finish()
    }
}
