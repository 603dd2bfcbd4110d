# shellcheck shell=bash
# The group `simulations`: many seeds of each scenario, and the long forms of the property tests.

# Seeds of each scenario in the step `simulate`. With 20 or more, a run also fails if an expected situation never occurred.
# That can happen by chance with fresh seeds, so there are fewer of them.
readonly FRESH_SEEDS=5 KNOWN_SEEDS=20
# Hosts of the scenario `idle-peers` in `simulate`, as in sim/tests/it/golden.rs: all ten thousand, so often, take minutes.
readonly IDLE_PEERS=2000

# The long forms of the sweeps that the step `all-tests` runs with few seeds or members.
sweeps() {
    local tests=(workspace_tests --test it --test zoo --)
    SEPTA_SWARM=full "${tests[@]}" suite:: ledger:: lines:: campaign::one_thread the_bug_is_found
    SEPTA_SWARM=full workspace_tests --lib suite::delivery::tests::one_channel_fills
    SEPTA_SWARM=full workspace_tests --test ageing --test crowd
    SEPTA_MEMBERS=100 "${tests[@]}" scenarios::large::a_rolling_update

    local -x PROPTEST_RNG_SEED
    PROPTEST_RNG_SEED=$(seed_of_commit)
    echo "property tests with PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
    workspace_tests --lib
}

# The search of calls on files, on planted mistakes and on Septa's own stores.
stores() {
    workspace_tests --lib -- --ignored storage_search::
    workspace_tests --test stores -- --ignored --test-threads 1
}

# The tools that people use beside the simulator. Only the small programs are instrumented, so nothing is built again.
debugging() {
    local work=$CARGO_TARGET_DIR/debugging library options
    command -v gdb >/dev/null || install_package gdb
    workspace_tests --lib -- --ignored gdb_stops

    rm -rf "$work"
    mkdir "$work"
    workspace_tests --no-run --message-format json >"$work/build.json"
    library=$(grep -o '[^"]*/libsepta-[0-9a-f]*\.rlib' "$work/build.json" | tail -n 1)
    mapfile -t options < <(dependency_options "$work/build.json")
    local compile=(rustc --test --edition 2024 "${options[@]}" --extern "septa=$library" .ci/instrumented.rs)

    "${compile[@]}" -C instrument-coverage -o "$work/covered"
    LLVM_PROFILE_FILE=$work/%m.profraw "$work/covered" simulated
    # The run and its replay have each counted the loop's 777,001 rounds, or its 777,002 tests, in a word of eight bytes.
    od -A n -v -t u8 "$work"/*.profraw | grep -w '155400[24]' >/dev/null || fail 'simulated code counts as never run'

    RUSTC_BOOTSTRAP=1 "${compile[@]}" -Z sanitizer=thread -C unsafe-allow-abi-mismatch=sanitizer -o "$work/sanitized"
    # std is not instrumented, so there would be false reports.
    TSAN_OPTIONS=report_bugs=0 "$work/sanitized" plain
}

# What the simulator finds must not depend on the build, the process or the threads: the committed hashes come out in a
# release build too, each from a process of its own; every fault of every scenario changes something in some seed; and
# seeds that nobody has tried, others for each commit, come out the same twice and pass.
simulate() {
    local septa=$CARGO_TARGET_DIR/release/septa name seed hash threads=1 first
    cargo build --locked --release -p septa-cli
    while read -r name seed hash; do
        threads=$((3 - threads))
        # shellcheck disable=SC2046
        "$septa" sim --scenario "$name" $(nodes_of "$name") --seeds "$seed..$((seed + 1))" --threads "$threads" --json |
            grep -F "\"hash\":\"$hash\"" >/dev/null || fail "$name with seed $seed does not give the hash in sim/golden.txt"
    done <sim/golden.txt
    echo 'the committed hashes came out again'
    play_each "$septa" --seeds "0..$KNOWN_SEEDS"

    first=$(seed_of_commit)
    echo "fresh seeds from $first on"
    for threads in 1 2; do
        fresh_seeds "$septa" "$first" "$threads" >"$CARGO_TARGET_DIR/sim-$threads.txt" || {
            # Whoever reads the log has nothing else to find the seed and its smallest plan with.
            grep -v '"ok":true' "$CARGO_TARGET_DIR/sim-$threads.txt" >&2
            fail 'a fresh seed has failed'
        }
    done
    cmp "$CARGO_TARGET_DIR/sim-1.txt" "$CARGO_TARGET_DIR/sim-2.txt" || fail 'two runs of the same seeds differ'
    echo "$(wc -l <"$CARGO_TARGET_DIR/sim-1.txt") fresh seeds passed, and came out the same twice"

    # The standard faults raise no false alarm in the fixed applications of the zoo.
    cargo test --locked --release -p zoo -- --ignored
}

# Everything but the time that it took, in the order of the seeds.
fresh_seeds() {
    play_each "$1" --seeds "$2..$(($2 + FRESH_SEEDS))" --threads "$3" --json | sed 's/,"timing":{[^}]*}//' | sort
}

# Plays the scenarios one by one. False if one of them fails.
play_each() {
    local septa=$1 name status=0
    shift
    while read -r name; do
        # shellcheck disable=SC2046
        "$septa" sim --scenario "$name" $(nodes_of "$name") "$@" || status=1
    done < <(cut -d ' ' -f 1 sim/golden.txt | sort -u)
    return "$status"
}

nodes_of() {
    [[ $1 != idle-peers ]] || echo "--nodes $IDLE_PEERS"
}

# A mutant that does not compile any more catches nothing. What they catch takes half an hour.
mutants() {
    sim/mutants --check
}
