# shellcheck shell=bash disable=SC2154,SC2034
# Upgrades from a former release under load, sourced by run.sh: UPGRADES times its chart and a cluster of it are installed
# anew, then the operator is upgraded to today's, and then the cluster. FORMER is its commit.
# The group helm_upgrade upgrades only the operator. FORMER_PROGRAMS names a directory
# with the release's borealis-node and borealis-operator, which are otherwise built.

former=${FORMER:-953ef068}
UPGRADE_BREAK_MS=1000 # The longest time without a write.

load_former() { # image
  local programs
  programs=${FORMER_PROGRAMS:-$("$here/programs.sh" "$former")} || return 1
  rm -rf "$work/former"
  mkdir -p "$work/former" && git -C "$root" archive "$former" charts examples | tar -xC "$work/former" || return 1
  release_image "$work/former.tar" "$1" "$programs"/borealis-{node,operator} && load_image "$work/former.tar"
}
chart() { # upgrade|install DIRECTORY IMAGE [arguments]
  "$helm" "$1" borealis "$2/charts/borealis-operator" -n "$system" --wait --timeout 120s \
    --set image.repository="${3%:*}" --set image.tag="${3##*:}" --set image.pullPolicy=IfNotPresent "${@:4}" >/dev/null
}
# Prints an example of the release without its archive, which takes CPU time.
former_example() { sed '/^  backtrackWindow:/d' "$work/former/examples/$1.yaml"; }
install_former() { # image
  "$helm" uninstall borealis -n "$system" --wait >/dev/null
  kubectl get crd -o name | grep '\.borealis\.dev$' | xargs -r kubectl delete --timeout=60s >/dev/null
  chart install "$work/former" "$1" || return 1
  former_example single-master | k apply -f - >/dev/null && becomes_ready shop || return 1
  open_to_outside shop
  from_pod shop setup shop-cluster:3306
}

# The longest time without a write that ended after that moment.
longest_break() { awk -v began="$1" '$1 == "break" && $3 >= began && $2 > most { most = $2 } END { print most + 0 }' "$work/watch"; }
short_break() { # since
  local longest
  longest=$(longest_break "$1")
  [ "$longest" -le $UPGRADE_BREAK_MS ] || {
    grep -B 15 "^break $longest " "$work/watch"
    echo "no write for $longest ms"
    return 1
  }
}

is_adopted() { # CLUSTER: today's operator has reconciled the cluster, and Kubernetes has seen the resulting StatefulSets
  [ "$(field "$1" .status.upgradeAvailable)" = "$image" ] \
    && k get statefulsets -o jsonpath='{range .items[*]}{.metadata.generation} {.status.observedGeneration}{"\n"}{end}' | awk '$1 != $2 { exit 1 }'
}
operator_upgraded() { # [arguments]: no pod of the cluster is restarted
  local before began
  began=$(now_ms)
  before=$(all_pods)
  chart upgrade "$root" "$image" "$@" || return 1
  wait_until 60 "the new operator has taken shop over" is_adopted shop || return 1
  [ "$(all_pods)" = "$before" ] || {
    echo "pods were replaced: $before"
    all_pods
    return 1
  }
  short_break "$began" && echo "no write for $(longest_break "$began") ms at most"
}
# rolled COMMAND...: it replaces pods, with one failover.
rolled() {
  local epoch before began said
  epoch=$(field shop .status.epoch) before=$(all_pods) began=$(now_ms)
  said=$("$@" 2>&1) || {
    echo "$said"
    return 1
  }
  rolled_out() { ready shop && [ "$(k get auroracluster shop -o jsonpath='{.status.conditions[?(@.type=="Updating")].status}')" = False ]; }
  wait_until 180 "all pods are as specified" rolled_out || return 1
  [ "$(all_pods)" != "$before" ] && [ "$(field shop .status.epoch)" = $((epoch + 1)) ] || {
    echo "epoch $epoch before, $(field shop .status.epoch) now"
    all_pods
    return 1
  }
  short_break "$began" || return 1
  echo "one failover, no write for $(longest_break "$began") ms at most, $((($(now_ms) - began) / 1000)) s"
}

