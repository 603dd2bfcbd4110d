# shellcheck shell=bash
# The group `workspace`: the tests of the main workspace that are slow, or need a server or a browser.

# With the slow tests that the gate leaves out, and with all features that the workspace selects.
all_tests() {
    workspace_tests
}

# A simulated test starts its own program again, which must work under either runner.
nextest() {
    local nextest
    nextest=$(nextest_program)
    RUSTC_WRAPPER=$PWD/.ci/unoptimised-tests "$nextest" nextest run --locked --workspace --lib \
        --filterset 'package(septa-sim-tokio)'
}

step_ssh() {
    install_ssh
    # Most of them wait for a timeout.
    workspace_tests --test it ssh:: -- --ignored --test-threads 4 --skip released
}

# The files of deploy/: the dashboard and the alerts in a real Prometheus, and the manifest's pods in a network of their own.
step_prometheus() {
    local tests=(cargo test --locked --workspace --test it)
    command -v prometheus >/dev/null || install_without_service prometheus
    command -v promtool >/dev/null || install_package promtool
    "${tests[@]}" --no-run
    if has_namespaces 'the manifest was not run'; then
        interop/netns "${tests[@]}" deploy:: -- --ignored
    else
        "${tests[@]}" deploy::monitoring -- --ignored
    fi
}

# Snapshots in SeaweedFS, in a network of their own, from which neither it nor a node can reach a cloud.
s3() {
    local version=4.18 tests=(cargo test --locked --workspace --test it node::s3::)
    local root=$CARGO_TARGET_DIR/tools/seaweedfs-$version
    has_namespaces 'SeaweedFS was not run' || return 0
    command -v curl >/dev/null || install_package curl
    [[ -x $root/bin/weed ]] ||
        micromamba create --quiet --yes --prefix "$root" --override-channels --channel conda-forge \
            "seaweedfs==$version" >/dev/null || fail "micromamba is not found, or cannot install SeaweedFS $version"
    "${tests[@]}" --no-run
    SEPTA_WEED=$root/bin/weed interop/netns "${tests[@]}" -- --ignored --test-threads 3
}

# The page of a simulated run, in a browser: the one that SEPTA_CHROMIUM names, one that is installed, or the package
# of Debian.
report() {
    local browser=${SEPTA_CHROMIUM:-}
    [[ -n $browser ]] || browser=$(find_browser) || {
        # The message is about the package, but another browser will do.
        install_package chromium
        browser=$(find_browser) || fail 'chromium was installed but is not found; name a browser in SEPTA_CHROMIUM'
    }
    echo "in $browser"
    SEPTA_CHROMIUM=$browser workspace_tests --test report_page -- --ignored
}

eighty() {
    workspace_tests --test it node::large::eighty -- --ignored
}

# Not to measure: everything runs once, as short as can be, and both ends of a race must count the same.
benches() {
    command -v redis-server >/dev/null || install_package redis-server
    workspace_tests --bench '*'
    build_programs
    local -x SEPTA_RACE=$CARGO_TARGET_DIR/debug/race
    local plot=$CARGO_TARGET_DIR/race.svg
    local briefly=(--variants 'septa-batch,septa-host,septa,noise-loop,tcp' --rounds 1 --seconds 0.05 --plot "$plot")
    benches/race "${briefly[@]}"
    grep -q '>noise-loop<' "$plot" || fail 'the plot of the race lacks a variant'
    benches/race "${briefly[@]}" --scale --counts 1,20
    grep -q '>streams<' "$plot" || fail 'the plot of scaling lacks a panel'
    install_ip
    benches/race --lines slow --variants septa,septa-quic-bbr --rounds 1 --seconds 0.5
    "$CARGO_TARGET_DIR/debug/relay" --rounds 1 --seconds 0.05
    benches/send "$CARGO_TARGET_DIR/debug/septa" --rounds 1 --mib 2 --files 20
}

# What a newcomer types first. Its packages have features that no other build has.
plain_test() {
    RUSTC_WRAPPER=$PWD/.ci/unoptimised-tests cargo test --locked
}
