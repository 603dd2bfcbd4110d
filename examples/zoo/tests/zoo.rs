//! The standard faults find every bug of the zoo, and none in the fixed twins.

use std::{assert_matches, env};

use septa::sim::{Failure, Plan, Scenario, plan_of, play};
use zoo::Exhibit;

/// Shrinking is slow, so the other bugs are shrunk only with `SEPTA_SWARM=full`.
const ALWAYS_SHRUNK: [&str; 3] = ["rename", "retry", "wall-clock"];

fn exhibit(module: &str) -> Exhibit {
    let name = module.replace('_', "-");
    zoo::exhibits().into_iter().find(|exhibit| exhibit.buggy.name() == name).expect("the zoo has it")
}

fn needs_a_fault(Exhibit { buggy, .. }: &Exhibit) {
    let plan = Plan { faults: Vec::new(), ..plan_of(buggy, 1, None) };
    let outcome = play(buggy, &plan);
    assert_eq!(outcome.result, Ok(()), "{plan}");
}

fn is_found(Exhibit { buggy, promise, .. }: &Exhibit) {
    let mut outcomes = (0..20).map(|seed| play(buggy, &plan_of(buggy, seed, None)));
    let outcome = outcomes.find(|outcome| outcome.result.is_err()).expect("one of 20 seeds fails");
    assert_eq!(outcome.result.as_ref().unwrap_err().cause(), *promise);
    if !ALWAYS_SHRUNK.contains(&buggy.name()) && env::var("SEPTA_SWARM").as_deref() != Ok("full") {
        return;
    }

    let failure = Failure::shrink(buggy, outcome);
    println!("{failure}");
    assert_eq!(failure.smallest.result.unwrap_err().cause(), *promise);
    assert_matches!(failure.smallest.plan.faults.len(), 1..=3);
}

macro_rules! test_each {
    ($($app:ident)*) => {
        $(mod $app {
            use super::*;

            #[test]
            fn passes_without_faults() {
                needs_a_fault(&exhibit(stringify!($app)));
            }

            #[test]
            fn the_bug_is_found_and_shrunk() {
                is_found(&exhibit(stringify!($app)));
            }

            #[test]
            fn the_twin_passes() {
                exhibit(stringify!($app)).fixed.check(0..2);
            }

            #[test]
            #[ignore = "slow; the step `simulate` of .ci/run runs it"]
            fn the_twin_passes_200_seeds() {
                exhibit(stringify!($app)).fixed.check(0..200);
            }
        })*

        #[test]
        fn every_application_is_tested() {
            assert_eq!(zoo::exhibits().len(), [$(stringify!($app)),*].len());
        }
    };
}

test_each! {
    election last_writer lease retry early_ack lost_update deleted_key stale_read
    forgotten_vote fencing rename torn_record full_disk broadcast wall_clock two_phase register
}
