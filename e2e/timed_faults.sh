# shellcheck shell=bash disable=SC2154
# `kubectl aurora break keep-down`, `freeze` and `isolate` on the multi-master example, sourced by run.sh. Uses
# functions of tools.sh and setup.sh. FAULT_HOLD_SECONDS is the duration of each fault.

# How long the other writers may pause, and how long after its fault a writer may need to commit again.
SURVIVOR_PAUSE_MS=4000 RECOVERY_MS=15000

# Starts a client of the instance that writes to $work/INSTANCE.out until stop_clients. It reconnects after an error.
start_client() { # CLUSTER INSTANCE
  local address input
  address=$(outside_address "$2")
  : >"$work/$2.out"
  exec {input}> >(
    while read -r line; do export "${line?}"; done < <(credentials "$1")
    exec "$target/e2e-client" watch "$address" "$(date +%s%6N)" >"$work/$2.out" 2>&1
  )
  client_inputs+=("$input") client_pids+=("$!")
  wait_until 60 "$2 has acknowledged some hundred writes" grep -q '^warm' "$work/$2.out"
}
# Fails if a client misses an acknowledged row.
stop_clients() {
  local input pid code=0
  for input in "${client_inputs[@]}"; do exec {input}>&-; done
  for pid in "${client_pids[@]}"; do wait "$pid" || code=1; done
  client_inputs=() client_pids=()
  return $code
}
client_figure() { tail -n 1 "$work/$1.out" | grep -oE "(^| )$2 [0-9]+" | awk '{ print $2 }'; } # INSTANCE NAME
has_paused_for() { awk -v least="$2" '$1 == "break" && $2 >= least { found = 1 } END { exit !found }' "$work/$1.out"; }
restart_count() { k get pod "$1" -o jsonpath='{.status.containerStatuses[0].restartCount}'; }

# fault_holds SECONDS MEANWHILE ARGUMENT...: `break ARGUMENT...` stops the writes through orders-0 for that time, and
# then ends by itself, while orders-1 continues. MEANWHILE is a command that runs during the fault.
fault_holds() {
  local seconds=$1 meanwhile=$2 client_inputs=() client_pids=() restarts code=0 pause survivor_pause
  restarts=$(restart_count orders-0)
  becomes_ready orders >/dev/null && start_client orders orders-0 && start_client orders orders-1 \
    && aurora break "${@:3}" --for "${seconds}s" && "$meanwhile" \
    && wait_until $((seconds + 60)) "orders-0 writes after a pause of $seconds s" has_paused_for orders-0 $((seconds * 1000 - 500)) \
    && becomes_ready orders >/dev/null || code=1
  stop_clients || code=1
  pause=$(client_figure orders-0 longest_gap_ms) survivor_pause=$(client_figure orders-1 longest_gap_ms)
  [ "$meanwhile" = crash_container ] || [ "$(restart_count orders-0)" = "$restarts" ] || {
    echo "Kubernetes has restarted the container"
    code=1
  }
  [ $code = 0 ] && [ "$pause" -le $((seconds * 1000 + RECOVERY_MS)) ] && [ "$survivor_pause" -le $SURVIVOR_PAUSE_MS ] || {
    tail -n 8 "$work/orders-0.out" "$work/orders-1.out"
    return 1
  }
  echo "no write for $pause ms on orders-0, and for $survivor_pause ms on orders-1; no row lost"
}
crash_container() { aurora break kill orders-0 | grep 'killed the process'; }
scale_operator() { kubectl -n "$system" scale deployment -l app.kubernetes.io/name=borealis-operator --replicas="$1" >/dev/null; }
# The operator comes back only after the fault has ended.
without_operator() {
  local replicas code=0
  replicas=$(kubectl -n "$system" get deployment -l app.kubernetes.io/name=borealis-operator -o jsonpath='{.items[0].spec.replicas}')
  scale_operator 0 && wait_until $((seconds + 60)) "orders-0 writes again" has_paused_for orders-0 $((seconds * 1000 - 500)) || code=1
  scale_operator "$replicas"
  return $code
}

