# shellcheck shell=bash
# The group `integrations`: the workspaces that combine Septa with other projects' crates, or race against them.

sim_libp2p() {
    sim/libp2p/check
}

# The races against rust-libp2p run once, as short as can be. Only benches/mesh/run and benches/race build the other
# rivals, because that takes minutes. litep2p needs protoc.
rivals() {
    interop_cargo test --test smoke
    command -v protoc >/dev/null || install_package protobuf-compiler
    lint --manifest-path benches/iroh/Cargo.toml --target-dir "$CARGO_TARGET_DIR/interop"
    lint --manifest-path benches/rivals/Cargo.toml --target-dir "$CARGO_TARGET_DIR/interop"
}

# The actor and its client find each other by multicast, so they run in a network of their own.
kameo() {
    local tests=(cargo test --locked --manifest-path examples/kameo/Cargo.toml
        --target-dir "$CARGO_TARGET_DIR/interop" --test processes)
    local -x RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/lint-and-compile
    install_ip
    "${tests[@]}" --no-run
    interop/netns "${tests[@]}" -- --ignored
}

raft() {
    optimised_cargo test examples/raft/Cargo.toml
}

turmoil() {
    optimised_cargo run benches/turmoil/Cargo.toml -- --smoke
}

# Runs a command of cargo on a package of the workspace that optimises everything, and lints what it compiles.
optimised_cargo() {
    RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/lint-and-compile cargo "$1" --locked --manifest-path "$2" \
        --target-dir "$CARGO_TARGET_DIR/optimised" "${@:3}"
}

# Whole programs in the simulator. A new release of any of their crates can make a system call that is not simulated, so a
# copy without the lock file runs too. It compiles only what differs, unlike a step of .ci/newest.
tally() {
    local manifest=examples/tally/Cargo.toml build=$CARGO_TARGET_DIR/tally
    local copy=$build/newest
    RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/lint-and-compile cargo test --locked --manifest-path "$manifest" --target-dir "$build"

    echo 'with the newest dependencies'
    rm -rf "$copy"
    mkdir "$copy"
    cp -r examples/tally/{src,tests} "$copy"
    sed "s|\"\.\./\.\./|\"$PWD/|" "$manifest" >"$copy/Cargo.toml"
    SEPTA_SEEDS=0..20 cargo test --manifest-path "$copy/Cargo.toml" --target-dir "$build" -- \
        --skip mistakes:: --skip passes_the_search
}
