//! Assertions about the simulator itself.

use septa::sim::{self, Failure, Plan, Test};

/// Asserts that one of 20 seeds fails with `symptom`. Returns its shrunk plan, which must have one to three faults.
pub fn assert_found(test: &Test, symptom: &str) -> Plan {
    let mut outcomes = (0..20).map(|seed| sim::play(test, &sim::plan_of(test, seed, None)));
    let outcome = outcomes.find(|outcome| outcome.result.is_err()).expect("one of 20 seeds should fail");

    let failure = Failure::shrink(test, outcome);
    println!("{failure}");
    assert!(failure.why().contains(symptom));
    assert!((1..=3).contains(&failure.smallest.plan.faults.len()));
    failure.smallest.plan
}

/// Asserts that some seeds pass with the same hashes in two processes.
pub fn assert_replays(new_test: impl Fn() -> Test) {
    // The runs of one `Test` are forks of one process, whereas each `Test` starts this program anew.
    let first = new_test();
    let second = new_test();
    for seed in 0..8 {
        let plan = sim::plan_of(&first, seed, None);
        let outcome = sim::play(&first, &plan);
        assert_eq!(outcome.result, Ok(()), "seed {seed}");
        assert_eq!(outcome.hash, sim::play(&second, &plan).hash, "seed {seed}");
    }
}