status_shows() { grep -F -- "$1" <<<"$(aurora status orders)"; }
has_event() { grep -qF -- "$1" <<<"$(events)"; }
console_shows_fault() {
  local console console_pid key
  console_of orders || return 1
  trap 'kill $(pgrep -P $console_pid); trap - RETURN' RETURN
  curl -sS --max-time 20 -H "Cookie: borealis-$namespace-orders=$key" "${console}v1/cluster" | grep -q '"fault":{"kind":"freeze"'
}
fault_is_visible_and_ends_early() {
  aurora connect orders -- -e 'ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON borealis_e2e SKIP 1000000' \
    && aurora break freeze orders-storage-2 --for 1h \
    && wait_until 20 "the status shows the fault" status_shows 'fault: orders-storage-2 is frozen until' \
    && status_shows 'fault rule: ' && console_shows_fault && has_event 'FaultStarted orders-storage-2 is frozen' \
    && aurora connect orders -- -e 'ALTER SYSTEM END SIMULATION' \
    && aurora break heal orders | grep -x 'orders-storage-2 is no longer frozen' \
    && wait_until 20 "an event reports the end" has_event 'FaultEnded orders-storage-2' && becomes_ready orders \
    && ! status_shows fault
}
deleting_a_frozen_pod_ends_its_fault() {
  aurora break freeze orders-2 --for 1h && k delete pod orders-2 --timeout=15s \
    && wait_until 30 "the fault has ended" has_event 'FaultEnded orders-2' && becomes_ready orders
}
# This user may do everything to the cluster and its pods, except to run a command in one.
fault_needs_permission_to_exec() {
  local user
  k create role no-exec --verb='*' --resource=auroraclusters,pods >/dev/null \
    && k create rolebinding no-exec --role=no-exec --user=developer >/dev/null || return 1
  kubectl config view --minify --flatten >"$work/developer.kubeconfig"
  user=$(kubectl config view --minify -o jsonpath='{.users[0].name}')
  kubectl --kubeconfig "$work/developer.kubeconfig" config set "users.$user.act-as" developer >/dev/null \
    && refuses 'pods/exec' --kubeconfig "$work/developer.kubeconfig" break freeze orders-0 \
    && k delete role/no-exec rolebinding/no-exec >/dev/null
}

# The endpoint stays on the former writer until the operator returns. The session that has reached it must then end.
session_leaves_former_writer() {
  local writer password session code=0
  writer=$(field shop .status.writer) password=$(secret_value shop-admin password)
  has_no_operator() { [ -z "$(kubectl -n "$system" get pods -l app.kubernetes.io/name=borealis-operator -o name)" ]; }
  is_replica() { [ "$(mysql_at shop-cluster "$password" --connect-timeout=2 -NBe 'SELECT @@innodb_read_only')" = 1 ]; }
  is_open() { mysql_at shop-cluster "$password" -NBe 'SHOW PROCESSLIST' | grep -F 'SLEEP(90)'; }
  scale_operator 0 && wait_until 60 "no operator runs" has_no_operator && aurora break keep-down "$writer" --for 3s \
    && wait_until 60 "the endpoint leads to a replica" is_replica || code=1
  mysql_at shop-cluster "$password" --skip-reconnect -e 'DO SLEEP(90); DO 0' >"$work/session" 2>&1 &
  session=$!
  wait_until 20 "the session is open" is_open || code=1
  scale_operator 2
  wait "$session"
  cat "$work/session"
  grep -qE 'ERROR 20(06|13|26)' "$work/session" && [ $code = 0 ] && new_writer shop "$writer" 'Disconnected|Silent'
}

timed_faults() {
  local hold=${FAULT_HOLD_SECONDS:-12} zone
  expect "orders is Ready" apply_example multi-master orders || return
  open_to_outside orders
  expect "orders: a table is made" from_pod orders setup orders-0:3306
  expect "a fault needs the permission to exec" fault_needs_permission_to_exec
  expect "a fault is in the status, the events and the console, and ends early" fault_is_visible_and_ends_early
  expect "deleting a frozen pod ends its fault" deleting_a_frozen_pod_ends_its_fault
  expect "keep-down ends by itself without the operator" fault_holds "$hold" without_operator keep-down orders-0
  expect "freeze holds" fault_holds "$hold" true freeze orders-0
  expect "freeze outlasts a restart of the container" fault_holds "$hold" crash_container freeze orders-0
  expect "isolate holds" fault_holds "$hold" true isolate orders-0
  expect "isolate holds inbound" fault_holds "$hold" true isolate orders-0 --direction inbound
  expect "isolate holds outbound" fault_holds "$hold" true isolate orders-0 --direction outbound
  zone=$(field orders '.status.instances[0].zone')
  expect "a zone stays down" fault_holds "$hold" true keep-down orders "$zone"
  expect "orders: deletion leaves only the volumes" delete_cluster orders
}

