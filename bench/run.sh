#!/usr/bin/env bash
# Compares the throughput and latency of Borealis with MySQL 8.0, MariaDB and a three-node Galera cluster on this machine.
# The result is a page and a chart.
#
#   bench/run.sh [--seconds 10] [--threads 8] [--rows 10000] [--warehouses 3] [--rounds 3] [--network loopback|zones]
#                [--subjects single,multi,multi-small,multi-locks,mysql,mariadb,galera,sync]
#                [--tests oltp_point_select,oltp_update_index,oltp_write_only,oltp_read_write,one_client,hot_row,oltp_insert]
#                [--binary FILE] [--output bench/results.md]
#
# Subjects: single and multi are the two modes of Borealis, multi-locks adds borealis_row_locks = CLUSTER, and sync is Galera
# with wsrep_sync_wait = 1. single-tls and multi-tls use TLS between the nodes, and single-archive and multi-archive have a
# backtrackWindow; bench/options.sh measures such small differences more precisely. multi-2 to multi-16 have that many
# writers instead of three, and need at least as many --threads. multi-small has three storage nodes, as Galera has three copies.
#
# Tests: the oltp_ tests are sysbench's, and choose every row equally often with a suffix, as in oltp_write_only:uniform.
# one_client is oltp_update_index with one thread. In hot_row, 32 clients increment one row. tpcc is go-tpc's TPC-C without
# think time, and needs Go.
#
# --network zones puts the servers into three network namespaces with a delay between them (bench/zones.sh). It needs root, and
# applies to single, multi, multi-locks, galera and sync. --binary uses that borealis-node instead of building one.
#
# Only one subject runs at a time. Each round starts every subject again, and every second round reverses their order, so that
# a slow period of the machine affects all subjects alike. A sysbench test counts only if Borealis has read no block in it.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ " $* " = *" --network zones "* && -z ${BENCH_ISOLATED:-} ]]; then
  # Downloads and builds must happen before the network is isolated.
  BENCH_ISOLATED=prepare bench/run.sh "$@"
  BENCH_ISOLATED=run exec unshare --net --mount bench/run.sh "$@"
fi

seconds=10 threads=8 rows=10000 warehouses=3 rounds=3 network=loopback binary='' output=bench/results.md
subjects=single,multi,multi-small,multi-locks,mysql,mariadb,galera,sync
tests=oltp_point_select,oltp_update_index,oltp_write_only,oltp_read_write,one_client,hot_row,oltp_insert
# shellcheck source=bench/lib.sh
. bench/lib.sh
# shellcheck source=bench/zones.sh
. bench/zones.sh
options "seconds threads rows warehouses rounds network subjects tests binary output" "$@"
need sysbench sysbench
need mariadb mariadb-client
samples=$work/samples.jsonl
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/bench
settings=(--seconds "$seconds" --threads "$threads" --rows "$rows" --warehouses "$warehouses")

joined() {
  local IFS=,
  echo "$*"
}

# measure SUBJECT ARGUMENT...: runs the tests against `writers`, and counts the CPU time of `processes`.
measure() {
  PATH=$tools:$PATH MYSQL_PWD=$password python3 bench/throughput measure "${settings[@]}" --tests "$tests" --round "$round" \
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

# zoned SUBJECT MODE ARGUMENT...
zoned() {
  borealis_in_zones "${@:2}"
  processes=("${pids[@]}")
  measure "$1" --storage-http "$(joined "${storage_http[@]}")"
  stop_servers
  rm -r "$work/zones"
}

# peer SUBJECT PORT...: measures the servers of `pids`, and stops them.
peer() {
  local port
  user=root password='' writers=() processes=("${pids[@]}")
  for port in "${@:2}"; do writers+=("$(host_of "$port"):${port#*:}"); done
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
if [ "${BENCH_ISOLATED:-}" != run ]; then
  if [[ -z $binary && ,$subjects =~ ,(single|multi) ]]; then build; fi
  if [[ ,$tests, = *,tpcc,* && ! -x $tools/go-tpc ]]; then
    need go golang
    GOBIN=$tools GOFLAGS=-modcacherw go install github.com/pingcap/go-tpc/cmd/go-tpc@v1.0.7
  fi
fi
if [ "${BENCH_ISOLATED:-}" = prepare ]; then exit; fi
if [ "$network" = zones ]; then
  trap 'finish; zones_down' EXIT
  zones_up
  round_trip=$(zone_round_trip 0)
fi

for round in $(seq "$rounds"); do
  order=${subjects//,/$'\n'}
  ((round % 2)) || order=$(tac <<<"$order")
  for subject in $order; do
    mode=${subject%%-*}-master
    case $network:$subject in
      loopback:single | loopback:multi) playground "$mode" "$mode" ;;
      loopback:multi-[2-9] | loopback:multi-1[0-6]) instances=${subject#*-} playground "$mode-${subject#*-}" "$mode" ;;
      loopback:multi-small) nodes=3 playground "$mode-small" "$mode" ;;
      loopback:multi-locks) playground "$mode-locks" "$mode" parameters 'borealis_row_locks: CLUSTER' ;;
      loopback:single-tls | loopback:multi-tls) playground "$mode-tls" "$mode" spec 'tls: {betweenNodes: Required}' ;;
      loopback:single-archive | loopback:multi-archive) playground "$mode-archive" "$mode" spec 'backtrackWindow: 1h' ;;
      loopback:mariadb | loopback:mysql) standalone "$subject" ;;
      zones:single | zones:multi) zoned "$mode" "$mode" ;;
      zones:multi-locks) zoned "$mode-locks" "$mode" --parameter borealis_row_locks=CLUSTER ;;
      loopback:galera | zones:galera) galera galera 0 ;;
      loopback:sync | zones:sync) galera galera-sync 1 ;;
      *)
        echo "subject $subject is not available with --network $network; see --help" >&2
        exit 2
        ;;
    esac
    # A cluster keeps running when one link fails, so the result would be wrong without any error.
    if [ "$network" = zones ]; then for link in 0 1 2; do zone_round_trip $link >/dev/null; done; fi
  done
done

python3 bench/throughput report "${settings[@]}" --samples "$samples" --machine "$(machine)" \
  ${round_trip:+--round-trip "$round_trip"} --output "$output"
cat "$output"
