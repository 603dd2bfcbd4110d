#!/usr/bin/env bash
# For each line of input, prints the first of two servers that answers a ping. Written for 83cbcfa.
set -euo pipefail

echo ready
while read -r line; do
    if septa ping "$1" --count 1; then
        echo "$line: first"
    elif [[ $? -eq 1 ]] && septa ping "$2" --count 1; then
        echo "$line: second"
    fi
done
