//! Checks that the simulator can run a tokio program at all, before a test relies on it.
//!
//! Users choose the version of tokio. If its tasks never ran, their bugs would never show, and every seed would pass.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use septa_driver::Runtime;
use septa_sim_engine::Simulation;

/// The length of each sleep of a check.
pub(crate) const NAP: Duration = Duration::from_millis(100);
/// The virtual time that a check can take.
const TIMEOUT: Duration = Duration::from_millis(150);

const TOKIO_ADVICE: &str = "\
The version of tokio in `Cargo.lock` probably works in a way that this version of Septa does not know. Update Septa, or \
go back with `cargo update tokio --precise VERSION`";

/// Runs checks on a host of their own.
pub(crate) struct SelfCheck<'s> {
    simulation: &'s Simulation,
    pub(crate) runtime: Arc<dyn Runtime>,
}

impl<'s> SelfCheck<'s> {
    pub(crate) fn new(simulation: &'s Simulation) -> Self {
        Self { simulation, runtime: simulation.host("self-check") }
    }

    /// Checks tokio's tasks and timers.
    pub(crate) fn tokio(&self) -> Result<(), String> {
        // Tokio runs once when its host starts, which would hide that nothing wakes it later.
        self.run(async {});

        let spawned = async { tokio::spawn(async {}).await.is_ok() };
        self.expect_of_tokio("a task from `tokio::spawn` does not run", spawned)?;

        let runtime = self.runtime.clone();
        let slept = async move {
            let began = runtime.now();
            tokio::time::sleep(NAP).await;
            runtime.now().saturating_duration_since(began) >= NAP
        };
        self.expect_of_tokio("`tokio::time::sleep` does not end on time", slept)?;

        let nap = self.runtime.sleep(NAP);
        let woken = async { tokio::spawn(nap).await.is_ok() };
        self.expect_of_tokio("a task of tokio does not continue when the simulator wakes it", woken)
    }

    /// Fails with `fault` and advice about tokio, unless `check` returns true in time.
    pub(crate) fn expect_of_tokio(
        &self,
        fault: &str,
        check: impl Future<Output = bool> + Send + 'static,
    ) -> Result<(), String> {
        if self.run(check) == Some(true) { Ok(()) } else { Err(format!("{fault}. {TOKIO_ADVICE}")) }
    }

    /// Runs a future on the host. Returns `None` if it does not end in time.
    pub(crate) fn run<T: Copy + Send + Sync + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let output = Arc::new(OnceLock::new());
        let slot = output.clone();
        self.runtime.spawn("self-check", Box::pin(async move { _ = slot.set(future.await) }));
        self.simulation.run_for(TIMEOUT).ok()?;
        output.get().copied()
    }
}

/// Returns the error of a test whose self-check has found this fault.
pub(crate) fn describe(fault: &str) -> String {
    format!("the simulator has failed its self-check, so a pass would prove nothing: {fault}")
}
