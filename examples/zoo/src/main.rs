//! Plays the applications of the zoo: `cargo run -p zoo -- --scenario election`.

use std::process::ExitCode;

use septa_sim::Scenario;

fn main() -> ExitCode {
    let exhibits = zoo::exhibits();
    let scenarios: Vec<_> = exhibits.iter().map(|exhibit| exhibit as &dyn Scenario).collect();
    septa_sim::main(&scenarios)
}
