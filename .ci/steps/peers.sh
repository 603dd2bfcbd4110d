# shellcheck shell=bash
# The group `peers`: the workspace `interop`, against all stock peers.

# In the names of the tests of the step `rivals`.
readonly RACES=_race_runs_to_its_end

interop() {
    prepare_interop
    lint_peers
    benches/bindings/run --smoke
    interop_tests
}

# The tests of real NATs with their limits of time, which only an idle machine meets.
punching() {
    prepare_interop
    INTEROP_NAT_FULL=1 RUST_TEST_THREADS=1 interop_tests --test peers nat::routers
}

# The tests that have real threads and processes, with each thread delayed at random.
delays() {
    local -x SEPTA_DELAY_SEED
    local runner=(--config "target.'cfg(unix)'.runner = ['$PWD/.ci/delayed']")
    SEPTA_DELAY_SEED=$(seed_of_commit)
    echo "delays with SEPTA_DELAY_SEED=$SEPTA_DELAY_SEED"
    workspace_tests --no-fail-fast --test it --test contract --test meeting "${runner[@]}"
    prepare_interop
    interop_tests --no-fail-fast "${runner[@]}"
}

# The stock peers are built before any test's clock starts.
prepare_interop() {
    install_for_peers
    skipped_peers=$(interop/build)
    build_bindings
    interop_cargo build --bins --tests
    build_programs
}

# Takes further options of `cargo test`.
interop_tests() {
    # Word splitting is wanted: these are options.
    # shellcheck disable=SC2086
    SEPTA_PROGRAM=$CARGO_TARGET_DIR/debug/septa SEPTA_BITSWAP=$CARGO_TARGET_DIR/debug/bitswap \
        SEPTA_IPNS=$CARGO_TARGET_DIR/debug/ipns SEPTA_MIO_CHAT=$CARGO_TARGET_DIR/debug/examples/mio_chat \
        SEPTA_REQUESTS=$CARGO_TARGET_DIR/debug/examples/requests SEPTA_TUNNEL=$CARGO_TARGET_DIR/debug/tunnel \
        SEPTA_JOB_SERVER=$CARGO_TARGET_DIR/debug/examples/job_server interop_cargo test "$@" -- --skip "$RACES" $skipped_peers
}

install_for_peers() {
    install_ip
    install_ssh
    [[ $OSTYPE != linux* ]] || PATH=$PATH:/usr/sbin:/sbin command -v nft >/dev/null || install_package nftables
    # Elsewhere, interop/build reports that they are missing.
    if command -v apt-get >/dev/null; then
        command -v b3sum >/dev/null || install_package b3sum
        PATH=$PATH:/usr/sbin command -v nginx >/dev/null || install_without_service nginx
        command -v redis-server >/dev/null || install_without_service redis-server
    fi
}

# Runs a command of cargo on the workspace of interop, and lints what it compiles. Other features and another profile
# leave that workspace little to share. kameo has its own step, because it compiles a second version of rust-libp2p.
interop_cargo() {
    RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/lint-and-compile cargo "$1" --locked --workspace --exclude ask-kameo \
        --manifest-path interop/Cargo.toml --target-dir "$CARGO_TARGET_DIR/interop" "${@:2}"
}

# The peers in JavaScript and Python are linted if their tools are installed. The step `go` lints the one in Go.
lint_peers() {
    local peers=interop/target/peers venv=$CARGO_TARGET_DIR/python/venv
    local septa_users=(.ci/faulty_peer.py benches/bindings
        interop/tests/peers/{close_early,bindings/jobs,bindings/refused}.py)
    if [[ -d interop/js/node_modules ]]; then
        interop/js/node_modules/.bin/tsc -p interop/js
        interop/js/node_modules/.bin/tsc -p interop/js2
        interop/js/node_modules/.bin/tsc -p interop/helia
    fi
    if [[ -d $peers/py ]]; then
        "$peers/py/bin/ruff" check interop/py
        "$peers/py/bin/ruff" format --check interop/py
        "$peers/py/bin/mypy" --config-file interop/py/pyproject.toml interop/py
        # Here because they import the installed wheel.
        "$peers/py/bin/ruff" check --config benches/bindings/ruff.toml "${septa_users[@]}"
        "$peers/py/bin/ruff" format --check --config benches/bindings/ruff.toml "${septa_users[@]}"
        "$venv/bin/pip" install --quiet --disable-pip-version-check --constraint python/constraints.txt mypy \
            -r benches/bindings/requirements.txt
        "$venv/bin/mypy" --strict "${septa_users[@]}"
    fi
}
