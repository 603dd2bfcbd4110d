//! Shrinks a plan that another simulator plays, such as that of the Python package.

use std::{collections::BTreeMap, time::Duration};

use super::Search;
use crate::{Outcome, Stats, TraceHash, plan::Plan};

/// Returns the smallest plan that was found, and whether it is known to need each of its faults.
///
/// `found` has failed after `took`. `draw` returns the plan of a seed. `fails` plays a plan, and returns the virtual
/// time of the run if it fails for the same reason.
pub fn shrink_plan(
    found: &Plan,
    took: Duration,
    max_plays: u32,
    draw: &dyn Fn(u64) -> Plan,
    fails: &dyn Fn(&Plan) -> Option<Duration>,
) -> (Plan, bool) {
    let fails = |plan: &Plan| fails(plan).map(|took| outcome(plan, took));
    let mut search = Search::new(draw, &fails, outcome(found, took), max_plays);
    search.run();
    let is_minimal = search.is_minimal();
    (search.smallest.plan, is_minimal)
}

fn outcome(plan: &Plan, took: Duration) -> Outcome {
    Outcome {
        plan: plan.clone(),
        took,
        hash: TraceHash::UNKNOWN,
        stats: Stats::default(),
        fired: BTreeMap::new(),
        seen: BTreeMap::new(),
        result: Ok(()),
    }
}
