#!/usr/bin/env bash
# Stops a listener while it echoes a stream that its peer never ends. Written for 83cbcfa.
set -euo pipefail

# The timeout ends the listener if this script is killed.
exec 3< <(exec septa listen --peer "$1" --echo /work/1 --timeout 120)
listener=$!

while read -r line <&3; do
    if [[ $line == 'stream opened'*/work/1 ]]; then
        echo closing
        kill -TERM "$listener"
    fi
done
wait "$listener"
echo closed
