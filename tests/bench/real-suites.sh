#!/usr/bin/env bash
# Runs the test suites of two real projects with the pytest plugin, and on MySQL 8.0 tuned for tests. It needs root.
#
#   tests/bench/real-suites.sh [--binary FILE] [--servers borealis,mysql] [--rounds 3] [--output tests/bench/real-suites.md]
#
# --binary uses that borealis-node instead of building one. `--output -` prints the report. The script fails if a test fails.
set -euo pipefail
cd "$(dirname "$0")/../.."

binary='' servers=borealis,mysql rounds=3 output=tests/bench/real-suites.md
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "binary servers rounds output" "$@"
need mariadb mariadb-client
need ip iproute2
if [ -n "$binary" ]; then node=$binary; else build; fi
python3 tests/bench/real_suites.py "$node" --servers "$servers" --rounds "$rounds" --machine "$(machine)" >"$work/report"
if [ "$output" = - ]; then cat "$work/report"; else cp "$work/report" "$output"; fi
