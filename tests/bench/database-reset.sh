#!/usr/bin/env bash
# Compares the copy and the reset of a test database with MySQL 8.0 tuned for tests and with PostgreSQL. It needs root.
#
#   tests/bench/database-reset.sh [--binary FILE] [--rounds 5] [--output tests/bench/database-reset.md]
#
# --binary uses that borealis-node instead of building one. `--output -` prints the report.
set -euo pipefail
cd "$(dirname "$0")/../.."

binary='' rounds=5 output=tests/bench/database-reset.md
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "binary rounds output" "$@"
need mariadb mariadb-client
need pg_virtualenv postgresql
if [ -n "$binary" ]; then node=$binary; else build; fi
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet --constraint packages/python/tests/requirements.txt PyMySQL
# Each wrapper starts a temporary server in memory, and passes its address in the environment.
TMPDIR=/dev/shm pg_virtualenv -t -o fsync=off -o synchronous_commit=off -o full_page_writes=off \
  "$node" playground run -- \
  "$work/python/bin/python" tests/bench/database_reset.py "$node" "$work/report" --rounds "$rounds" --machine "$(machine)" >&2
if [ "$output" = - ]; then cat "$work/report"; else cp "$work/report" "$output"; fi
