#!/usr/bin/env bash
# Compares the throughput and latency of Borealis with MySQL 8.0, MariaDB and a three-node Galera cluster on this machine.
# The result is a page and a chart.
#
#   tests/bench/run.sh [--seconds 10] [--threads 8] [--rows 10000] [--rounds 3]
#                [--subjects single,multi,multi-small,multi-locks,mysql,mariadb,galera,sync]
#                [--tests oltp_point_select,oltp_update_index,oltp_write_only,oltp_read_write,one_client,hot_row,oltp_insert]
#                [--binary FILE] [--output tests/bench/results.md]
#
# Subjects: single and multi are the two modes of Borealis, multi-locks adds borealis_row_locks = CLUSTER, and sync is Galera
# with wsrep_sync_wait = 1. single-tls and multi-tls use TLS between the nodes, and single-archive and multi-archive have a
# backtrackWindow; tests/bench/options.sh measures such small differences more precisely. multi-2 to multi-16 have that many
# writers instead of three, and need at least as many --threads. multi-small has three storage nodes, as Galera has three copies.
#
# Tests: the oltp_ tests are sysbench's, and choose every row equally often with a suffix, as in oltp_write_only:uniform.
# one_client is oltp_update_index with one thread. In hot_row, 32 clients increment one row.
#
# --binary uses that borealis-node instead of building one.
#
# Only one subject runs at a time. Each round starts every subject again, and every second round reverses their order, so that
# a slow period of the machine affects all subjects alike. A sysbench test counts only if Borealis has read no block in it.
set -euo pipefail
cd "$(dirname "$0")/../.."

seconds=10 threads=8 rows=10000 rounds=3 binary='' output=tests/bench/results.md
subjects=single,multi,multi-small,multi-locks,mysql,mariadb,galera,sync
tests=oltp_point_select,oltp_update_index,oltp_write_only,oltp_read_write,one_client,hot_row,oltp_insert
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "seconds threads rows rounds subjects tests binary output" "$@"
need sysbench sysbench
need mariadb mariadb-client
samples=$work/samples.jsonl
settings=(--seconds "$seconds" --threads "$threads" --rows "$rows")

joined() {
  local IFS=,
  echo "$*"
}

# measure SUBJECT ARGUMENT...: runs the tests against `writers`, and counts the CPU time of `processes`.
measure() {
  MYSQL_PWD=$password python3 tests/bench/throughput measure "${settings[@]}" --tests "$tests" --round "$round" \
    --user "$user" --writers "$(joined "${writers[@]}")" --pids "$(joined "${processes[@]}")" --subject "$@" >>"$samples"
}

# playground SUBJECT MODE [SECTION LINE]: measures the example cluster of MODE, with LINE added to a section of its manifest.
# The variables `instances` and `nodes` override the numbers of instances and storage nodes.
playground() {
  local data=$work/playground ready status
  sed -e "${3:+s/^\\( *\\)$3:\$/&\\n\\1  $4/}" -e "${instances:+s/^  instances: .*/  instances: $instances/}" \
    -e "${nodes:+s/^    nodes: .*/    nodes: $nodes/}" "$(example "$2")" >"$work/manifest.yaml"
  ready=$("$node" playground up -f "$work/manifest.yaml" --data-dir "$data" --port 0 --detach \
    | sed -n 's/^Ready after \([0-9.]*\) s.*/\1/p')
  cluster_of "$data"
  IFS=, read -ra writers <<<"127.0.0.1:${ports//,/,127.0.0.1:}"
  mapfile -t processes < <(processes_of "$data")
  status=$("$node" playground status --data-dir "$data" -o json | python3 -c '
import json, sys
print(",".join("127.0.0.1:%d" % node["http"] for node in json.load(sys.stdin)["storage"]))')
  measure "$1" --storage-http "$status" --startup-seconds "$ready"
  "$node" playground down --data-dir "$data" >/dev/null
  rm -rf "$data"
}

# peer SUBJECT PORT...: measures the servers of `pids`, and stops them.
peer() {
  local port
  user=root password='' writers=() processes=("${pids[@]}")
  for port in "${@:2}"; do writers+=("127.0.0.1:$port"); done
  measure "$1"
  stop_servers
}

# standalone mariadb|mysql: one server that flushes its log at each commit, without a binary log.
standalone() {
  local port dir=$work/standalone
  port=$(free_port)
  if [ "$1" = mariadb ]; then
    mariadb_server standalone "$port"
  else
    mysql_server standalone "$port" --skip-log-bin --innodb-flush-log-at-trx-commit=1 --innodb-buffer-pool-size=512M \
      --max-connections=400
  fi
  sql "$port" 'create database app'
  peer "$1" "$port"
  rm -r "$dir"
}

# galera SUBJECT WSREP_SYNC_WAIT
galera() {
  galera_up
  local port
  for port in "${galera_ports[@]}"; do sql "$port" "set global wsrep_sync_wait = $2"; done
  peer "$1" "${galera_ports[@]}"
  rm -r "$work"/galera*
}

if [ -n "$binary" ]; then node=$binary; fi
if [[ -z $binary && ,$subjects =~ ,(single|multi) ]]; then build; fi

for round in $(seq "$rounds"); do
  order=${subjects//,/$'\n'}
  ((round % 2)) || order=$(tac <<<"$order")
  for subject in $order; do
    mode=${subject%%-*}-master
    case $subject in
      single | multi) playground "$mode" "$mode" ;;
      multi-[2-9] | multi-1[0-6]) instances=${subject#*-} playground "$mode-${subject#*-}" "$mode" ;;
      multi-small) nodes=3 playground "$mode-small" "$mode" ;;
      multi-locks) playground "$mode-locks" "$mode" parameters 'borealis_row_locks: CLUSTER' ;;
      single-tls | multi-tls) playground "$mode-tls" "$mode" spec 'tls: {betweenNodes: Required}' ;;
      single-archive | multi-archive) playground "$mode-archive" "$mode" spec 'backtrackWindow: 1h' ;;
      mariadb | mysql) standalone "$subject" ;;
      galera) galera galera 0 ;;
      sync) galera galera-sync 1 ;;
      *)
        echo "there is no subject $subject; see --help" >&2
        exit 2
        ;;
    esac
  done
done

python3 tests/bench/throughput report "${settings[@]}" --samples "$samples" --machine "$(machine)" --output "$output"
cat "$output"