isolated_former_writer_is_not_ready() {
  local writer code=0
  writer=$(field shop .status.writer)
  is_degraded() { [ "$(field shop .status.writer)" != "$writer" ] && [ "$(field shop '.status.phase} {.status.ready')" = "Degraded 2/3" ]; }
  aurora break isolate "$writer" --for 10m && wait_until 60 "shop is degraded under a new writer" is_degraded \
    && ! ready shop && grep -E "$writer +fenced +isolated, not ready" <<<"$(aurora status shop)" || code=1
  aurora break heal shop && becomes_ready shop && return $code
}

former_writer() {
  expect "shop is Ready" apply_example single-master shop || return
  open_to_outside shop
  expect "an isolated former writer is not ready" isolated_former_writer_is_not_ready
  expect "a failover without the operator strands no session" session_leaves_former_writer
}

# The node is only partitioned, so the old process keeps running beside its replacement.
instance_leaves_a_partitioned_node() {
  local pod machine storage began=$SECONDS run code=0
  pod=$(instance_away_from_the_operator) || return 1
  machine=$(node_of "$pod") storage=$(storage_pods)
  has_moved() { [ "$(node_of "$pod")" != "$machine" ] && writes_on "$pod"; }
  "$here/cluster/cluster.sh" cut "${machine#bnode}"
  wait_until 120 "$pod writes on another node" has_moved && has_event "NodeLost deleting pod $pod" || code=1
  began=$((SECONDS - began)) run=$(epoch_of "$pod")
  "$here/cluster/cluster.sh" heal "${machine#bnode}"
  becomes_ready orders && [ $code = 0 ] && [ "$(storage_pods)" = "$storage" ] && writes_on "$pod" \
    && [ "$(epoch_of "$pod")" = "$run" ] && echo "moved after $began s, and kept its $run"
}
# An operator pod that is cut off from the API server rightly logs errors.
instance_away_from_the_operator() {
  local pod nodes
  nodes=$(kubectl -n "$system" get pods -l app.kubernetes.io/name=borealis-operator -o jsonpath='{.items[*].spec.nodeName}')
  for pod in orders-{0..2}; do
    grep -qw "$(node_of "$pod")" <<<"$nodes" || { echo "$pod" && return; }
  done
  echo "every instance shares its node with an operator pod" >&2
  return 1
}
storage_pods() { k get pods -l app.kubernetes.io/instance=orders,app.kubernetes.io/component=storage -o jsonpath='{.items[*].metadata.uid}'; }
epoch_of() { k get --raw "/api/v1/namespaces/$namespace/pods/$1:8080/proxy/v1/status" | grep -oE '"epoch":[0-9]+' | head -n 1; }
writes_on() { mysql_at "$1" "$(secret_value orders-admin password)" --connect-timeout=2 app -e 'CREATE TABLE IF NOT EXISTS t (n INT); INSERT INTO t VALUES (1)'; }
custom_endpoint_avoids_an_isolated_writer() {
  local code=0
  has_targets() { [ "$(k get endpointslice orders-custom-all -o jsonpath='{.endpoints[*].targetRef.name}')" = "$1" ]; }
  aurora break isolate orders-0 --for 10m && wait_until 30 "the endpoint avoids orders-0" has_targets "orders-1 orders-2" || code=1
  aurora break heal orders && becomes_ready orders && [ $code = 0 ] && has_targets "orders-0 orders-1 orders-2" && writes_on orders-custom-all
}

lost_writer() {
  expect "orders is Ready" apply_example multi-master-one-host orders || return
  open_to_outside orders
  expect "a custom endpoint avoids an isolated writer" custom_endpoint_avoids_an_isolated_writer
  [ "$outside" != service ] || expect "an instance leaves a partitioned node" instance_leaves_a_partitioned_node
}
