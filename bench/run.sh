#!/usr/bin/env bash
# The benchmark: sysbench against Borealis (both modes), MariaDB alone and a three-node Galera, on this machine
# in one run, each subject alone while it is measured. One command, one page (bench/results.md, or --output):
#
#   bench/run.sh [--seconds 10] [--threads 8] [--rows 10000] [--rounds 3] [--subjects single,multi,mariadb,galera,sync]
#                [--tests oltp_point_select,oltp_update_index,oltp_insert,oltp_write_only,oltp_read_write]
#                [--output bench/results.md]
#
# single-tls and multi-tls have TLS between the nodes, single-archive and multi-archive a backtrackWindow. Without mariadb among
# the subjects they are compared with `single` and `multi`; from ten rounds on with a confidence interval, which takes some
# dozen to be narrow. bench/options.sh tells small differences sooner.
# Every round starts each subject anew, every other round in reverse order, so that a disk or a machine that is slow for a while
# is so for all of them.
# Every rate is the median of the rounds, in transactions a second (for point selects and single statements a
# transaction is one statement), with that of the rounds' ratios to MariaDB alone behind it; the CPU time is that of all processes of
# the subject, without sysbench. Also stated: how soon a playground is ready, and what its processes take at rest.
# All processes are local, all load is bounded by --seconds, and everything that is started is stopped by its
# process id.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=10 threads=8 rows=10000 rounds=3 subjects=single,multi,mariadb,galera,sync output=bench/results.md
tests=oltp_point_select,oltp_update_index,oltp_insert,oltp_write_only,oltp_read_write
# shellcheck source=bench/lib.sh
. bench/lib.sh
options "seconds threads rows rounds subjects output tests" "$@"
need sysbench sysbench
need mariadb mariadb-client
results=$work/results.tsv rest=$work/rest.tsv threads_of=$work/threads.tsv
: >"$results"
: >"$rest"
: >"$threads_of"

# thread_ticks PID...: the same by the names of threads, a line each.
thread_ticks() {
  python3 - "$@" <<'P'
import collections, os, sys
ticks = collections.Counter()
for pid in sys.argv[1:]:
    for thread in os.listdir(f"/proc/{pid}/task"):
        try: head, tail = open(f"/proc/{pid}/task/{thread}/stat").read().rsplit(") ", 1)
        except FileNotFoundError: continue  # it has ended
        ticks[head.split("(", 1)[1]] += sum(map(int, tail.split()[11:13]))
for name, count in ticks.items(): print(name, count, sep="\t")
P
}

