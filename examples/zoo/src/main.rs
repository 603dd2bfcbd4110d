//! Plays the applications of the zoo: `cargo run -p zoo -- --scenario election`.
//!
//! With the argument `survey`, it prints how many seeds find each bug.

use std::{env, process::ExitCode};

use septa::sim::{Scenario, plan_of, play};
use zoo::Exhibit;

const SURVEYED_SEEDS: u64 = 100;

fn main() -> ExitCode {
    let exhibits = zoo::exhibits();
    if env::args_os().skip(1).eq(["survey"]) {
        for exhibit in &exhibits {
            survey(exhibit);
        }
        return ExitCode::SUCCESS;
    }

    let mut tests: Vec<&dyn Scenario> = Vec::new();
    for exhibit in &exhibits {
        tests.push(&exhibit.buggy);
        tests.push(&exhibit.fixed);
    }
    septa::sim::main(&tests)
}

fn survey(Exhibit { buggy, promise, .. }: &Exhibit) {
    let mut failing = Vec::new();
    for seed in 0..SURVEYED_SEEDS {
        let outcome = play(buggy, &plan_of(buggy, seed, None));
        if outcome.result.is_err_and(|failed| failed.cause() == *promise) {
            failing.push(seed);
        }
    }
    println!("{}: {} of {SURVEYED_SEEDS} seeds fail: {failing:?}", buggy.name(), failing.len());
}
