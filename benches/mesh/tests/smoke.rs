//! Runs every race once and small, without iroh-blobs. The program fails if a copy differs or nothing is found.

use std::process::Command;

#[test]
fn every_mesh_race_runs_to_its_end() {
    let race = Command::new(env!("CARGO_BIN_EXE_mesh-race")).arg("--smoke").env_remove("IROH_RACE").output().unwrap();
    let [tables, errors] = [race.stdout, race.stderr].map(|text| String::from_utf8(text).unwrap());
    assert!(race.status.success(), "{errors}");
    assert!(["file-stream", "libp2p-kad", "quorum", "search"].iter().all(|row| tables.contains(row)), "{tables}");
}
