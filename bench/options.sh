#!/usr/bin/env bash
# What a backtrackWindow and TLS between the nodes cost writes. One command, one page (bench/options.md, or --output):
#
#   bench/options.sh [--pairs 30] [--modes single,multi] [--subjects archive,tls] [--output bench/options.md]
#                    [--tests oltp_update_index,oltp_insert,oltp_write_only]
#
# The load is that of bench/run.sh. A few percent are less than what its rounds differ by, so here the cluster with the option and
# the one without both run, and get a second of load in turns: a machine that is slow for a while is so for both of a pair.
# Then both get it at once, for as many seconds, and their processor time is compared: on a shared machine that is the steadier figure.
set -euo pipefail
cd "$(dirname "$0")/.."

pairs=30 modes=single,multi subjects=archive,tls tests=oltp_update_index,oltp_insert,oltp_write_only output=bench/options.md
# shellcheck source=bench/lib.sh
. bench/lib.sh
options "pairs modes subjects tests output" "$@"
need sysbench sysbench
declare -A lines=([plain]='' [archive]='backtrackWindow: 1h' [tls]='tls: {betweenNodes: Required}') logins ports_of

up() { # MODE SUBJECT
  sed "\$a\\  ${lines[$2]?there is no such subject}" "examples/$1-master.yaml" >"$work/manifest.yaml"
  "$node" playground up -f "$work/manifest.yaml" --data-dir "$work/playground-$2" --port 0 --detach >/dev/null
  cluster_of "$work/playground-$2"
  logins[$2]="--mysql-user=$user --mysql-password=$password --mysql-db=$database" ports_of[$2]=$ports
}
down() { # SUBJECT
  "$node" playground down --data-dir "$work/playground-$1" >/dev/null
  rm -rf "$work/playground-$1"
}
load() { # SUBJECT TEST prepare|run|cleanup [SECONDS]
  local login how=(--threads=1 "--mysql-port=${ports_of[$1]%%,*}")
  read -ra login <<<"${logins[$1]}"
  [ "$3" != run ] || how=(--threads=8 "--time=$4" "--mysql-port=${ports_of[$1]}")
  oltp "$2" 10000 "${login[@]}" "${how[@]}" "$3"
}
cost() { # SUBJECT TEST: processor time of the whole cluster for a transaction, in microseconds
  local oltp_log=$work/$1.log processes before count
  mapfile -t processes < <(processes_of "$work/playground-$1")
  before=$(cpu_ticks "${processes[@]}")
  load "$1" "$2" run "$pairs"
  read -r count _ < <(transactions)
  echo $((($(cpu_ticks "${processes[@]}") - before) * 1000000 / $(getconf CLK_TCK) / count))
}
compare() { # MODE SUBJECT TEST
  local pair one order beside
  local -A rates
  say "$*"
  for one in plain "$2"; do load "$one" "$3" prepare; done
  for pair in $(seq "$pairs"); do
    # Each is the first one as often.
    if ((pair % 2)); then order=(plain "$2"); else order=("$2" plain); fi
    for one in "${order[@]}"; do
      load "$one" "$3" run 1
      read -r _ "rates[$one]" < <(transactions)
    done
    echo "$* ${rates[plain]} ${rates[$2]}" >>"$work/pairs"
  done
  cost plain "$3" >"$work/plain.cost" &
  beside=$!
  cost "$2" "$3" >"$work/other.cost"
  wait "$beside"
  echo "$* $(<"$work/plain.cost") $(<"$work/other.cost")" >>"$work/costs"
  for one in plain "$2"; do load "$one" "$3" cleanup; done
}

build
for mode in ${modes//,/ }; do
  for subject in ${subjects//,/ }; do
    up "$mode" plain
    up "$mode" "$subject"
    for test in ${tests//,/ }; do compare "$mode" "$subject" "$test"; done
    down plain
    down "$subject"
  done
done

python3 - "$work" "$pairs" "$(machine)" >"$output" <<'P'
import collections, statistics, sys
work, count, machine = sys.argv[1:]
def read(name):
    found = collections.defaultdict(list)
    for line in open(f"{work}/{name}"):
        *key, without, with_it = line.split()
        found[tuple(key)].append((float(without), float(with_it)))
    return found
names, costs = {"archive": "a `backtrackWindow`", "tls": "TLS between the nodes"}, read("costs")
print(f"""# What options cost writes

Made by `bench/options.sh`: sysbench with 8 threads on 4 tables of 10,000 rows, on a cluster with the option and one without.
Throughput is of {count} pairs of a second each, in turns: the median without the option, and the median of the pairs' ratios,
half of which lie between its quartiles. Processor time is that of all processes for a transaction, over {count} s in which both
have load. All of it shares the machine.

{machine}

| mode | option | test | transactions a second | ratio with it | quartiles | µs of processor time | ratio with it |
|---|---|---|---:|---:|---:|---:|---:|""")
for key, pairs in read("pairs").items():
    (mode, subject, test), [(cost, with_it)] = key, costs[key]
    rate = statistics.median(one for one, _ in pairs)
    low, ratio, high = statistics.quantiles([other / one for one, other in pairs], n=4)
    print(f"| {mode}-master | {names[subject]} | {test} | {rate:,.0f} | {ratio:.2f} | {low:.2f} to {high:.2f} "
          f"| {cost:,.0f} | {with_it / cost:.2f} |")
P
cat "$output"
