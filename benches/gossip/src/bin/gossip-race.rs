//! Runs the races, and serves as the measured process where time is measured.

fn main() -> std::process::ExitCode {
    septa_race_gossip::main(None)
}
