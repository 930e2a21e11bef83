#!/usr/bin/env bash
# Tables that a former release has written, opened by this one, which sorts texts in another way: how long it takes until
# they are stored anew, and what clients do meanwhile. One command, one page:
#
#   bench/outdated.sh [--rows 200000] [--commit f42e9e9] [--output bench/outdated.md]
#
# That release fills a table with three keys over texts; with some 240,000 such rows it comes to a stand on two cores. Then
# this one opens two copies of the volume; on the second the writer is killed in the middle. From the first statement on both
# instances are asked by each key, again and again, and any wrong answer fails the run. Everything that is started is stopped
# by its process id.
set -euo pipefail
cd "$(dirname "$0")/.."

rows=200000 commit=f42e9e9 output=bench/outdated.md
# shellcheck source=bench/lib.sh
. bench/lib.sh
options "rows commit output" "$@"
need mariadb mariadb-client
data=$work/playground manifest=node/tests/released/stored.yaml
programs=$(e2e/programs.sh "$commit")

milliseconds() { date +%s%3N; }
up() {
  "$1" playground up -f $manifest --data-dir "$data" --port 0 --detach >/dev/null
  cluster_of "$data"
}
fill() { # a thousand rows at a time: more is much for that release
  local from=0
  client "$ports" -e "CREATE TABLE thousand (id INT PRIMARY KEY);
    INSERT INTO thousand WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999) SELECT i FROM n;
    CREATE TABLE wide (id INT PRIMARY KEY, a VARCHAR(40), b VARCHAR(40), c VARCHAR(40), UNIQUE KEY (a), KEY (b), KEY (c, id));
    CREATE TABLE other (id INT AUTO_INCREMENT PRIMARY KEY);"
  # On a busy machine it gives a commit up now and then, and does not say whether the rows are there.
  until fill_from "$from"; do from=$(client "$ports" -e "SELECT COALESCE(MAX(id) + 1, 0) FROM wide"); done
}
fill_from() {
  local from
  {
    for ((from = $1; from < rows; from += 1000)); do
      echo "INSERT INTO wide SELECT id + $from, CONCAT('text ', LPAD(id + $from, 7, '0')), CONCAT('Straße ', id + $from), CONCAT('Öl ', (id + $from) % 10000) FROM thousand;"
    done
  } | client "$ports"
}

# Name, port and port of HTTP of each instance; the writer first.
instances() {
  "$node" playground status --data-dir "$data" -o json | python3 -c '
import json, sys
for one in sorted(json.load(sys.stdin)["instances"], key=lambda one: one["role"] != "writer"):
    print(one["name"], one["port"], one["http"])'
}
client() { MYSQL_PWD=$password mariadb -N --default-character-set=utf8mb4 --connect-timeout=2 -h 127.0.0.1 -P "$1" -u "$user" "$database" "${@:2}"; }
ask() { client "$1" -e "$2" 2>>"$work/errors"; }
# asked PORT NAME: by each key in turn, until there is the file $work/done. A line for each: name, key, milliseconds, verdict.
asked() {
  local number key question right began said
  while [ ! -e "$work/done" ]; do
    number=$(((RANDOM * 32768 + RANDOM) % rows)) key=$((RANDOM % 3))
    case $key in
      0) question="SELECT id FROM wide WHERE a = 'TEXT $(printf %07d $number)'" right=$number ;;
      1) question="SELECT id FROM wide WHERE b = 'strasse $number'" right=$number ;;
      2) question="SELECT COUNT(*) FROM wide WHERE c = 'ol $((number % 10000))'" right=$((rows / 10000)) ;;
    esac
    began=$(milliseconds)
    said=$(ask "$1" "$question") || {
      # Nobody answered; that is no wrong answer.
      echo "$2 $key $(($(milliseconds) - began)) none"
      continue
    }
    [ "$said" = "$right" ] && said=right || said="wrong: $question: $said"
    echo "$2 $key $(($(milliseconds) - began)) $said"
  done
}
written() { # TABLE STATEMENT: again and again, through the cluster endpoint; its line has no key
  local began number=0
  while [ ! -e "$work/done" ]; do
    number=$((number + 1)) began=$(milliseconds)
    if ask "$ports" "${2//NUMBER/$number}"; then echo "$1 - $(($(milliseconds) - began)) right"; else echo "$1 - $(($(milliseconds) - began)) none"; fi
  done
}
outdated() { # the writer says how many tables are left
  local http
  http=$(instances | awk 'NR == 1 { print $3 }')
  curl -sS --max-time 2 "http://127.0.0.1:$http/v1/status" 2>/dev/null | sed -nE 's/.*"outdated_tables":([0-9]+).*/\1/p'
}

