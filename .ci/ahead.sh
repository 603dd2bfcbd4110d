# shellcheck shell=bash
# Runs work of later steps of .ci/run in the background, at the lowest priority.

# The process of each command that `start_ahead` has started.
declare -A ahead=()

# start_ahead NAME COMMAND...
start_ahead() {
    # Job control gives it a process group, which `stop_ahead` can end.
    set -m
    {
        renice -n 19 -p "$BASHPID" >/dev/null || true
        "${@:2}"
    } >"$CARGO_TARGET_DIR/ahead-$1.log" 2>&1 &
    set +m
    ahead[$1]=$!
}

# Waits for a build, so that no step writes to the same folders at once. A failure is ignored, because the step repeats the
# build and reports it.
finish_ahead() {
    [[ -z ${ahead[$1]:-} ]] || wait "${ahead[$1]}" || true
}

# check_unless_ahead NAME COMMAND...
#
# Prints the output of a check that has passed in the background. Otherwise it runs the check, which then reports the failure.
check_unless_ahead() {
    local job=${ahead[$1]:-}
    unset "ahead[$1]"
    if [[ -n $job ]] && wait "$job"; then
        cat "$CARGO_TARGET_DIR/ahead-$1.log"
    else
        "${@:2}"
    fi
}

stop_ahead() {
    local job
    for job in $(jobs -pr); do
        kill -- "-$job" 2>/dev/null || true
    done
}