# load SUBJECT PORTS USER PASSWORD PID...: PORTS are comma separated; sysbench spreads its threads over them.
load() {
  local subject=$1 ports=$2 user=$3 password=$4 first=${2%%,*}
  shift 4
  local server=("$rows" --mysql-user="$user" --mysql-password="$password" --mysql-db=app)
  local hertz test rate before after transactions
  hertz=$(getconf CLK_TCK)
  for test in ${tests//,/ }; do
    oltp "$test" "${server[@]}" --mysql-port="$first" --threads=1 prepare
    thread_ticks "$@" | sed "s/^/$subject\t$test\t-1\t/" >>"$threads_of"
    before=$(cpu_ticks "$@")
    oltp "$test" "${server[@]}" --mysql-port="$ports" --threads="$threads" --time="$seconds" run
    after=$(cpu_ticks "$@")
    thread_ticks "$@" | sed "s/^/$subject\t$test\t1\t/" >>"$threads_of"
    read -r transactions rate < <(transactions)
    printf '%s\t%s\t1\ttransactions\t%s\n' "$subject" "$test" "$transactions" >>"$threads_of"
    printf '%s\t%s\t%s\t%s\n' "$subject" "$test" "$rate" \
      "$(awk -v t=$((after - before)) -v h="$hertz" -v n="$transactions" 'BEGIN { print t / h * 1e6 / n }')" >>"$results"
    say "$subject $test round $round: $rate/s"
    oltp "$test" "${server[@]}" --mysql-port="$first" --threads=1 cleanup
  done
}

borealis() { # borealis SUBJECT MANIFEST
  local data=$work/playground ready status processes
  ready=$("$node" playground up -f "$2" --data-dir "$data" --port 0 --detach | sed -n 's/^Ready after \([0-9.]*\) s.*/\1/p')
  status=$("$node" playground status --data-dir "$data" -o json)
  cluster_of "$data"
  # What every process takes before there is any load.
  python3 - "$status" "$1" "$ready" "$rest" <<'P'
import json, statistics, sys
status, subject, ready, rest = json.loads(sys.argv[1]), *sys.argv[2:]
pids = {kind: [one["pid"] for one in status[kind]] for kind in ("instances", "storage")}
def field(pid, name):
    return next(int(line.split()[1]) for line in open(f"/proc/{pid}/status") if line.startswith(name + ":"))
memory = [statistics.median(field(pid, "VmRSS") for pid in pids[kind]) / 1024 for kind in ("storage", "instances")]
print(subject, ready, *(f"{one:.0f}" for one in memory), sep="\t", file=open(rest, "a"))
P
  mapfile -t processes < <(processes_of "$data")
  load "$1" "$ports" "$user" "$password" "${processes[@]}"
  "$node" playground down --data-dir "$data" >/dev/null
  rm -rf "$data"
}

variant() { # SUBJECT-KIND LINE: the example with one more line in its spec
  sed "\$a\\  $2" "examples/${1%-*}-master.yaml" >"$work/variant.yaml"
  borealis "${1%-*}-master-${1#*-}" "$work/variant.yaml"
}

alone() {
  local port
  port=$(free_port)
  mariadb_server alone "$port"
  sql "$port" 'create database app'
  load mariadb "$port" root "" "${pids[@]}"
  stop_servers
  rm -r "$work/alone"
}

galera() { # SUBJECT STATEMENT: what each server is told first
  galera_up
  local port
  for port in "${galera_ports[@]}"; do sql "$port" "$2"; done
  load "$1" "$(
    IFS=,
    echo "${galera_ports[*]}"
  )" root "" "${pids[@]}"
  stop_servers
  rm -r "$work"/galera*
}

case ,$subjects in *,single* | *,multi*) build ;; esac
for round in $(seq "$rounds"); do
  order=${subjects//,/$'\n'}
  ((round % 2)) || order=$(tac <<<"$order")
  for subject in $order; do
    case $subject in
      single) borealis single-master examples/single-master.yaml ;;
      multi) borealis multi-master examples/multi-master.yaml ;;
      single-tls | multi-tls) variant "$subject" 'tls: {betweenNodes: Required}' ;;
      single-archive | multi-archive) variant "$subject" 'backtrackWindow: 1h' ;;
      mariadb) alone ;;
      galera) galera galera 'select 1' ;;
      sync) galera galera-sync 'set global wsrep_sync_wait = 1' ;;
      *)
        echo "unknown subject $subject" >&2
        exit 2
        ;;
    esac
  done
done

python3 - "$results" "$rest" "$threads_of" "$threads" "$seconds" "$rounds" "$rows" "$(machine)" "$(getconf CLK_TCK)" <<'P' | tee "$work/page"
import collections, math, statistics, sys
path, rest, threads_of, threads, seconds, rounds, rows, machine, hertz = sys.argv[1:]
rates, times = collections.defaultdict(list), collections.defaultdict(list)
subjects, tests = [], []
for line in open(path):
    subject, test, rate, microseconds = line.rstrip("\n").split("\t")
    rates[subject, test].append(float(rate))
    times[subject, test].append(float(microseconds))
    if subject not in subjects: subjects.append(subject)
    if test not in tests: tests.append(test)

def peer(subject):
    """Whom it is compared with: MariaDB alone, or the same cluster without what its name ends with."""
    return "mariadb" if "mariadb" in subjects else subject.partition("-master")[0] + "-master"

