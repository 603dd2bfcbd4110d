//! The environment chooses the seeds of a check, and a long check shows its progress.

use std::{
    io::{self, BufRead, BufReader},
    process::Stdio,
};

use septa::{Format, fuzz::Fuzzer};

use super::{child, is_child};

fn check() {
    Fuzzer::typed(Format::Cbor, |_: bool| ()).check(0..3);
}

/// Runs the current test again with these variables, and asserts how it ends.
#[track_caller]
fn prints(variables: &[(&str, &str)], passes: bool, expected: &str) {
    let output = child().arg("--nocapture").envs(variables.iter().copied()).output().unwrap();
    let printed = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() == passes && printed.contains(expected), "{variables:?}: {printed}");
}

#[test]
fn the_variables_of_the_simulator_apply() {
    if is_child() {
        return check();
    }
    prints(&[("SEPTA_SEEDS", "10..15")], true, "5 inputs passed");
    prints(&[("SEPTA_SEEDS", " 1_000..=1_005 ")], true, "6 inputs passed");
    prints(&[("SEPTA_SEEDS", "..4")], true, "4 inputs passed");
    prints(&[("SEPTA_SEEDS", ""), ("SEPTA_SEED", "")], true, "3 inputs passed");
    prints(&[("SEPTA_SEEDS", "0..9"), ("SEPTA_SEED", "70")], true, "1 inputs passed");
    prints(&[("SEPTA_SEEDS", "0..9"), ("SEPTA_SHARD", "1/2")], true, "4 inputs passed");
    prints(&[("SEPTA_SHARD", "3/4")], true, "this shard has no seeds");
    prints(&[("SEPTA_SEEDS", "0.."), ("SEPTA_MINUTES", "0.0001")], true, "inputs passed");
}

#[test]
fn a_variable_that_cannot_be_read_fails_the_check() {
    if is_child() {
        return check();
    }
    prints(&[("SEPTA_SEEDS", "9")], false, "SEPTA_SEEDS must be a range such as 0..1000, not '9'");
    prints(&[("SEPTA_SEEDS", "5..5")], false, "SEPTA_SEEDS must be");
    prints(&[("SEPTA_SEED", "x")], false, "SEPTA_SEED must be a number, not 'x'");
    prints(&[("SEPTA_SHARD", "4/4")], false, "SEPTA_SHARD must be");
    prints(&[("SEPTA_MINUTES", "0")], false, "SEPTA_MINUTES must be");
}

#[test]
fn a_failure_in_an_endless_range_names_its_seed() {
    if is_child() {
        return Fuzzer::typed(Format::Cbor, |flag: bool| assert!(!flag)).check(0..3);
    }
    prints(&[("SEPTA_SEEDS", "7000..")], false, "SEPTA_SEED=7000 cargo test");
}

#[test]
fn a_long_check_shows_its_progress() {
    if is_child() {
        // The handler blocks until the parent has seen a line.
        return Fuzzer::typed(Format::Cbor, |_: bool| io::stdin().lines().count()).check(7..9);
    }
    let mut test = child().stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(test.stderr.as_mut().unwrap()).lines().next().unwrap().unwrap();
    let status = test.wait().unwrap();

    let name = "fuzzing::seeds::a_long_check_shows_its_progress";
    assert_eq!(line, format!("{name}: after 10s, at the first run of seed 7 (1 of 2)"));
    assert!(status.success());
}
