# shellcheck shell=bash
# Other releases of Rust, for .ci/msrv, .ci/platforms and web/build. Needs lib.sh.

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}
readonly TOOLS=$CARGO_TARGET_DIR/tools

# Installs a release of Rust and puts it first in PATH. Further arguments are components, such as `rust-src` and
# `rust-std-TARGET`, which rustup and conda-forge both know by these names.
use_rust() {
    local version=$1 root=$TOOLS/rust-$1 name components=(--component clippy)
    shift
    for name in "$@"; do
        components+=(--component "$name")
    done
    if [[ -f $root/installed && $(<"$root/installed") == *"$*"* ]]; then
        :
    elif rustup toolchain install "$version" --no-self-update --profile minimal "${components[@]}" &>/dev/null; then
        root=$(rustup run "$version" rustc --print sysroot)
    else
        command -v micromamba >/dev/null || fail "rustup cannot install Rust $version, and micromamba is not found"
        set -- rust "rust-std-$(rustc --print host-tuple)" "$@"
        rm -rf "$root"
        # The dependencies would be a C compiler and its libraries, which this machine has.
        micromamba create --quiet --yes --no-deps --prefix "$root" --override-channels --channel conda-forge \
            "${@/%/==$version}" >/dev/null || fail "neither rustup nor micromamba can install Rust $version"
        echo "${*:3}" >"$root/installed"
    fi
    PATH=$root/bin:$PATH
    [[ $(rustc --version) == "rustc $version "* ]] || fail "$(rustc --version) was installed instead of $version"
}

# `cargo check` links nothing, but build scripts still compile their C: a minute for AWS-LC, and for another system they
# need its SDK. This gives them a compiler and an archiver that only create their output files, empty.
skip_c() {
    export CC=$TOOLS/no-c AR=$TOOLS/no-c CC_MASM_ASM=$TOOLS/no-c
    mkdir -p "$TOOLS"
    cat >"$CC" <<'END'
#!/bin/sh
for word; do
    case $word in
        -Fo*) : >"${word#-Fo}" ;;
        -out:*) : >"${word#-out:}" ;;
        /*.o | /*.a) [ -e "$word" ] || : >"$word" ;;
    esac
done
END
    chmod +x "$CC"
}
