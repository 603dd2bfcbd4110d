# shellcheck shell=bash
# Installs Rust for other targets. Needs lib.sh.

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}
readonly TOOLS=$CARGO_TARGET_DIR/tools
# A fixed release keeps the unstable flags, and the sizes of the firmware and the WebAssembly, steady.
readonly RUST=1.100.1

# Installs that release and puts it first in PATH. The arguments are components, such as `rust-src` and
# `rust-std-TARGET`, by their names in conda-forge.
use_rust() {
    local root=$TOOLS/rust-$RUST name components=(--component clippy)
    for name in "$@"; do
        case $name in
            rust-std-*) components+=(--target "${name#rust-std-}") ;;
            *) components+=(--component "$name") ;;
        esac
    done
    if [[ -f $root/installed && $(<"$root/installed") == *"$*"* ]]; then
        :
    elif rustup toolchain install "$RUST" --no-self-update --profile minimal "${components[@]}" &>/dev/null; then
        root=$(rustup run "$RUST" rustc --print sysroot)
    else
        command -v micromamba >/dev/null || fail "rustup cannot install Rust $RUST, and micromamba is not found"
        set -- rust "rust-std-$(rustc --print host-tuple)" "$@"
        rm -rf "$root"
        # The dependencies would be a C compiler and its libraries, which this machine has.
        micromamba create --quiet --yes --no-deps --prefix "$root" --override-channels --channel conda-forge \
            "${@/%/==$RUST}" >/dev/null || fail "neither rustup nor micromamba can install Rust $RUST"
        echo "${*:3}" >"$root/installed"
    fi
    PATH=$root/bin:$PATH
    [[ $(rustc --version) == "rustc $RUST "* ]] || fail "$(rustc --version) was installed instead of $RUST"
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
