//! The standard faults find every bug of the zoo, and none in the fixed twins.

use std::env;

use septa_sim::{Failure, Scenario, check, plan::Plan, plan_of, play};
use zoo::Exhibit;

/// Shrinking these takes longer than all other tests here together, so it needs `SEPTA_SWARM=full`.
const SLOW_TO_SHRINK: [&str; 3] = ["election", "last-writer", "two-phase"];

fn exhibit(name: &str) -> Exhibit {
    zoo::exhibits().into_iter().find(|exhibit| exhibit.name() == name).expect("the zoo has it")
}

fn needs_a_fault(buggy: &Exhibit, seeds: u64) {
    for seed in 1..=seeds {
        let plan = Plan { faults: Vec::new(), ..plan_of(buggy, seed, None) };
        assert_eq!(play(buggy, &plan).result, Ok(()), "{plan}");
    }
}

fn is_found(buggy: &Exhibit) {
    let mut outcomes = (0..20).map(|seed| play(buggy, &plan_of(buggy, seed, None)));
    let outcome = outcomes.find(|outcome| outcome.result.is_err()).expect("one of 20 seeds fails");
    assert_eq!(outcome.result.as_ref().unwrap_err().cause(), buggy.promise);
    if SLOW_TO_SHRINK.contains(&buggy.name()) && env::var("SEPTA_SWARM").as_deref() != Ok("full") {
        return;
    }

    let failure = Failure::shrink(buggy, outcome);
    println!("{failure}");
    assert_eq!(failure.smallest.result.unwrap_err().cause(), buggy.promise);
    assert!(matches!(failure.smallest.plan.faults.len(), 1..=3));
}

macro_rules! test_each {
    ($($app:ident)*) => {
        $(mod $app {
            use super::*;

            fn twin(suffix: &str) -> Exhibit {
                exhibit(&(stringify!($app).replace('_', "-") + suffix))
            }

            #[test]
            fn passes_without_faults() {
                needs_a_fault(&twin(""), 1);
            }

            #[test]
            fn the_bug_is_found_and_shrunk() {
                is_found(&twin(""));
            }

            #[test]
            fn the_twin_passes() {
                check(0..5, &twin("-fixed"));
            }

            #[test]
            #[ignore = "slow; the stage `simulate` of .ci/run runs it"]
            fn the_twin_passes_200_seeds() {
                check(0..200, &twin("-fixed"));
            }
        })*

        #[test]
        fn every_application_is_tested() {
            assert_eq!(zoo::exhibits().len(), 2 * [$(stringify!($app)),*].len());
        }
    };
}

test_each! {
    election last_writer lease retry early_ack lost_update deleted_key stale_read
    forgotten_vote fencing rename torn_record full_disk broadcast wall_clock two_phase
}
