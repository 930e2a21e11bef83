# shellcheck shell=bash disable=SC2154,SC2034
# Upgrades from a former release under load, sourced by run.sh: UPGRADES times its chart and a cluster of it are installed
# anew, then the operator is upgraded to today's, and then the cluster. FORMER is its commit.
# The group helm_upgrade upgrades only the operator. former_writers upgrades a multi-master cluster, and former_replicas
# a source, its replica and the green of a blue/green deployment. FORMER_PROGRAMS names a directory
# with the release's borealis-node and borealis-operator, which are otherwise built.

former=${FORMER:-2c793b6c}
UPGRADE_BREAK_MS=1000 # The longest time without a write.

former_image=${image%:*}:$former

load_former() {
  local programs
  programs=${FORMER_PROGRAMS:-$("$here/programs.sh" "$former")} || return 1
  rm -rf "$work/former"
  mkdir -p "$work/former" && git -C "$root" archive "$former" charts examples | tar -xC "$work/former" || return 1
  release_image "$work/former.tar" "$former_image" "$programs"/borealis-{node,operator} && load_image "$work/former.tar"
}
has_former() { # Fails if the group cannot run.
  [ -z "${BOREALIS_IMAGE:-}" ] || {
    say "left out: BOREALIS_IMAGE has no former release"
    return 1
  }
  [ -e "$work/former.tar" ] || expect "there is the release $former" load_former
}
chart() { # upgrade|install DIRECTORY IMAGE [arguments]
  "$helm" "$1" borealis "$2/charts/borealis-operator" -n "$system" --wait --timeout 120s \
    --set image.repository="${3%:*}" --set image.tag="${3##*:}" --set image.pullPolicy=IfNotPresent "${@:4}" >/dev/null
}
# Prints an example of the release without its archive, which takes CPU time.
former_example() { sed '/^  backtrackWindow:/d' "$work/former/examples/$1.yaml"; }
install_former_chart() {
  "$helm" uninstall borealis -n "$system" --wait >/dev/null
  kubectl get crd -o name | grep '\.borealis\.dev$' | xargs -r kubectl delete --timeout=60s >/dev/null
  chart install "$work/former" "$former_image"
}
install_former() { # EXAMPLE CLUSTER SERVICE
  install_former_chart || return 1
  former_example "$1" | k apply -f - >/dev/null && becomes_ready "$2" || return 1
  open_to_outside "$2"
  from_pod "$2" setup "$3:3306"
}

# start_writes CLUSTER SERVICE...: a client writes through one of the Services until stop_writes.
start_writes() {
  local service addresses
  addresses=$(for service in "${@:2}"; do outside_address "$service" && echo; done | xargs | tr ' ' ,)
  exec 4> >(
    while read -r line; do export "${line?}"; done < <(credentials "$1")
    exec "$target/e2e-client" watch "$addresses" "$(now_ms)" >"$work/watch" 2>&1
  )
  writes=$!
}
stop_writes() {
  exec 4>&-
  wait "$writes"
}
start_checker() { # CLUSTER
  "$target/e2e-check" kubernetes --namespace "$namespace" --cluster "$1" --through "$outside" --no-faults --clients 2 \
    --pace-ms 20 --seconds "${UPGRADE_SECONDS:-100}" >"$work/check" 2>&1 4>&- &
  checker=$!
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
  local writes checker arguments=()
  [ $(($1 % 2)) = 0 ] || arguments=(--reuse-values)
  expect "$1: a cluster of $former" install_former single-master shop shop-cluster || return
  start_writes shop shop-cluster
  start_checker shop
  expect "$1: helm upgrade ${arguments[*]} restarts no pod" operator_upgraded "${arguments[@]}"
  expect "$1: the cluster's own upgrade" rolled aurora upgrade -c shop
  if [ "$1" = 1 ]; then
    heir=shop-2
    expect "$1: parameters and promotion tiers change without a restart" parameter_set
  fi
  expect "$1: other resources" rolled k patch auroracluster shop --type merge \
    -p '{"spec":{"instanceTemplate":{"resources":{"requests":{"cpu":"30m"}}}}}'
  stop_writes
  expect "$1: no write is lost" lost_nothing "$work/watch"
  wait "$checker"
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
  local number heir
  has_former || return
  for ((number = 1; number <= ${UPGRADES:-2}; number++)); do one_upgrade "$number" || return; done
}

# --- former_writers and former_replicas ---------------------------------------------------------------------
upgrade_operator() { # CLUSTER...
  local cluster
  chart upgrade "$root" "$image" || return 1
  for cluster; do wait_until 90 "today's operator manages $cluster" is_adopted "$cluster" || return 1; done
}
cluster_images() { k get pods -l "app.kubernetes.io/instance=$1" -o jsonpath='{range .items[*]}{.spec.containers[0].image}{"\n"}{end}' | sort -u; }
upgrade_cluster() { # CLUSTER
  local began
  began=$(now_ms)
  [ "$(cluster_images "$1")" = "$former_image" ] && aurora upgrade -c "$1" --timeout 5m && becomes_ready "$1" \
    && [ "$(cluster_images "$1")" = "$image" ] || {
    cluster_images "$1"
    return 1
  }
  echo "no write for $(longest_break "$began") ms at most, $((($(now_ms) - began) / 1000)) s"
}

