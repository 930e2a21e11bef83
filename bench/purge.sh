#!/usr/bin/env bash
# Shows that deleted data goes away, on one writer over three storage nodes. One command, one page:
#
#   bench/purge.sh [--rows 10000000] [--megabytes 1000] [--parts queue,drop] [--binary FILE] [--output bench/purge.md]
#
# queue: so many rows pass through a table with a secondary index. Fails if, in the last quarter of the run,
#        ORDER BY id LIMIT 1 takes over twice as long there as on a new table that is asked in turn with it, or if
#        the disks need over a tenth more (and 16 MB, which is one flush) than before.
# drop:  a table of so many megabytes is dropped. Fails if a storage node holds 100 MB or more five minutes later.
#
# With --binary that borealis-node is measured, and nothing is built.
set -euo pipefail
cd "$(dirname "$0")/.."

rows=10000000 megabytes=1000 parts=queue,drop binary='' output=bench/purge.md batch=100 sample=5 queries=500
# shellcheck source=bench/lib.sh
. bench/lib.sh
options "rows megabytes parts binary output" "$@"
subjects=$parts
need sysbench sysbench
need mariadb mariadb-client
if [ -n "$binary" ]; then node=$binary; else build; fi
data=$work/playground

up() {
  cat >"$work/manifest.yaml" <<'Y'
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata: {name: shop}
spec: {instances: 1, storage: {nodes: 3}}
Y
  "$node" playground up -f "$work/manifest.yaml" --data-dir "$data" --port 0 --detach >/dev/null
  cluster_of "$data"
}

down() {
  "$node" playground down --data-dir "$data" >/dev/null </dev/null
  rm -rf "$data"
}

# The megabytes of the fullest storage node. Files disappear while du looks at them.
disk() {
  { du -s --block-size=1000000 "$data"/storage/*/ 2>/dev/null || true; } | sort -n | tail -1 | cut -f1
}

# first_row TABLE: microseconds for one query, as the mean of many on one connection.
first_row() {
  local statements begin
  statements=$(for _ in $(seq $queries); do echo "SELECT * FROM $1 ORDER BY id LIMIT 1;"; done)
  begin=$(date +%s%N)
  volume "$statements" >/dev/null
  echo $((($(date +%s%N) - begin) / queries / 1000))
}

queue() {
  local load begin=$SECONDS
  up
  volume "CREATE TABLE jobs (id BIGINT PRIMARY KEY, state INT, payload VARCHAR(100), KEY (state))"
  volume "CREATE TABLE fresh LIKE jobs; INSERT INTO fresh VALUES (1, 1, 'job 1')"
  sysbench bench/queue.lua --db-driver=mysql --mysql-host=127.0.0.1 --mysql-port="$ports" --mysql-user="$user" \
    --mysql-password="$password" --mysql-db="$database" --threads=2 --batch=$batch --events=$((rows / batch)) --time=0 \
    run >"$work/queue.log" 2>&1 &
  load=$!
  pids+=("$load")
  while kill -0 "$load" 2>/dev/null; do
    echo "$((SECONDS - begin)) $(first_row jobs) $(first_row fresh) $(disk)" >>"$work/queue.tsv"
    say "queue: seconds, µs there, µs on a new table, MB: $(tail -1 "$work/queue.tsv")"
    timeout $sample tail --pid="$load" -f /dev/null || true
  done
  wait "$load" || {
    tail -5 "$work/queue.log" >&2
    return 1
  }
  pids=()
  down
}

drop() {
  local done_megabytes begin
  up
  volume "CREATE TABLE numbers (n INT PRIMARY KEY); INSERT INTO numbers VALUES $(seq -s, 5000 | sed 's/[0-9]\+/(&)/g')"
  volume "CREATE TABLE big (id BIGINT PRIMARY KEY AUTO_INCREMENT, state INT, payload BLOB, KEY (state))"
  for ((done_megabytes = 0; done_megabytes < megabytes; done_megabytes += 5)); do
    volume "INSERT INTO big (state, payload) SELECT n % 4, RANDOM_BYTES(1000) FROM numbers"
  done
  echo "0 $(disk)" >"$work/drop.tsv"
  volume "DROP TABLE big"
  begin=$SECONDS
  while [ $((SECONDS - begin)) -lt 300 ]; do
    sleep 30
    echo "$((SECONDS - begin)) $(disk)" >>"$work/drop.tsv"
    say "drop: seconds, MB: $(tail -1 "$work/drop.tsv")"
  done
  down
}

if chosen queue; then queue; fi
if chosen drop; then drop; fi
failed=0
python3 - "$work" "$rows" "$megabytes" "$(machine)" >"$output" <<'P' || failed=1
import os, statistics, sys
work, rows, megabytes, machine = sys.argv[1:]
def samples(name: str) -> list[list[int]]:
    path = f"{work}/{name}.tsv"
    return [list(map(int, line.split())) for line in open(path)] if os.path.exists(path) else []
missed = []
print(f"# Deleted data goes away\n\nMade by `bench/purge.sh`: one writer over three storage nodes.\n\n{machine}")
if queue := samples("queue"):
    if len(queue) < 4:
        sys.exit("the queue ran too briefly to be judged: give more --rows")
    print(f"\n## A queue\n\n{int(rows):,} rows pass through a table with a secondary index in {queue[-1][0]} s. Times are medians of")
    print("`ORDER BY id LIMIT 1` under that load.\n")
    print("| quarter of the run | µs on the queue | µs on a new table | most MB on a storage node |\n|---|---:|---:|---:|")
    quarters = []
    for number in range(4):
        _, used, fresh, disk = zip(*queue[number * len(queue) // 4:(number + 1) * len(queue) // 4])
        quarters.append((statistics.median(used), statistics.median(fresh), max(disk)))
        print("| {} | {:.0f} | {:.0f} | {} |".format(number + 1, *quarters[-1]))
    used, fresh, disk = quarters[-1]
    if used > 2 * fresh:
        missed.append("the queue's first row takes over twice as long as a new table's")
    if disk > 1.1 * max(quarter[2] for quarter in quarters[:3]) + 16:
        missed.append("disk use still grows in the last quarter")
if drop := samples("drop"):
    print(f"\n## A dropped table\n\n{megabytes} MB are dropped, and the cluster is idle afterwards.\n")
    print("| seconds after DROP | most MB on a storage node |\n|---:|---:|")
    for seconds, disk in drop:
        print(f"| {seconds} | {disk} |")
    if drop[-1][1] >= 100:
        missed.append("a storage node holds 100 MB or more after five minutes")
sys.exit("; ".join(missed) or None)
P
cat "$output"
exit $failed
