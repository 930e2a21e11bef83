#!/usr/bin/env bash
# Compares the CPU time of what developers and test suites wait for with MySQL 8.0: schemas, migrations, imports and queries.
#
#   tests/bench/everyday.sh [--scales 1,10] [--groups tables,lookups,clients,rows,load] [--binary FILE] [--output tests/bench/everyday.md]
#
# Scale 1 means 100 tables or 100,000 rows. --binary uses that borealis-node instead of building one.
set -euo pipefail
cd "$(dirname "$0")/../.."

scales=1,10 groups=tables,lookups,clients,rows,load binary='' output=tests/bench/everyday.md
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "scales groups binary output" "$@"
need mariadb mariadb-client
if [ -n "$binary" ]; then node=$binary; else build; fi
IFS=, read -ra selected <<<"$groups"
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet --disable-pip-version-check 'PyMySQL[rsa]>=1.1,<2'
ulimit -n 8192

# measure SCALE GROUP...: runs in a subshell, with its own servers.
measure() {
  local python=$work/python/bin/python
  work=$(mktemp -d "$work/servers.XXXXXX")
  trap finish EXIT
  port=$(free_port)
  mysql_server mysql "$port"
  "$node" playground up --data-dir "$work/playground" --port 0 --detach >/dev/null
  cluster_of "$work/playground"
  mapfile -t processes < <(processes_of "$work/playground")
  PATH=$(mysql_home)/bin:$PATH MYSQL_PWD=$password "$python" tests/bench/everyday measure --scale "$1" --groups "${@:2}" \
    --files "$work" --user "$user" --mysql "$port" "${pids[@]}" --borealis "$ports" "${processes[@]}"
}

mysql_home >/dev/null
samples=() jobs=() light=()
for group in "${selected[@]}"; do [[ $group =~ ^(rows|load)$ ]] || light+=("$group"); done
for scale in ${scales//,/ }; do
  if [ ${#light[@]} -gt 0 ]; then
    samples+=("$work/$scale-light")
    (measure "$scale" "${light[@]}") >"${samples[-1]}"
  fi
done
# These groups mostly wait for compactions, and only CPU time counts, so they run at the same time.
for scale in ${scales//,/ }; do
  for group in "${selected[@]}"; do
    [[ $group =~ ^(rows|load)$ ]] || continue
    samples+=("$work/$scale-$group")
    (measure "$scale" "$group") >"${samples[-1]}" &
    jobs+=($!)
  done
done
for job in "${jobs[@]}"; do wait "$job"; done
cat "${samples[@]}" >"$work/samples"
"$work/python/bin/python" tests/bench/everyday report --machine "$(machine)" <"$work/samples" >"$output"
