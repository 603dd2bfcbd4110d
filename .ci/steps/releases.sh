# shellcheck shell=bash
# The group `releases`: the programs and nodes of the release, which .ci/release names, against the tree.

# In a shared target folder, cargo would take the tree's crates for those of the release.
readonly RELEASE_TARGET=$CARGO_TARGET_DIR/released-build
# Seconds after which a conversation counts as hung.
readonly CONVERSATION_SECONDS=120

run_released() {
    .ci/released run
}

# Type-checks the examples that have a workspace of their own, because the gate lacks their dependencies.
released_examples() {
    local work=$CARGO_TARGET_DIR/released-examples manifest
    rm -rf "$work/examples"
    mkdir -p "$work"
    git archive "$(<.ci/release)" examples/{kameo,raft,tally} | tar -x -C "$work"
    for manifest in "$work"/examples/*/Cargo.toml; do
        sed -i -E "s|\.\./\.\./septa|$PWD/septa|; /^(\[workspace\]|members =|workspace =)/d" "$manifest"
        echo '[workspace]' >>"$manifest"
        cargo check --manifest-path "$manifest" --target-dir "$work"
    done
}

all_released_faults() {
    install_libuv
    build_bindings
    .ci/released rust
    web/build
    .ci/released-faults --full
}

# Builds the release's `septa`, and mixed_versions.rs against the release's crates.
build_release() {
    local sources=$RELEASE_TARGET/sources
    rm -rf "$sources"
    mkdir -p "$sources/cli/src/bin"
    git archive "$(<.ci/release)" | tar -x -C "$sources"
    cp -p .ci/mixed_versions.rs "$sources/cli/src/bin"

    # They send little, so they need neither AWS-LC nor an optimised core.
    cargo build --quiet --locked --manifest-path "$sources/Cargo.toml" --target-dir "$RELEASE_TARGET" \
        --package septa-cli --no-default-features --features septa-tokio/zstd \
        --config 'profile.dev.package.septa-core.opt-level=0'
}

# A node of the release against a current one, in both roles and over each transport: channels, requests and a cluster.
mixed_versions() {
    local work=$CARGO_TARGET_DIR/released old=$RELEASE_TARGET/debug/mixed_versions libraries transport current
    build_release
    .ci/released rust
    mapfile -t libraries <"$work/options"
    rustc --edition 2024 "${libraries[@]}" .ci/mixed_versions.rs -o "$work/current"
    rustc --edition 2024 "${libraries[@]}" .ci/mixed_versions.rs --cfg traced -o "$work/traced"

    for transport in tcp/0 udp/0/quic-v1 tcp/0/ws; do
        for current in "$work"/{current,traced}; do
            converse "$old" "$current" "$transport"
            converse "$current" "$old" "$transport"
        done
    done
}

# converse LISTENER DIALER TRANSPORT
converse() {
    local -x LISTEN=/ip4/127.0.0.1/$3
    local address
    echo "--> $2 dials $1 at $LISTEN"
    timeout --verbose "$CONVERSATION_SECONDS" "$1" | {
        read -r address && timeout --verbose "$CONVERSATION_SECONDS" "$2" "$address"
    }
}

# The release's program against the current one.
released_tests() {
    build_release
    install_ssh
    SEPTA_RELEASED_PROGRAM=$RELEASE_TARGET/debug/septa workspace_tests --test it -- --ignored --test-threads 1 \
        ::the_released
}
