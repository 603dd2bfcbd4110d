# shellcheck shell=bash
# For `run` and `check`. SEPTA_PYTHON names a Python that has the package `septa`; without it, the wheel is built.

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
readonly ROOT
# shellcheck source=.ci/lib.sh
source "$ROOT/.ci/lib.sh"
CARGO_TARGET_DIR=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$ROOT/target}")
export CARGO_TARGET_DIR PATH=$PATH:/usr/sbin:/sbin PYTHONDONTWRITEBYTECODE=1

install_wheel() {
    [[ -z ${SEPTA_PYTHON:-} ]] || return 0
    # Optimising it would take minutes.
    CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
        "$ROOT/python/check" --install
    SEPTA_PYTHON=$CARGO_TARGET_DIR/python/venv/bin/python
}

# Runs a program of this folder in a new network namespace, with the firmware's ELF file as its first argument.
enter_lab() {
    local firmware
    command -v qemu-system-arm >/dev/null || install_package qemu-system-arm
    command -v ip >/dev/null || install_package iproute2
    "$ROOT/interop/netns" ip tuntap add board mode tap ||
        fail 'this needs root or user namespaces, and access to /dev/net/tun'

    firmware=$("$ROOT/examples/firmware/build")
    install_wheel
    "$ROOT/interop/netns" "$SEPTA_PYTHON" "$ROOT/examples/firmware/lab/$1" "$firmware" "${@:2}"
}
