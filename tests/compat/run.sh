#!/usr/bin/env bash
# Runs the comparisons with MySQL. `--help` lists the options.
set -euo pipefail
tests=$(cd "$(dirname "$0")/.." && pwd)
PYTHONPATH=$tests exec python3 "$tests/compat" "$@"
