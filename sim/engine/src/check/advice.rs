//! Advice for failures that come from a wrong use of the simulator.

use crate::{Failed, Stalled};

/// Part of the panic of every call that needs a tokio runtime. A panic has no type that could be matched instead.
const NO_TOKIO: &str = "context of a Tokio";

const USE_THE_HOST: &str = "\
hint: tokio does not run in the simulator. Use `sleep`, `timeout` and `spawn` of `cx`, or those of `node.runtime()`,
  which also work on tokio. Use `cx.node()` instead of starting a node.
";
const LET_TIME_PASS: &str = "\
hint: some links have no latency, so a loop must sleep for virtual time to pass. If the run is only long, call
  `Simulation::set_max_steps`, which a `Test` can do in `setup`.
";

/// Returns whole lines, or nothing.
pub(super) fn of(failed: &Failed) -> &'static str {
    match failed {
        Failed::Stalled(Stalled::Endless { .. } | Stalled::Standstill { .. }) => LET_TIME_PASS,
        _ if failed.to_string().contains(NO_TOKIO) => USE_THE_HOST,
        _ => "",
    }
}
