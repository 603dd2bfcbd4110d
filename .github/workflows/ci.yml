name: CI

on:
  push:
    branches: [main]
  pull_request:
  # These two run the long groups as well.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The script names its groups, so a new one needs no change here.
  groups:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
      - id: list
        env:
          FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
        shell: bash
        run: |
          names='["gate"]'
          if [[ $FULL == true ]]; then
            names=$(.ci/run --list | jq --raw-input --null-input --compact-output '[inputs | split(":")[0]]')
          fi
          echo "names=$names" >>"$GITHUB_OUTPUT"

  group:
    needs: groups
    name: ${{ matrix.group }}
    runs-on: ubuntu-latest
    # Machines with two cores differ by a factor of three.
    timeout-minutes: ${{ matrix.group == 'gate' && 90 || 180 }}
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
    steps:
      - uses: actions/checkout@v6
        with:
          # Several steps build earlier commits, or install from this clone.
          fetch-depth: 0
      - if: contains(fromJSON('["gate", "peers", "toolchains"]'), matrix.group)
        uses: actions/setup-go@v6
        with:
          go-version-file: interop/go/go.mod
          cache-dependency-path: interop/go/*.sum
      - if: contains(fromJSON('["gate", "peers", "releases", "toolchains"]'), matrix.group)
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      # For cargo-c, nextest, Kubo, linters and other Rust toolchains.
      - uses: mamba-org/setup-micromamba@v3
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: rustfmt, clippy
      # The gate's budget counts only the units that it compiles, so a cache would hide their growth.
      - if: matrix.group != 'gate'
        uses: Swatinem/rust-cache@v2.9.1
        with:
          key: ${{ matrix.group }}
      # Ubuntu 24.04 forbids the user namespaces in which tests make networks of their own.
      - run: sudo sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run "$GROUP"
        env:
          GROUP: ${{ matrix.group }}

  fuzz:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    # Two hours of fuzzing, and the build.
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
      - uses: dtolnay/rust-toolchain@stable
      # A cache never changes, so each run saves a new one and restores the latest.
      - id: corpus
        uses: actions/cache/restore@v5
        with:
          path: fuzz/kept
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: fuzz-corpus-
      - run: fuzz/run --all 2h
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v5
        with:
          path: fuzz/kept
          key: ${{ steps.corpus.outputs.cache-primary-key }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-findings
          path: fuzz/artifacts

  test:
    name: test on ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    # These tests can need most of an hour of CPU time.
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@v6
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2.9.1
      - run: cargo test --workspace --locked --no-fail-fast
