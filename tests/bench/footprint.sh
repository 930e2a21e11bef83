#!/usr/bin/env bash
# Measures the memory and disk space that a playground needs to import a dump in statements of 1 MB.
#
#   tests/bench/footprint.sh [--scale 33] [--binary FILE] [--output tests/bench/footprint.md]
#
# Scale 1 means 100,000 rows, or 30 MB. --binary uses that borealis-node instead of building one.
set -euo pipefail
cd "$(dirname "$0")/../.."

scale=33 binary='' output=tests/bench/footprint.md
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "scale binary output" "$@"
need mariadb mariadb-client
if [ -n "$binary" ]; then node=$binary; else build; fi
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet --disable-pip-version-check 'PyMySQL[rsa]>=1.1,<2'

"$node" playground up -f "$(example single-master)" --data-dir "$work/playground" --port 0 --detach >/dev/null
cluster_of "$work/playground"
mapfile -t processes < <(processes_of "$work/playground")
MYSQL_PWD=$password "$work/python/bin/python" tests/bench/everyday footprint --scale "$scale" --files "$work" --user "$user" \
  --data "$work/playground" --machine "$(machine)" --borealis "$ports" "${processes[@]}" >"$work/report"
"$node" playground down --data-dir "$work/playground" >/dev/null
tee "$output" <"$work/report"
