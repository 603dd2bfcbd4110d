use std::{cell::Cell, time::Duration};

use crate::{
    Failed, Failure, Run, Scenario,
    plan::{FaultKind, Plan, Timed},
    plan_of, play,
};

const SECOND: Duration = Duration::from_secs(1);

/// Fails at the last fault of a plan whose faults meet a condition.
struct FailsIf(fn(&[Timed]) -> bool);

impl Scenario for FailsIf {
    fn name(&self) -> &str {
        "fails-if"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        run.simulation.play(&[])?;
        run.simulation.run_for(run.plan.faults.iter().map(|timed| timed.at).max().unwrap_or_default())?;
        if self.0(&run.plan.faults) { Err(Failed::Panicked("on purpose".to_owned())) } else { Ok(()) }
    }
}

fn shrunk(scenario: &FailsIf, faults: &str) -> Failure {
    let plan = Plan { heal: plan_of(scenario, 0, None).heal, ..faults.parse().unwrap() };
    Failure::shrink(scenario, play(scenario, &plan))
}

/// Returns faults of a kind that the standard menu does not have, one each second.
fn chain(len: u32) -> String {
    String::from_iter((1..=len).map(|second| format!("at {second}s fin 1>2\n")))
}

#[test]
fn a_fault_becomes_shorter_and_earlier() {
    let scenario = FailsIf(|faults| faults.iter().any(|timed| timed.length > 3 * SECOND && timed.at > 5 * SECOND));
    let failure = shrunk(&scenario, "at 9s for 1s pause 2\nat 93s for 71s pause 1");
    assert_eq!(Vec::from_iter(failure.smallest.plan.faults.iter().map(Timed::to_string)), ["at 13s for 5s pause 1"]);
    assert!(failure.is_minimal);
    assert!(failure.plays <= 10, "{}", failure.plays);
}

#[test]
fn a_long_chain_leaves_plays_for_the_faults_of_other_seeds() {
    let scenario = FailsIf(|faults| faults.len() == 170 || faults.iter().any(|it| it.fault.kind() == FaultKind::Pause));
    let failure = shrunk(&scenario, &chain(170));
    assert_eq!(failure.smallest.plan.faults.len(), 1);
    assert!(failure.is_minimal);
}

#[test]
fn a_delay_replaces_faults_that_only_set_the_timing() {
    let scenario = FailsIf(|faults| {
        let fins = Vec::from_iter(faults.iter().filter(|timed| timed.fault.kind() == FaultKind::Fin));
        fins.len() == 8 || fins.iter().any(|timed| timed.at.subsec_millis() > 500)
    });
    assert_eq!(shrunk(&scenario, &chain(8)).smallest.plan.faults.len(), 1);
}

#[test]
fn the_search_ends_at_its_limit() {
    let scenario = FailsIf(|faults| faults.iter().filter(|timed| timed.fault.kind() == FaultKind::Fin).count() == 170);
    let failure = shrunk(&scenario, &chain(170));
    assert_eq!(failure.plays, 300);
    assert!(!failure.is_minimal);
}

#[test]
fn a_search_whose_time_ends_at_any_point_keeps_a_plan_that_fails() {
    let scenario = FailsIf(|faults| faults.iter().any(|timed| timed.at == 7 * SECOND));
    let found = play(&scenario, &Plan { heal: plan_of(&scenario, 0, None).heal, ..chain(20).parse().unwrap() });
    for allowed in 0..30 {
        let asked = Cell::new(0);
        let has_time = || asked.replace(asked.get() + 1) < allowed;
        let failure = Failure::shrink_while(&has_time, &scenario, found.clone());
        assert!(failure.plays <= allowed);
        assert!(failure.smallest.result.is_err());
        assert_eq!(play(&scenario, &failure.smallest.plan), failure.smallest);
    }
}
