#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "these tests are about such calls")]

mod causes;
mod commands;
mod comparison;
mod descriptor_model;
mod descriptors;
mod escapes;
mod faults;
mod file_faults;
mod file_races;
mod file_sequences;
mod files;
mod habits;
mod logging;
mod machine;
mod nodes;
mod processes;
mod programs;
mod settings;
mod sockets;
mod statics;
mod storage;
mod storage_search;
mod threads;
mod wakes;
mod warnings;

use std::{process::Termination, sync::atomic::AtomicBool, time::Duration};

use septa_core::AnyError;
use septa_sim_engine::{Scenario, check_with, plan::Plan, play};

use crate::{Context, Test};

const SECOND: Duration = Duration::from_secs(1);

/// Makes the simulator blind to tokio's work. Only a worker can set it, since other tests share the test's process.
pub(super) static ARE_WAKES_LOST: AtomicBool = AtomicBool::new(false);

async fn wait(cx: Context) -> Result<(), AnyError> {
    cx.chaos().await;
    Ok(())
}

/// Returns a test that runs a program as host 1.
fn hosting<F: Future<Output = Result<(), AnyError>> + 'static>(
    program: impl Fn(Context) -> F + Send + Sync + 'static,
) -> Test {
    Test::new().host("app", program).observer("judge", wait)
}

/// Returns a test that runs a process as host 1.
fn with_process<T: Termination + 'static>(main: impl Fn(Context) -> T + Send + Sync + 'static) -> Test {
    Test::new().process("app", main).observer("judge", wait)
}

fn assert_same_in_two_programs(test: &Test, plan: &Plan) {
    let outcome = play(test, plan);
    assert_eq!(outcome.result, Ok(()));
    assert_eq!(outcome, septa_sim_engine::play_recorded(test, plan, "").0);
    match output_of_second_program() {
        Some(output) => assert_contains(&output, &outcome.hash.to_string()),
        None => println!("{}", outcome.hash),
    }
}

fn plan(faults: &str) -> Plan {
    format!("seed 1\norder seeded\nheal 30s\n{faults}").parse().unwrap()
}

/// Returns the failure of one run without faults.
fn failure(scenario: &dyn Scenario) -> String {
    play(scenario, &plan("")).result.unwrap_err().to_string()
}

/// Returns the failure of a check of 20 seeds, with these environment variables.
fn checked(scenario: &dyn Scenario, variables: &[(&str, &str)]) -> String {
    let environment = |name: &str| variables.iter().find(|(it, _)| *it == name).map(|(_, value)| value.to_string());
    check_with(0..20, scenario, environment, &|_| {}).unwrap_err()
}

/// Returns the notes and the log lines of a run that passes.
fn lines(scenario: &dyn Scenario, plan: &Plan) -> Vec<String> {
    let (outcome, report) = septa_sim_engine::play_recorded(scenario, plan, "");
    assert_eq!(outcome.result, Ok(()));
    report.notes.into_iter().map(|note| note.text).collect()
}

/// Runs the current test in another program, and returns all that it prints. There, this returns `None`.
fn output_of_second_program() -> Option<String> {
    output_of_second_program_with(&[])
}

fn output_of_second_program_with(variables: &[(&str, &str)]) -> Option<String> {
    if std::env::var_os("IS_SECOND_PROGRAM").is_some() {
        return None;
    }
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args([std::thread::current().name().unwrap(), "--exact", "--nocapture"])
        .env("IS_SECOND_PROGRAM", "1")
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    Some(String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// A broken trap must not skip its own tests, so an x86-64 system without one needs `SEPTA_TRAP=off`.
fn has_trap() -> bool {
    cfg!(target_arch = "x86_64") && std::env::var_os("SEPTA_TRAP").is_none_or(|value| value != "off")
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}
