//! Runs every race once and small. The program fails unless each message and subscription arrives.

use std::process::Command;

#[test]
fn every_gossip_race_runs_to_its_end() {
    let output = Command::new(env!("CARGO_BIN_EXE_gossip-race")).arg("--smoke").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let table = String::from_utf8(output.stdout).unwrap();
    assert!(["copies-6", "new-authors", "latency", "rate", "memory"].iter().all(|row| table.contains(row)), "{table}");
}
