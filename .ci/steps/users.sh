# shellcheck shell=bash
# The group `users`: the crates as their users get them, with other features and other versions of their dependencies.

# What the README tells people to run. The step `demo` refuses a README that says something else.
readonly README_DEMO='cargo run -p septa --example reconnect'

# Only for this repository.
readonly UNPUBLISHED=(septa-benches septa-contract septa-race-scenarios septa-tests bitswap chat counter glueberry ipns manual tunnel zoo)

demo() {
    as_in_readme "$README_DEMO"
    cargo run --locked -- demo
}

# The gate lints the tests of its quick packages with fewer features. Alone, this is also the fastest way to all lints.
clippy() {
    lint --workspace --all-targets
}

each_feature() {
    .ci/features --full
    # Tests and features can hide a warning, or an import that only they need.
    lint -p septa-core
    lint -p septa-driver --features cluster
    # The examples alone, as people build them, with no feature that only another package asks for.
    local name
    for name in $(printf '%s\n' "${EXAMPLES[@]}" | cut -d ' ' -f 1 | sort -u); do
        cargo check --locked -p "$name" --examples
    done
    cargo check --locked -p septa --features mio --example mio
}

# With the features of the step `api`, so that they share their dependencies.
docs() {
    RUSTDOCFLAGS='-D warnings' cargo doc --locked --workspace --all-features --no-deps
}

site() {
    .ci/site
}

# Every crate that people depend on or install can be packaged, and the packages build, one from the other.
package() {
    local packages=$CARGO_TARGET_DIR/packages options=() name
    for name in "${UNPUBLISHED[@]}"; do
        options+=(--exclude "$name")
    done
    rm -rf "$packages" "$CARGO_TARGET_DIR/package"
    cargo package --quiet --locked --workspace "${options[@]}" --no-verify --allow-dirty
    unpack "$packages" "$CARGO_TARGET_DIR"/package/*.crate
    cargo check --manifest-path "$packages/Cargo.toml" --workspace
    knows_every_key
}

# Unpacks the packages into a workspace where each stands for the crate of its name, as it would in a registry. With the
# lock file and the profiles of ours, so that what they depend on is compiled already.
unpack() {
    local folder=$1 package name file entry
    mkdir "$folder"
    cp Cargo.lock "$folder"
    {
        printf '[workspace]\nresolver = "3"\nmembers = ["septa-*"]\n\n'
        sed -n '/^\[profile\.dev\]/,$p' Cargo.toml
        printf '\n[patch.crates-io]\n'
    } >"$folder/Cargo.toml"
    for package in "${@:2}"; do
        # With new times, or cargo would take the files for those of an earlier run.
        tar -xzmf "$package" -C "$folder"
        name=$(basename "$package" .crate)
        echo "${name%-*} = { path = \"$name\" }" >>"$folder/Cargo.toml"
        for file in README.md LICENSE-MIT LICENSE-APACHE; do
            [[ -s $folder/$name/$file ]] || fail "the package $name has no $file"
        done
        for entry in '^description = ' '^keywords = ' '^license = ' '^\[package.metadata.docs.rs\]'; do
            grep -q "$entry" "$folder/$name/Cargo.toml" || fail "the package $name has no line like $entry"
        done
    done
}

# Peers with RSA, ECDSA and secp256k1 keys can be reached without asking for a feature.
knows_every_key() {
    local dependencies crate
    dependencies=$(cargo tree --locked --package septa --edges normal --prefix none)
    for crate in rsa p256 k256; do
        grep -q "^$crate v" <<<"$dependencies" || fail "septa does not depend on $crate by default"
    done
}

newest() {
    .ci/newest
}
