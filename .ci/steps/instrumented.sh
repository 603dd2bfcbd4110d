# shellcheck shell=bash
# The group `instrumented`: builds for fuzzers, sanitizers and counters.

# Finds what is broken at once. The nightly workflow runs the same command for hours.
fuzz() {
    lint_fuzz_targets
    fuzz/run --all 2m
    fuzz/run --guide 2
}

lint_fuzz_targets() {
    # With a library named, libfuzzer-sys does not compile its C++. Nothing is linked here.
    local -x CUSTOM_LIBFUZZER_PATH=/unused/libfuzzer.a
    lint --manifest-path fuzz/Cargo.toml --bins
    lint --manifest-path examples/counter/fuzz/Cargo.toml --bins
}

sanitize() {
    command -v valgrind >/dev/null || install_package valgrind
    capi/sanitize
}

# No hot path of the core does a tenth more work than its baseline.
instructions() {
    command -v valgrind >/dev/null || install_package valgrind
    lint --manifest-path benches/instructions/Cargo.toml
    benches/instructions/run
    benches/instructions/run --scoring
}

coverage() {
    .ci/coverage
}
