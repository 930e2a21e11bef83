#!/usr/bin/env bash
# Compares the CPU time of what developers and test suites wait for with MySQL 8.0: schemas, migrations, imports and queries.
#
#   bench/everyday.sh [--scales 1,10] [--groups tables,lookups,clients,rows,load] [--binary FILE] [--output bench/everyday.md]
#
# Scale 1 means 100 tables or 100,000 rows. Each scale gets new servers. --binary uses that borealis-node instead of building one.
set -euo pipefail
cd "$(dirname "$0")/.."

scales=1,10 groups=tables,lookups,clients,rows,load binary='' output=bench/everyday.md
# shellcheck source=bench/lib.sh
. bench/lib.sh
options "scales groups binary output" "$@"
need mariadb mariadb-client
if [ -n "$binary" ]; then node=$binary; else build; fi
IFS=, read -ra selected <<<"$groups"
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet --disable-pip-version-check 'PyMySQL[rsa]>=1.1,<2'
ulimit -n 8192

for scale in ${scales//,/ }; do
  port=$(free_port)
  mysql_server mysql "$port"
  "$node" playground up --data-dir "$work/playground" --port 0 --detach >/dev/null
  cluster_of "$work/playground"
  mapfile -t processes < <(processes_of "$work/playground")
  PATH=$(mysql_home)/bin:$PATH MYSQL_PWD=$password "$work/python/bin/python" bench/everyday measure --scale "$scale" \
    --groups "${selected[@]}" --files "$work" --user "$user" --mysql "$port" "${pids[@]}" \
    --borealis "$ports" "${processes[@]}" >>"$work/samples"
  "$node" playground down --data-dir "$work/playground" >/dev/null
  stop_servers
  rm -rf "$work/playground" "$work/mysql"
done
"$work/python/bin/python" bench/everyday report --machine "$(machine)" <"$work/samples" >"$output"
