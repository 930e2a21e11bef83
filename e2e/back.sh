# shellcheck shell=bash disable=SC2154
# Back in time, sourced by run.sh: what a copy has is judged by the rows that somebody was told are there.

condition_of() { field "$1" ".status.conditions[?(@.type==\"$2\")].$3"; }
restorable() { [ "$(condition_of shop Backtrack status)" = True ] && [ -n "$(field shop .status.latestRestorableTime)" ]; }
# One transaction after the other writes its number into two tables, and is told when it was begun and when it was over.
write_numbers() { # until the file `writing` is gone
  local number=0
  touch "$work/writing"
  while [ -e "$work/writing" ]; do
    number=$((number + 1))
    echo "SELECT $number, 'begun', UNIX_TIMESTAMP(SYSDATE(6)); BEGIN; INSERT INTO one VALUES ($number); INSERT INTO two VALUES ($number); COMMIT; SELECT $number, 'done', UNIX_TIMESTAMP(SYSDATE(6));"
    [ $((number % 20)) != 0 ] || sleep 0.02
  done | sql_at shop -n >"$work/numbers"
}
sql_at() { # cluster [arguments]: on its writer, from outside
  mysql_at "$1-cluster" "$(k get secret "$1-admin" -o jsonpath='{.data.password}' | base64 -d)" -N "${@:2}" app
}
# A cluster that is Ready can be reached from outside once its nodes know the way.
open_and_reached() { open_to_outside "$1" && wait_until 20 "$1 answers outside" sql_at "$1" -e 'SELECT 1'; }
now_utc() { date -u +%Y-%m-%dT%H:%M:%S.%3NZ; }
written() { [ "$(grep -c 'done' "$work/numbers")" -gt "$1" ]; }
more_written() { # COUNT: that many more transactions are acknowledged
  local before
  before=$(grep -c 'done' "$work/numbers")
  wait_until 30 "$1 more transactions" written $((before + $1))
}
# What a cluster has is exactly what had been acknowledged at a full second shortly before the moment: a mark comes each second,
# and may take a moment itself.
as_it_was() { # cluster time
  sql_at "$1" -e 'SELECT COUNT(*), MAX(id) FROM one; SELECT COUNT(*), MAX(id) FROM two' >"$work/found" || return 1
  python3 - "$work/found" "$work/numbers" "$(date -d "$2" +%s.%N)" <<'P'
import sys
(one, last), (two, other) = [tuple(map(int, line.split())) for line in open(sys.argv[1])]
moment = float(sys.argv[3])
times = {(int(number), what): float(at) for number, what, at in (line.split() for line in open(sys.argv[2]))}
assert one == two == last == other, f"no whole transactions: {one} {last} {two} {other}"
begun, following = times[last, "begun"], times.get((last + 1, "done"))
assert begun <= moment, f"number {last} was begun {begun - moment:.3f} s after the moment"
assert following and following > moment - 3, f"number {last + 1} is missing, {moment - following:.3f} s old"
print(f"{last} transactions of {max(times)[0]}, the last one {moment - begun:.3f} s before the moment")
P
}
all_of_it() { [ "$(sql_at "$1" -e 'SELECT COUNT(*) FROM one')" = "$(grep -c 'done' "$work/numbers")" ]; }
copy_of() { # name snapshot specification
  manifest "$1" "{bootstrap: {snapshot: {cluster: shop, name: $2}}, $3}" | k apply -f -
}
has_snapshot() { [[ $(field shop '.status.snapshots[*].name') =~ $1 ]]; }
# It may have what came while the archive asked what there is.
as_snapshot() { # cluster snapshot
  as_it_was "$1" "$(field shop ".status.snapshots[?(@.name==\"$2\")].time") + 1 second"
}

# The leading operator dies on the way: another one goes on.
back_without_leader() { # time
  local leader
  aurora backtrack shop --to "$1" >"$work/back" 2>&1 &
  replacing() { [[ $(field shop .status.requestedBacktrack.stage) =~ Recording|Replacing|Beginning ]]; }
  wait_until 60 "instances have ended" replacing || return 1
  leader=$(kubectl -n "$system" get lease borealis-operator -o jsonpath='{.spec.holderIdentity}')
  kubectl -n "$system" delete pod "$leader" --grace-period=0 --force >/dev/null 2>&1
  wait $!
  cat "$work/back"
  grep -q "Backtrack of shop completed" "$work/back"
}

shop_manifest() { # [annotations]
  manifest "shop, annotations: {${1:-}}" '{instances: 2, backup: {snapshots: {schedule: "0 3 * * *"}}, storage: {nodes: 3, size: 1Gi}}'
}
apply_backtrack() { shop_manifest 'borealis.dev/backtrack-to: before-v2' | k apply -f - "$@" >/dev/null; }
backtrack_events() { events | grep -c "^${1:-Backtrack}"; }
backtracked() { [ "$(backtrack_events Backtracked)" -gt "$1" ] && [ "$(condition_of shop WriterAvailable status)" = True ]; }
back_by_manifest() {
  local before
  before=$(backtrack_events Backtracked)
  apply_backtrack && wait_until 180 "the backtrack has finished" backtracked "$before" && open_and_reached shop || return 1
  condition_of shop Ready message
}
applying_again_changes_nothing() {
  local before side
  before=$(backtrack_events)
  observed() { [ "$(field shop .status.observedGeneration)" = "$(field shop .metadata.generation)" ]; }
  for side in false true; do
    apply_backtrack --server-side=$side || return 1
    # When the operator has seen this later change, it has seen the annotation too.
    k patch auroracluster shop --type merge -p "{\"spec\":{\"parameters\":{\"wait_timeout\":\"$((3600 + SECONDS))${#side}\"}}}" >/dev/null
    wait_until 30 "the operator has seen the manifest" observed || return 1
    [ -z "$(field shop .status.requestedBacktrack)" ] && [ "$(backtrack_events)" = "$before" ] || return 1
  done
  field shop .status.handledAnnotations
}
# The volumes of e2e/cluster are local, so a storage pod cannot start while its machine is cordoned.
back_without_a_storage_node() {
  local machine
  machine=$(node_of shop-storage-0)
  k cordon "$machine" >/dev/null && k delete pod shop-storage-0 >/dev/null
  expect "shop: a backtrack is refused while a storage node is away" refuses shop-storage-0 backtrack shop --snapshot before-v2
  expect "shop: it still serves" all_of_it shop
  k uncordon "$machine" >/dev/null
  expect "shop is Ready again" becomes_ready shop
  k cordon "$machine" >/dev/null
  expect "shop: a backtrack that loses a storage node midway finishes" back_by_manifest
  expect "shop: a quorum takes writes" sql_at shop -e 'CREATE TABLE later (id INT PRIMARY KEY); INSERT INTO later VALUES (1)'
  k uncordon "$machine" >/dev/null
  expect "shop: the node returns with its old disk and votes again" becomes_ready shop
  expect "shop: the writes since the backtrack are kept" sql_at shop -e 'SELECT id FROM later'
}

random_moments() {
  "$target/e2e-check" restore --namespace "$namespace" --cluster shop --through "$outside" --count "${MOMENTS:-10}" \
    ${MOMENT_SEED:+--seed "$MOMENT_SEED"} | tee >(cat >&3)
}
moments() { # a cluster that is used and broken is cloned at MOMENTS random ones and goes back to them, from MOMENT_SEED
  exec 3>&1 # A long run says how far it is.
  k apply -f - <<<"$(manifest shop '{instances: 2, backtrackWindow: 1h, storage: {nodes: 3, size: 1Gi}}')" >/dev/null
  expect "shop is Ready" becomes_ready shop || return
  open_and_reached shop
  expect "shop: its history is kept" wait_until 60 "a first moment" restorable || return
  expect "shop: random moments are as they were" random_moments
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}

back() {
  local end
  operations_before_the_cluster
  shop_manifest | k apply -f - >/dev/null
  expect "shop is Ready" becomes_ready shop || return
  open_and_reached shop
  expect "shop: its history is kept" wait_until 60 "a first moment" restorable || return
  sql_at shop -e 'CREATE TABLE one (id INT PRIMARY KEY); CREATE TABLE two (id INT PRIMARY KEY)'
  : >"$work/numbers"
  write_numbers 2>/dev/null &
  expect "shop: transactions are written" more_written 500 || return
  expect "shop: a snapshot by name" aurora snapshot shop before-v2 || return
  expect "shop: its backups can be restored" aurora verify shop
  more_written 500
  sql_at shop -e 'DROP TABLE two'
  rm -f "$work/writing"
  wait $!
  expect "shop: one by its schedule" wait_until 60 "a snapshot" has_snapshot scheduled-
  expect "copy: one from the snapshot before the mistake" copy_of copy before-v2 'instances: 1, storage: {nodes: 3, size: 1Gi}' || return
  expect "copy is Ready" becomes_ready copy || return
  open_and_reached copy
  expect "copy: what had been acknowledged by then, and nothing later" as_snapshot copy before-v2
  events_are_off() { [ "$(sql_at copy -e 'SELECT @@event_scheduler')" = OFF ]; }
  expect "copy: it runs no events" events_are_off
  expect "copy: the status says what it began with" test "$(condition_of copy Bootstrapped status)" = True
  expect "copy: kubectl replace accepts its manifest" blocked_replace_clone copy \
    "$(manifest copy '{bootstrap: {snapshot: {cluster: shop, name: before-v2}}, instances: 1, storage: {nodes: 3, size: 1Gi}}')"
  expect "copy: deletion leaves only the volumes" delete_cluster copy

  expect "another: one from the present" aurora clone shop another
  open_and_reached another
  expect "another: all that is in shop" all_of_it another
  expect "another: deletion leaves only the volumes" delete_cluster another

  end=$(now_utc)
  expect "shop: a moment that is not there changes nothing" refuses "no data was changed" backtrack shop 3h
  if [ "$outside" = service ]; then
    back_without_a_storage_node
  else
    expect "shop: back in place" back_by_manifest || return
  fi
  expect "shop: applying the manifest twice more changes nothing" applying_again_changes_nothing
  expect "shop: what had been acknowledged by then, and nothing later" as_snapshot shop before-v2
  expect "shop: the snapshot is deleted" aurora snapshots shop before-v2 --delete
  expect "shop: forwards again, though the operator dies" back_without_leader "$end"
  expect "shop: the old manifest does not undo that" applying_again_changes_nothing
  expect "shop: all that was undone is there" all_of_it shop
  operations_run_once
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}
