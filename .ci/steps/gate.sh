# shellcheck shell=bash
# The steps of the gate, which every change must pass.
#
# Cargo compiles a crate again for each profile and each set of features, so the gate has only two builds of the workspace.
# Both lint while they compile. `quick` is the README's test command, and `gate_cargo` has all other packages. A new step
# must use one of them, or the step `budget` fails.

# What the README tells people to run. The step `quick` refuses a README that says something else.
readonly README_TEST='cargo quick'

# Not an environment variable, because tests that run cargo would inherit that.
readonly LINTED=(--config "build.rustc-workspace-wrapper = '$PWD/.ci/lint-and-compile'")
# Only `quick` builds the tests and examples of the excluded packages. `septa` is in both builds, because several of its examples
# and doc tests need features that `quick` lacks.
readonly SECOND_BUILD=(--locked "${LINTED[@]}" --workspace
    --exclude septa-core --exclude septa-sim-tokio --exclude septa-tests --exclude counter)

readonly LINTERS=$CARGO_TARGET_DIR/tools/linters

# The units that this run has compiled, for the step `budget`.
COMPILED=$(realpath -m "$CARGO_TARGET_DIR/compiled.txt")
readonly COMPILED

gate_cargo() {
    cargo "$1" "${SECOND_BUILD[@]}" "${@:2}"
}

# With all targets, so that the benchmarks are linted too.
second_build() {
    gate_cargo build --profile test --all-targets
}

start_counting() {
    mkdir -p "$CARGO_TARGET_DIR"
    : >"$COMPILED"
}

# Runs a command, and records each unit that any cargo below it compiles.
counted() {
    local -x RUSTC_WRAPPER=$PWD/.ci/count-and-compile SEPTA_COMPILED=$COMPILED
    "$@"
}

# Runs before each step, and starts work of later ones, which uses the time in which tests wait for timers and peers.
build_ahead() {
    case $1 in
        fmt)
            is_pending c || return 0
            # Not in the background, where its `apt-get update` could meet that of a step.
            install_pkg_config
            start_ahead bindings build_bindings
            ;;
        c) ! is_pending test || start_ahead workspace second_build ;;
        test)
            finish_ahead workspace
            ! is_pending go || start_ahead go build_go_peer
            ! is_pending web-lint || start_ahead web web/check --lint
            ;;
        # `check_api` begins with its self-test, so `multicast` has passed cargo's lock before `cargo doc` holds it.
        multicast) ! is_pending api || start_ahead api check_api ;;
    esac
}

fmt() {
    local manifest number
    cargo fmt --all --check
    rustfmt --edition 2024 --check .ci/{instrumented,mixed_versions}.rs
    # The README's programs, with the settings that a new package has.
    for number in 1 2 3; do
        diff <(readme_program "$number") <(readme_program "$number" | (cd / && rustfmt --edition 2024))
    done
    # With `--all`, each of these would format the main workspace again.
    for manifest in core/{tests/no_std,portable-bytes/fallback} interop fuzz sim/libp2p{,/futures-timer} \
        benches/{gossip,instructions,iroh,mesh,peers,rivals,turmoil} examples/{counter/fuzz,firmware,kameo,raft,tally}; do
        cargo fmt --manifest-path "$manifest/Cargo.toml" --check
    done
}

# Prints the README's block of Rust with this number, from 1.
readme_program() {
    awk -v wanted="$1" '/^```/ { shown = /rust/ && ++seen == wanted; next } shown' README.md
}

