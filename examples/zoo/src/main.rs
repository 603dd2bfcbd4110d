//! Plays the applications of the zoo: `cargo run -p zoo -- --scenario election`.

use std::process::ExitCode;

use septa::sim::Scenario;

fn main() -> ExitCode {
    let exhibits = zoo::exhibits();
    let mut tests: Vec<&dyn Scenario> = Vec::new();
    for exhibit in &exhibits {
        tests.push(&exhibit.buggy);
        tests.push(&exhibit.fixed);
    }
    septa::sim::main(&tests)
}
