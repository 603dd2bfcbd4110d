# shellcheck shell=bash
# Builds and tools that the steps of several groups need.

# "package example", each with its arguments if it takes any. A run must end by itself, with code 0.
# shellcheck disable=SC2034
readonly EXAMPLES=(
    "septa cluster"
    "septa files"
    "septa mio"
    "septa own_loop"
    "septa requests"
    "septa reconnect"
    "septa-core blocking"
    "septa-core read_capture"
    "septa-tests job_server"
    "septa-sim speed pair 256 fast"
)

# Runs `cargo test` on the whole workspace. With fewer packages, cargo would select other features and compile again.
workspace_tests() {
    RUSTC_WRAPPER=$PWD/.ci/unoptimised-tests cargo test --locked --workspace "$@"
}

# Builds every program and example with the features and the profile of `workspace_tests`.
build_programs() {
    cargo build --locked --profile test --workspace --bins --examples
}

build_bindings() {
    install_pkg_config
    unoptimised capi/check --install
    unoptimised python/check --install
}

# The C library and the wheel are release builds. Optimising them takes longer than all their tests.
unoptimised() {
    CARGO_PROFILE_RELEASE_OPT_LEVEL=0 "$@"
}

# Warnings, and items of the standard library that are younger than the declared toolchain.
lint() {
    cargo clippy --locked "$@" -- -D warnings -D clippy::incompatible_msrv
}

# Runs a command of the README with the lock file held. Further arguments go to cargo.
as_in_readme() {
    local words
    grep -qE "^$1( +#|$)" README.md || fail "README.md does not show the command \`$1\`"
    read -r -a words <<<"$1"
    cargo --locked "${@:2}" "${words[@]:1}"
}

# Prints the path of cargo-nextest, which it installs if necessary.
nextest_program() {
    conda_program cargo-nextest 0.9.132
}

# False if tests cannot have a network of their own. The argument says what is then left out. With CI=true, it fails instead.
has_namespaces() {
    install_ip
    interop/netns true && return
    [[ ${CI:-} != true ]] || fail 'interop/netns cannot create a network'
    echo "SKIPPED: interop/netns cannot create a network, so $1"
    return 1
}

seed_of_commit() {
    echo "$((16#$(git rev-parse HEAD | cut -c 1-7)))"
}

install_ip() {
    [[ $OSTYPE != linux* ]] || PATH=$PATH:/usr/sbin:/sbin command -v ip >/dev/null || install_package iproute2
}

install_ssh() {
    command -v ssh >/dev/null || install_package openssh-client
}

install_pkg_config() {
    command -v pkg-config >/dev/null || install_package pkg-config
}

install_libuv() {
    install_pkg_config
    pkg-config --exists libuv || install_package libuv1-dev
}

# Builds with other features or profiles would each compile AWS-LC's C for a minute. Debian's ccache does it once.
cache_c() {
    command -v apt-get >/dev/null || return 0
    [[ -d /usr/lib/ccache ]] || install_package ccache
    export PATH=/usr/lib/ccache:$PATH CCACHE_DIR=$CARGO_TARGET_DIR/ccache
}
