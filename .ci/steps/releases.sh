# shellcheck shell=bash
# The group `releases`: earlier releases, built from git, against the tree.

released_tests() {
    # This also builds the programs of the releases.
    .ci/released --full
    install_ssh
    SEPTA_RELEASES=$CARGO_TARGET_DIR/releases workspace_tests --test it -- --ignored --test-threads 1 \
        ::the_released
}

all_released_faults() {
    install_libuv
    build_bindings
    .ci/released --libraries
    web/build
    .ci/released-faults --full
}

semver() {
    build_programs
    .ci/api --full
}
