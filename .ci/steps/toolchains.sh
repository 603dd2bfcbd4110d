# shellcheck shell=bash
# The group `toolchains`: other targets, and the oldest dependencies.

lowest() {
    .ci/lowest
}

no_std() {
    local manifest=core/tests/no_std/Cargo.toml
    lint --manifest-path "$manifest"
    cargo run --quiet --locked --manifest-path "$manifest"
    cargo run --quiet --locked --manifest-path "$manifest" --features keys,serde,tracing
    echo 'septa and the pure crates link and run without std'
}

platforms() {
    .ci/platforms
}

web() {
    build_programs
    SEPTA_PROGRAM=$CARGO_TARGET_DIR/debug/septa web/check
}

firmware() {
    build_programs
    SEPTA_PROGRAM=$CARGO_TARGET_DIR/debug/septa examples/firmware/check
}