one_upgrade() { # number: a line of figures
  local address client check arguments=()
  [ $(($1 % 2)) = 0 ] || arguments=(--reuse-values)
  expect "$1: a cluster of $former" install_former "$former_image" || return
  address=$(outside_address shop-cluster)
  exec 4> >(
    while read -r line; do export "${line?}"; done < <(credentials shop)
    exec "$target/e2e-client" watch "$address" "$(now_ms)" >"$work/watch" 2>&1
  )
  client=$!
  "$target/e2e-check" kubernetes --namespace "$namespace" --cluster shop --through "$outside" --no-faults --clients 2 \
    --pace-ms 20 --seconds "${UPGRADE_SECONDS:-100}" >"$work/check" 2>&1 4>&- &
  check=$!
  expect "$1: helm upgrade ${arguments[*]} restarts no pod" operator_upgraded "${arguments[@]}"
  expect "$1: the cluster's own upgrade" rolled aurora upgrade -c shop
  if [ "$1" = 1 ]; then
    heir=shop-2
    expect "$1: parameters and promotion tiers change without a restart" parameter_set
  fi
  expect "$1: other resources" rolled k patch auroracluster shop --type merge \
    -p '{"spec":{"instanceTemplate":{"resources":{"requests":{"cpu":"30m"}}}}}'
  exec 4>&-
  wait "$client"
  expect "$1: no write is lost" lost_nothing "$work/watch"
  wait "$check"
  expect "$1: what clients saw is possible" possible $?
  expect "$1: deletion leaves only the volumes" delete_cluster shop
  free_volumes
}
lost_nothing() { # output of e2e-client
  tail -n 1 "$1"
  grep -q ' lost 0 ' "$1"
}
possible() { # exit code of e2e-check
  cat "$work/check"
  return "$1"
}

former() {
  [ -z "${BOREALIS_IMAGE:-}" ] || {
    say "left out: BOREALIS_IMAGE has no former release"
    return
  }
  local number heir former_image=${image%:*}:$former
  expect "there is the release $former" load_former "$former_image" || return
  for ((number = 1; number <= ${UPGRADES:-2}; number++)); do one_upgrade "$number" || return; done
}

# --- helm_upgrade ------------------------------------------------------------------------------------------
# The release's multi-master example, and its small example with an archive.
apply_former_examples() {
  former_example multi-master | k apply -f - \
    && former_example small | sed '$a\  backtrackWindow: 1h' | k apply -f - || return 1
  becomes_ready orders && becomes_ready small && wait_until 60 "the archive of small works" has_restorable_time small
}
has_restorable_time() { [ -n "$(field "$1" .status.latestRestorableTime)" ]; }
# A changed pod template shows in the StatefulSet's revision, even if the operator has not replaced a pod yet.
pods_and_templates() {
  local selector=app.kubernetes.io/name=borealis
  k get pods -l $selector -o jsonpath='{range .items[*]}pod {.metadata.name} {.metadata.uid} {.status.containerStatuses[*].restartCount}{"\n"}{end}'
  k get statefulsets -l $selector -o jsonpath='{range .items[*]}template {.metadata.name} {.metadata.uid} {.status.updateRevision}{"\n"}{end}'
}
pods_are_unchanged() { # since $work/pods-before
  local cluster
  for cluster in shop orders small; do
    wait_until 90 "today's operator manages $cluster" is_adopted "$cluster" && becomes_ready "$cluster" || return 1
  done
  pods_and_templates | diff "$work/pods-before" - || return 1
  grep -q '^pod ' "$work/pods-before" || return 1
  echo "$(grep -c '^pod ' "$work/pods-before") pods, $(grep -c '^template ' "$work/pods-before") templates"
}
reapply_former_examples() { former_example single-master | k apply -f - && apply_former_examples && pods_are_unchanged; }
snapshot_by_annotation() { # CLUSTER
  k annotate auroracluster "$1" borealis.dev/snapshot=upgraded >/dev/null || return 1
  is_listed() { [[ $(field "$1" '.status.snapshots[*].name') == *upgraded* ]]; }
  wait_until 60 "$1 lists the snapshot" is_listed "$1"
}

helm_upgrade() {
  [ -z "${BOREALIS_IMAGE:-}" ] || {
    say "left out: BOREALIS_IMAGE has no former release"
    return
  }
  local writer
  expect "there is the release $former" load_former "${image%:*}:$former" || return
  expect "shop runs under the chart of $former" install_former "${image%:*}:$former" || return
  expect "orders and small run under the chart of $former" apply_former_examples || return
  pods_and_templates >"$work/pods-before"
  expect "helm upgrade installs today's chart" chart upgrade "$root" "$image" --reuse-values || return
  expect "no database pod has restarted, and no pod template has changed" pods_are_unchanged
  expect "small: the snapshot annotation works" snapshot_by_annotation small
  expect "applying the release's manifests again restarts no pod" reapply_former_examples
  expect "orders: a table is made" from_pod orders setup orders-0:3306
  expect "orders: an instance is deleted and a survivor writes on" survivor orders orders-0 k delete pod orders-1 --wait=false
  writer=$(field shop .status.writer)
  expect "shop: kubectl delete pod of the writer" failover shop shop-cluster k delete pod "$writer" --wait=false
  expect "shop: there is a new writer, the old one is a reader" new_writer shop "$writer" Resigned
}