former_writers() {
  local writes checker
  has_former || return
  expect "a multi-master cluster of $former" install_former multi-master orders orders-0 || return
  start_writes orders orders-0 orders-1 orders-2
  start_checker orders
  expect "orders: the operator is upgraded" upgrade_operator orders
  expect "orders: the cluster is upgraded" upgrade_cluster orders
  stop_writes
  expect "orders: no write is lost" lost_nothing "$work/watch"
  wait "$checker"
  expect "orders: what clients saw is possible" possible $?
}

# The cluster shop, the cluster follower that replicates from it, and the deployment upgrade. The table has no key, so
# that a write that is applied twice shows. follower starts without a dump, so shop must have no data or users yet.
install_former_replicas() {
  local file position
  install_former_chart && apply_source_cluster || return 1
  read -r file position _ < <(query_shop 'SHOW MASTER STATUS')
  query_shop 'CREATE TABLE borealis_e2e (id BIGINT, worker VARCHAR(64))' || return 1
  set_source_password "$(secret_key shop-admin password)"
  apply_follower "$file" "$position" && k apply -f - <<X || return 1
apiVersion: borealis.dev/v1alpha1
kind: AuroraBlueGreen
metadata: {name: upgrade}
spec: {blue: shop}
X
  becomes_ready follower && replication_becomes '^ReplicationRunning' && green_is_available
}
green_is_available() { k wait aurorabluegreen/upgrade --for=jsonpath='{.status.phase}'=Available --timeout=3m; }
follower_receives_rows() {
  has_a_row() { [ -n "$(query_follower 'SELECT id FROM borealis_e2e LIMIT 1')" ]; }
  wait_until 30 "follower has a row" has_a_row || {
    replicating
    return 1
  }
}
summarize_rows() { query_at "$1" "$2" "SELECT COUNT(*), SUM(id) FROM borealis_e2e WHERE id < $3"; } # SERVICE SECRET ID
# has_rows SERVICE SECRET ID SUMMARY: the rows below this ID have this summary.
has_rows() {
  summary_matches() { [ -n "$4" ] && [ "$(summarize_rows "${@:1:3}")" = "$4" ]; }
  wait_until 60 "$1 has the rows $4" summary_matches "$@" || {
    summarize_rows "${@:1:3}"
    return 1
  }
  echo "${4%$'\t'*} rows"
}

former_replicas() {
  local writes green cluster end rows
  has_former || return
  expect "a source, a replica and a blue/green deployment of $former" install_former_replicas || return
  green=$(deployment_field upgrade .status.green)
  start_writes shop shop-cluster
  expect "follower receives rows" follower_receives_rows
  expect "the operator is upgraded" upgrade_operator shop follower "$green"
  # The new release first follows the former one, and then the former release follows the new one.
  for cluster in follower shop "$green"; do expect "$cluster is upgraded while it replicates" upgrade_cluster "$cluster"; done
  stop_writes
  expect "shop: no write is lost" lost_nothing "$work/watch"
  end=$(now_ms)
  rows=$(summarize_rows shop-cluster shop-admin "$end")
  expect "follower still replicates" replication_becomes '^ReplicationRunning'
  expect "follower has each row once" has_rows follower-cluster follower-admin "$end" "$rows"
  k delete auroracluster follower --wait=false >/dev/null
  k delete secret source >/dev/null
  expect "green is still available" green_is_available || return
  expect "a switchover under load loses and repeats no write" switch_over_under_load shop "$green" || return
  expect "green has each row once" has_rows shop-cluster shop-admin "$end" "$rows"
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
  local writer
  has_former || return
  expect "shop runs under the chart of $former" install_former single-master shop shop-cluster || return
  expect "orders and small run under the chart of $former" apply_former_examples || return
  pods_and_templates >"$work/pods-before"
  expect "helm upgrade installs today's chart" chart upgrade "$root" "$image" --reuse-values || return
  expect "no database pod has restarted, and no pod template has changed" pods_are_unchanged
  expect "small: server-side apply, as in Helm 4, can change the pinned image" server_side_apply_sets_the_defaults small
  expect "small: the snapshot annotation works" snapshot_by_annotation small
  expect "applying the release's manifests again restarts no pod" reapply_former_examples
  expect "orders: a table is made" from_pod orders setup orders-0:3306
  expect "orders: an instance is deleted and a survivor writes on" survivor orders orders-0 k delete pod orders-1 --wait=false
  writer=$(field shop .status.writer)
  expect "shop: kubectl delete pod of the writer" failover shop shop-cluster k delete pod "$writer" --wait=false
  expect "shop: there is a new writer, the old one is a reader" new_writer shop "$writer" Resigned
}