# Shell scripts, and the Python programs that need only the standard library.
scripts() {
    local shell python
    mapfile -t shell < <(git grep -lE '^#(!/usr/bin/env bash|!/bin/sh| shellcheck shell=)' ':!*.rs' ':!*.md')
    python=(.ci/{api,layers,links,released,released-faults,site} .ci/{api_check,released_check,released_faults}/*.py
        benches/send interop/lab/slow_wire.py examples/firmware/lab/{lab,demo}.py)
    command -v shellcheck >/dev/null || install_package shellcheck
    shellcheck --external-sources "${shell[@]}"
    install_linters
    "$LINTERS/bin/ruff" check --no-cache --target-version py315 "${python[@]}"
    "$LINTERS/bin/ruff" format --no-cache --target-version py315 --check "${python[@]}"
    "$LINTERS/bin/mypy" --strict --scripts-are-modules --cache-dir "$LINTERS/cache" "${python[@]}"
    # Peers are fetched from where each package manager is told to, which differs from machine to machine.
    ! grep -l '"resolved"' {interop/*,web}/package-lock.json || fail 'a lock file has download addresses'
    echo "$((${#shell[@]} + ${#python[@]})) scripts have no warning"
}

install_linters() {
    [[ -x $LINTERS/bin/pip ]] || python3 -m venv "$LINTERS"
    "$LINTERS/bin/pip" install --quiet --disable-pip-version-check --constraint python/constraints.txt mypy ruff
}

workflows() {
    local actionlint
    # It passes the scripts in a workflow to shellcheck.
    command -v shellcheck >/dev/null || install_package shellcheck
    actionlint=$(conda_program actionlint 1.7.12)
    "$actionlint"
}

deny() {
    .ci/deny
}

# Imports point one way: no circle of files across the folders of core or driver, and only small ones in the simulator.
layers() {
    .ci/layers --self-test
    .ci/layers
    .ci/layers --at-most 3 sim/src
    .ci/layers --at-most 3 sim/engine/src
}

links() {
    .ci/links
}

patches() {
    sim/mutants --applies
}

features() {
    .ci/features
}

quick() {
    as_in_readme "$README_TEST" "${LINTED[@]}"
}

# nextest runs the tests of all programs in one pool. It leaves out the slow ones that .config/nextest.toml lists.
step_test() {
    local nextest
    nextest=$(nextest_program)
    second_build
    "$nextest" nextest run "${SECOND_BUILD[@]}" --profile gate
    gate_cargo test --doc
}

examples() {
    local file name line words
    for file in */examples/*.rs */examples/*/main.rs; do
        [[ -e $file ]] || continue
        name=${file#*/examples/} name=${name%/main.rs} name=${name%.rs}
        printf '%s\n' "${EXAMPLES[@]}" | grep "^[^ ]* $name\( \|$\)" >/dev/null ||
            fail "$file is not in EXAMPLES of .ci/steps/shared.sh"
    done
    # The examples of the packages that the second build lacks.
    cargo quick --locked "${LINTED[@]}" --no-run --quiet
    second_build
    for line in "${EXAMPLES[@]}"; do
        read -r -a words <<<"$line"
        echo "--> ${words[*]}"
        "$CARGO_TARGET_DIR/debug/examples/${words[1]}" "${words[@]:2}"
    done
    echo "${#EXAMPLES[@]} examples ran"
}

# The program against stock go-libp2p. The step `interop` has all peers and many more cases.
step_go() {
    check_unless_ahead go build_go_peer
    # Without Go, interop/build has reported the skip, or failed.
    command -v go >/dev/null || return 0
    SEPTA_GO_PEER=$PWD/interop/target/peers/go gate_cargo test --test it -- --ignored go_libp2p::
}

build_go_peer() {
    interop/build --go >/dev/null
    command -v go >/dev/null || return 0
    [[ -z $(gofmt -l interop/go) ]] || fail "gofmt -w $(gofmt -l interop/go)"
    go -C interop/go vet .
}

# The tests that send multicast or change interfaces, in a network of their own. One at a time, or their nodes would find each other.
multicast() {
    local tests=(cargo test "${SECOND_BUILD[@]}" --tests multicast)
    has_namespaces 'no multicast was sent' || return 0
    command -v tmux >/dev/null || install_package tmux
    # Nothing can be downloaded in there.
    "${tests[@]}" --no-run
    interop/netns "${tests[@]}" -- --ignored --test-threads 1 in_netns
}

# The program and each runtime against miniupnpd, on the routers of the NAT lab.
port_map() {
    local tests=(cargo test "${SECOND_BUILD[@]}" --test it port_map::)
    has_namespaces 'miniupnpd was not run' || return 0
    PATH=$PATH:/usr/sbin:/sbin command -v nft >/dev/null || install_package nftables
    # This package has only the program. The service is in the package miniupnpd.
    PATH=$PATH:/usr/sbin:/sbin command -v miniupnpd >/dev/null || install_package miniupnpd-nftables
    "${tests[@]}" --no-run
    interop/lab/run upnp nat-pmp nsenter --net=/run/netns/a "${tests[@]}" -- --ignored
}

# The programs and names in the user docs of the release still work.
released() {
    install_libuv
    install_linters
    [[ -d web/node_modules ]] || npm --prefix web ci --ignore-scripts --no-audit --no-fund
    .ci/released --self-test
    .ci/released --cargo "${SECOND_BUILD[@]}" --all-targets
}

c() {
    install_libuv
    finish_ahead bindings
    unoptimised capi/check --install --lint --library --example --libuv --page
}

step_python() {
    finish_ahead bindings
    unoptimised python/check
}

# The programs of the release do what it documents when their peer pauses, restarts or vanishes.
released_faults() {
    finish_ahead bindings
    build_bindings
    .ci/released-faults
}

web_lint() {
    check_unless_ahead web web/check --lint
}

# `septa` exports the types of its functions, and only members of its exports are hidden.
api() {
    check_unless_ahead api check_api
}

check_api() {
    .ci/api --self-test
    .ci/api
}

budget() {
    .ci/budget --self-test
    .ci/budget "$COMPILED"
}
