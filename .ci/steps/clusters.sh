# shellcheck shell=bash
# The group `clusters`: hundreds of members in virtual time.

# The scenarios that otherwise have about 100 members. No other step shares this build, so it has only the cluster.
large() {
    local tests=(cargo test --locked --package septa-cluster --test it -- --show-output --test-threads 2)
    SEPTA_MEMBERS=500 "${tests[@]}" scenarios::large:: scenarios::topics::forwarded
    SEPTA_MEMBERS=1000 "${tests[@]}" scenarios::large::idle scenarios::large::the_crash
}
