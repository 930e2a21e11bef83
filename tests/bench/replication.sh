#!/usr/bin/env bash
# Measures how fast a playground and a MySQL replica apply the same backlog of a MySQL 8.0 source, one after the other.
#
#   tests/bench/replication.sh [--transactions 20000] [--rounds 3] [--binary FILE] [--output tests/bench/replication.md]
#
# --binary uses that borealis-node instead of building one.
set -euo pipefail
cd "$(dirname "$0")/../.."

transactions=20000 rounds=3 binary='' output=tests/bench/replication.md
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "transactions rounds binary output" "$@"
need mariadb mariadb-client
need sysbench sysbench
if [ -n "$binary" ]; then node=$binary; else build; fi

source=$(free_port) replica=$(free_port) rows=10000
mysql_server source "$source" --server-id=101 --default-authentication-plugin=mysql_native_password \
  --innodb-flush-log-at-trx-commit=0 --sync-binlog=0
# Like the playground, the replica commits durably and writes no binary log. It has MySQL's four appliers.
mysql_server replica "$replica" --server-id=102 --skip-log-bin --innodb-buffer-pool-size=512M
"$node" playground up -f "$(example single-master)" --data-dir "$work/playground" --port 0 --detach >/dev/null
cluster_of "$work/playground"
sql "$replica" "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = $source, SOURCE_USER = 'root'"
volume "CALL mysql.rds_set_external_source('127.0.0.1', $source, 'root', '', 'binlog.000001', 4, 0)"

on_replica() { sql "$replica" "$1"; }

# catch_up CLIENT: prints the seconds that a stopped replica needs to apply the source's log.
catch_up() {
  local end start=$EPOCHREALTIME position running
  end=$(sql "$source" "SHOW MASTER STATUS" | cut -f2)
  "$1" "START REPLICA"
  until IFS=, read -r running position < <("$1" "SHOW REPLICA STATUS" | cut -f12,22 --output-delimiter=,) && [ "$position" = "$end" ]; do
    [ "$running" = Yes ] || {
      "$1" "SHOW REPLICA STATUS" >&2
      return 1
    }
    sleep 0.1
  done
  awk "BEGIN { print $EPOCHREALTIME - $start }"
  "$1" "STOP REPLICA"
}

login=(--mysql-port="$source" --mysql-user=root --mysql-db=sbtest)
# The threads of sysbench race to load the client's plugin for caching_sha2_password.
sql "$source" "SET sql_log_bin = 0; ALTER USER CURRENT_USER IDENTIFIED WITH mysql_native_password BY ''"
sql "$source" "CREATE DATABASE sbtest"
oltp oltp_insert $rows "${login[@]}" prepare
for client in on_replica volume; do catch_up $client >/dev/null; done
{
  printf '# Inbound replication\n\n%s\n\n' "$(machine)"
  echo "Eight sysbench clients commit $transactions transactions on a MySQL 8.0 source while both replicas are stopped. Each"
  echo "replica then catches up alone. The table shows the round with the median ratio, of $rounds."
  printf '\n| Transactions | Borealis, per second | MySQL replica, per second | Ratio | Range of the ratio |\n|---|---:|---:|---:|---:|\n'
  for test in oltp_insert oltp_update_index oltp_write_only; do
    for round in $(seq "$rounds"); do
      say "$test, round $round"
      oltp "$test" $rows "${login[@]}" --threads=8 --events="$transactions" --time=0 run
      theirs=$(catch_up on_replica) && ours=$(catch_up volume)
      awk "BEGIN { printf \"%.2f %.0f %.0f\n\", $theirs / $ours, $transactions / $ours, $transactions / $theirs }"
    done | sort -n | awk -v test="$test" '{ ratio[NR] = $1; rates[NR] = $2 " | " $3 }
      END { middle = int((NR + 1) / 2); print "| " test " | " rates[middle] " | " ratio[middle] " | " ratio[1] " to " ratio[NR] " |" }'
  done
} >"$work/report"
sums="SELECT COUNT(*), SUM(CRC32(CONCAT(id, k, c))) FROM sbtest.sbtest1"
[ "$(volume "$sums")" = "$(sql "$source" "$sums")" ] || {
  echo "the playground's rows differ from the source's" >&2
  exit 1
}
tee "$output" <"$work/report"
