//! Runs the fuzzer without libFuzzer.

#[path = "../fuzz/fuzzer.rs"]
mod fuzzer;

#[test]
fn random_inputs_pass() {
    fuzzer::fuzzer().check(0..200);
}

#[test]
fn saved_inputs_pass() {
    fuzzer::fuzzer().replay("fuzz/regressions");
}