measure() { # NAME [KILL]: opens the volume
  local began opened ended name port http workers=() log=$work/$1.log
  rm -f "$work/done"
  began=$(milliseconds)
  up "$node"
  opened=$(milliseconds)
  while read -r name port http; do
    asked "$port" "$name" >"$log.$name" &
    workers+=($!)
  done < <(instances)
  written wide "INSERT INTO wide VALUES ($rows + NUMBER, 'new NUMBER', 'new', 'new')" >"$log.wide" &
  workers+=($!)
  written other "INSERT INTO other VALUES (NULL)" >"$log.other" &
  workers+=($!)
  if [ -n "${2:-}" ]; then
    # A third of the time that it took without that.
    while [ $(($(milliseconds) - opened)) -lt $((took / 3)) ]; do sleep 0.1; done
    name=$(instances | awk 'NR == 1 { print $1 }')
    say "killing $name, with $(outdated) tables left"
    "$node" playground kill "$name" --data-dir "$data" >/dev/null
    "$node" playground start "$name" --data-dir "$data" >/dev/null
  fi
  until [ "$(outdated)" = 0 ]; do
    [ $(($(milliseconds) - opened)) -lt 3600000 ] || {
      say "not done within an hour"
      return 1
    }
    sleep 0.2
  done
  ended=$(milliseconds)
  took=$((ended - opened))
  sleep 3 # Of answers as they are from now on.
  touch "$work/done"
  wait "${workers[@]}"
  say "$1: open after $((opened - began)) ms, all stored anew $took ms later"
  if grep -h wrong "$log".*; then return 1; fi
  printf '| %s | %s s | %s s |' "$1" "$(seconds $((opened - began)))" "$(seconds "$took")" >>"$work/table"
  for name in stored-0 stored-1 wide other; do
    awk '$4 == "right" { n++; if ($3 > most) most = $3 } $4 == "none" { none++ } END { printf " %d, %d, %.1f s |", n, none, most / 1000 }' "$log.$name" >>"$work/table"
  done
  echo >>"$work/table"
  "$node" playground down --data-dir "$data" --keep-data >/dev/null
}
seconds() { awk -v ms="$1" 'BEGIN { printf "%.1f", ms / 1000 }'; }

build
say "filling $rows rows with $commit"
up "$programs/borealis-node"
fill
"$programs/borealis-node" playground down --keep-data --data-dir "$data" >/dev/null
cp -r "$data" "$work/copy"
size=$(du -sh "$data/storage/stored-storage-0" | cut -f 1)
took=0
measure "undisturbed"
rm -rf "$data" && mv "$work/copy" "$data"
measure "the writer killed on the way" kill
cat >"$output" <<Y
# Rebuilding a table after an upgrade

$(sed -E ':a; s/([0-9])([0-9]{3})($|,)/\1,\2\3/; ta' <<<"$rows") rows with three string indexes ($size on each of three storage nodes) were written by the release $commit. The current
release uses a different collation order, so it rebuilds the table. Both instances were queried through each index from the start, and
every result was correct. The last four columns show the successful statements, the failed statements and the highest latency. During the
rebuild, reads do not use the indexes, and an INSERT into the table waits. Generated by \`bench/outdated.sh\`. All processes share one host.

| | ready after | rebuilt after | reads on stored-0 | reads on stored-1 | INSERTs into the table | INSERTs into another table |
|---|---:|---:|---:|---:|---:|---:|
$(cat "$work/table")

$(machine)
Y
say "written to $output"