def table(values):
    print("| test | " + " | ".join(subjects) + " |")
    print("|---|" + "---:|" * len(subjects))
    for test in tests:
        cells = []
        for subject in subjects:
            got = values.get((subject, test))
            if not got: cells.append("–"); continue
            # Round by round: what the machine does beside changes from one to the next.
            ratios = [one / other for one, other in zip(got, values.get((peer(subject), test), []))]
            cells.append(f"{statistics.median(got):,.0f}" + (f" ({statistics.median(ratios):.2f})" if ratios else ""))
        print(f"| {test} | " + " | ".join(cells) + " |")

print("# Throughput\n")
print(f"Generated by `bench/run.sh` with sysbench: {threads} threads, 4 tables of {rows} rows, {rounds} rounds of {seconds} s each.")
base = "standalone MariaDB" if "mariadb" in subjects else "the same cluster without TLS between its nodes (tls) or a backtrackWindow (archive)"
print(f"Each cell shows the median, followed by the median ratio to {base} in the same round.")
print("The single-master cluster has one writer, two replicas and six storage nodes. The multi-master cluster has three writers")
print("and six storage nodes, and the load is spread over all three writers.")
if "galera" in subjects:
    print("Galera has three servers, which also share the load. By default, Galera can return stale reads. With wsrep_sync_wait = 1")
    print("(galera-sync), its reads are strongly consistent, as in multi-master mode.")
print("The client and the servers share one host.\n")
print(machine + "\n")
print("Transactions per second:\n")
table(rates)
options = [subject for subject in subjects if "-master-" in subject and peer(subject) in subjects]
if options and int(rounds) >= 10:
    print("\nAll tests together: the geometric mean of the ratios, with its 95 % confidence interval over the rounds.\n")
    for subject in options:
        by_test = ([math.log(one / other) for one, other in zip(rates[subject, test], rates[peer(subject), test])] for test in tests)
        by_round = [statistics.mean(logs) for logs in zip(*by_test)]
        mean, error = statistics.mean(by_round), 2 * statistics.stdev(by_round) / math.sqrt(len(by_round))
        print(f"- {subject}: {math.exp(mean):.3f} ({math.exp(mean - error):.3f} to {math.exp(mean + error):.3f})")
print("\nCPU time per transaction in microseconds, summed over all server processes:\n")
table(times)

# Where that goes in our own processes.
names = {"storage": "storage nodes: votes, log", "borealis-node": "storage nodes: network", "rows": "storage nodes: rows",
         "volume": "instances: commits, feed", "mysql": "instances: sessions, SQL"}
spent = collections.defaultdict(int)
for line in open(threads_of):
    subject, test, sign, name, count = line.rstrip("\n").split("\t")
    spent[subject, test, name] += int(sign) * int(count)
for subject in (one for one in subjects if one.endswith("-master")):
    print(f"\nCPU time in {subject} mode, by component:\n")
    print("| | " + " | ".join(tests) + " |")
    print("|---|" + "---:|" * len(tests))
    for name, what in names.items():
        cells = (spent[subject, test, name] / int(hertz) * 1e6 / spent[subject, test, "transactions"] for test in tests)
        print(f"| {what} | " + " | ".join(f"{cell:,.0f}" for cell in cells) + " |")
print("\n[RFC 7](../docs/rfcs/0007-large-transactions.md#the-cost-of-a-commit) explains the cost of a commit.")

at_rest = collections.defaultdict(list)
for line in open(rest):
    subject, *figures = line.rstrip("\n").split("\t")
    at_rest[subject].append([float(figure) for figure in figures])
if at_rest:
    print("\nStartup time and idle memory use of an empty cluster (medians):\n")
    print("| | ready after | a storage node | an instance |\n|---|---:|---:|---:|")
    for subject, figures in at_rest.items():
        ready, storage, instance = map(statistics.median, zip(*figures))
        print(f"| {subject} | {ready:.1f} s | {storage:.0f} MiB | {instance:.0f} MiB |")
P
mv "$work/page" "$output"
