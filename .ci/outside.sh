# shellcheck shell=bash
# Packages that take the last commit of Septa from a git URL, without our lock file. For .ci/newest and .ci/lowest, which
# share one build folder. Needs lib.sh.

readonly URL=file://$PWD
readonly OUTSIDE=${CARGO_TARGET_DIR:-$PWD/target}/outside
export CARGO_TARGET_DIR=$OUTSIDE/build CARGO_BUILD_BUILD_DIR=$OUTSIDE/build
export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 CARGO_TERM_COLOR=never AWS_LC_SYS_CFLAGS=-O0

# Whatever a manifest says, only the cryptography in which simulations spend their time is optimised.
readonly PROFILE=(
    --config 'profile.dev.package."*".opt-level=0'
    --config 'profile.dev.package.septa-core.opt-level=0'
    --config 'profile.dev.package.curve25519-dalek.opt-level=2'
    --config 'profile.dev.package.sha2.opt-level=2'
    --config 'profile.dev.package.subtle.opt-level=2'
)

# Runs the steps that are named on the command line, or else all of STEPS. A step is a function.
run_steps() {
    local name started
    [[ $# -gt 0 ]] || set -- "${STEPS[@]}"
    for name in "$@"; do
        [[ " ${STEPS[*]} " == *" $name "* ]] || fail "no step is called '$name'; choose from: ${STEPS[*]}"
    done
    command -v jq >/dev/null || install_package jq
    forget_other_commits

    for name in "$@"; do
        started=$SECONDS
        ("step_$name")
        echo "--> $name passed in $((SECONDS - started)) s"
    done
}

# Cargo treats the sources in its home as immutable, and would take the crates of an earlier commit for those of this one.
forget_other_commits() {
    local commit
    commit=$(git rev-parse HEAD)
    [[ ! -e $OUTSIDE/built-$commit ]] || return 0
    rm -rf "$OUTSIDE"/built-* "$CARGO_TARGET_DIR"/debug/build/{septa,futures-timer}*
    mkdir -p "$OUTSIDE"
    touch "$OUTSIDE/built-$commit"
}

# block PAGE LANGUAGE NUMBER
#
# Prints a block of code from a page, with our URL. The blocks of each language count from 1.
block() {
    local code
    code=$(awk -v language="$2" -v wanted="$3" '/^```/ { shown = $0 ~ language && ++seen == wanted; next } shown' "$1")
    [[ -n $code ]] || fail "$1 has no block $3 of $2"
    echo "${code//\"URL\"/\"$URL\"}"
}

# Creates an empty package in FOLDER, which the functions below then work on.
new_package() {
    FOLDER=$OUTSIDE/$1
    rm -rf "$FOLDER"
    mkdir -p "$FOLDER"/{src,tests}
    touch "$FOLDER/src/lib.rs"
    # Its folder is below ours, so it must be a workspace of its own.
    printf '[workspace]\n\n[package]\nname = "%s"\nedition = "2024"\n\n' "$1" >"$FOLDER/Cargo.toml"
}

# new_workspace NAME CRATE...
#
# Creates a workspace in FOLDER with copies of some of our crates, because cargo runs no tests of a dependency. They take
# all crates of Septa from the git URL.
new_workspace() {
    local members rust crate
    FOLDER=$OUTSIDE/$1
    shift
    rm -rf "$FOLDER"
    git clone --quiet "$URL" "$FOLDER"
    rm "$FOLDER/Cargo.lock"

    members=$(printf '"%s", ' "$@")
    # With a later Rust than we declare, users get the crates that need it.
    rust=$(rustc --version | sed -E 's/^rustc ([0-9]+\.[0-9]+).*/\1/')
    {
        printf '[workspace]\nresolver = "3"\nmembers = [%s]\n\n' "$members"
        git show HEAD:Cargo.toml | awk '/^\[/ { shown = /^\[workspace\./ } shown' |
            sed -E "s|path = \"[^\"]*\"|git = \"$URL\"|; s|^rust-version = .*|rust-version = \"$rust\"|"
    } >"$FOLDER/Cargo.toml"
    for crate in "$@"; do
        sed -i -E "/^septa/s|path = \"\.\.[^\"]*\"|git = \"$URL\"|" "$FOLDER/$crate/Cargo.toml"
    done
}

in_folder() {
    (cd "$FOLDER" && cargo "${PROFILE[@]}" "$@")
}

# Runs the README's lines of `cargo add`.
add_as_in_readme() {
    local words
    while read -r -a words; do
        words=("${words[@]/#URL/$URL}")
        in_folder "${words[@]:1}" --quiet
    done < <(grep '^cargo add ' README.md)
}

# Runs a command, which must pass at least one test. Its output is added to the file tests.log in FOLDER.
passes_tests() {
    "$@" | tee "$FOLDER/last.log"
    cat "$FOLDER/last.log" >>"$FOLDER/tests.log"
    grep -qE '^test result: ok\. [1-9]' "$FOLDER/last.log" || fail "no test has run in: $*"
}

# Prints the version of a crate in FOLDER.
version_of() {
    in_folder pkgid "$1" | sed 's/.*@//'
}
