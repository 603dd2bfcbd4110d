#!/usr/bin/env bash
# Gives a server 2 s to describe itself. Written for 83cbcfa.
set -euo pipefail

echo ready
septa identify "$1" --timeout 2 || echo "gave up with code $?"
