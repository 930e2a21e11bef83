#!/usr/bin/env bash
# Runs the test suites of two real projects with the pytest plugin, and on MySQL 8.0 tuned for tests. It needs root.
#
#   bench/real-suites.sh [--binary FILE] [--servers borealis,mysql] [--rounds 3] [--output bench/real-suites.md]
#
# --binary uses that borealis-node instead of building one. `--output -` prints the report. The script fails if a test fails.
set -euo pipefail
cd "$(dirname "$0")/.."

binary='' servers=borealis,mysql rounds=3 output=bench/real-suites.md
# shellcheck source=bench/lib.sh
. bench/lib.sh
options "binary servers rounds output" "$@"
need mariadb mariadb-client
need ip iproute2
if [ -n "$binary" ]; then node=$binary; else build; fi
python3 bench/real_suites.py "$node" --servers "$servers" --rounds "$rounds" --machine "$(machine)" >"$work/report"
if [ "$output" = - ]; then cat "$work/report"; else cp "$work/report" "$output"; fi
