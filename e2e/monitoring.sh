# shellcheck shell=bash disable=SC2154
# A real Prometheus scrapes a cluster under load and faults, and evaluates the chart's alerts and dashboard. Prometheus
# runs on this host with a configuration that monitoring.py derives from the charts' ServiceMonitors. Sourced by run.sh.

prometheus_directory=$(dirname "$target")/prometheus

# Debian's build of Prometheus lacks Kubernetes service discovery.
install_prometheus() {
  [ -x "$prometheus_directory/bin/prometheus" ] \
    || micromamba create --yes --quiet --prefix "$prometheus_directory" --channel conda-forge 'prometheus>=2.34' >/dev/null
}
render_monitoring_chart() { # release chart [arguments of Helm]
  "$helm" template --kube-version 1.29.0 "$1" "$root/charts/$2" --set serviceMonitor.enabled=true,serviceMonitor.interval=2s "${@:3}"
}
render_operator_monitoring() { # [arguments of Helm]
  render_monitoring_chart borealis borealis-operator -n "$system" --show-only templates/monitoring.yaml \
    --set watchNamespace="$namespace" "$@"
}
yaml_to_json_lines() { kubectl patch --local -f - --type merge -p '{}' -o jsonpath='{@}{"\n"}'; }
start_prometheus() { # reads the ServiceMonitors from standard input
  yaml_to_json_lines | python3 "$here/monitoring.py" configure "$root/charts/borealis-operator/monitoring/alerts.yaml" \
    >"$work/prometheus.json"
  prometheus_address=127.0.0.1:$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
  "$prometheus_directory/bin/prometheus" --config.file="$work/prometheus.json" --storage.tsdb.path="$(mktemp -d -p "$work")" \
    --web.listen-address="$prometheus_address" >>"$work/prometheus.log" 2>&1 &
  prometheus_process=$!
}
stop_prometheus() {
  [ -z "$prometheus_process" ] || { kill "$prometheus_process" && wait "$prometheus_process"; }
  prometheus_process=''
}
prometheus_query() { python3 "$here/monitoring.py" query "$prometheus_address" "$1"; }
prometheus_eventually() { # SECONDS EXPRESSION: the expression has a result within that time
  local end=$((SECONDS + $1))
  until prometheus_query "$2" 2>/dev/null; do
    if [ "$SECONDS" -ge "$end" ] || ! kill -0 "$prometheus_process"; then
      tail -n 5 "$work/prometheus.log"
      prometheus_query "$2"
      return
    fi
    sleep 1
  done
}
# Two clients that run every type of statement, contend for one row and cause an error in each round.
run_monitored_workload() {
  local client round clients=()
  sql_at shop -e 'CREATE TABLE IF NOT EXISTS hot (id INT PRIMARY KEY, n INT); REPLACE INTO hot VALUES (0, 0)' || return 1
  for client in 1 2; do
    for round in {1..100}; do
      echo "BEGIN; UPDATE hot SET n = n + 1 WHERE id = 0; DO SLEEP(0.04); COMMIT;"
      echo "INSERT INTO hot VALUES ($client, $round); SELECT COUNT(*) FROM hot; DELETE FROM hot WHERE id = $client;"
      echo "INSERT INTO hot VALUES (0, 0);"
    done | sql_at shop --force >/dev/null 2>&1 &
    clients+=($!)
  done
  wait "${clients[@]}"
  [ "$(sql_at shop -e 'SELECT n FROM hot WHERE id = 0')" = 200 ]
}
exhaust_connections() {
  local password
  password=$(k get secret shop-admin -o jsonpath='{.data.password}' | base64 -d)
  for _ in {1..9}; do mysql_at shop-cluster "$password" -e 'DO SLEEP(8)' & done 2>&1 | grep -c 1040
}
# Without storage nodes, a replaced replica runs but cannot become ready.
scrapes_unready_replica() { # label matchers of the cluster
  local replica="shop-0" address
  [ "$(field shop .status.writer)" != shop-0 ] || replica="shop-1"
  k wait --for=delete pod/shop-storage-0 --timeout=60s >/dev/null
  k delete pod "$replica" --timeout=60s >/dev/null || return 1
  has_address() { address=$(k get pod "$replica" -o jsonpath='{.status.podIP}') && [ -n "$address" ]; }
  wait_until 60 "$replica has an address" has_address || return 1
  prometheus_eventually 60 "borealis_node_ready{$1, pod=\"$replica\", instance=~\".?$address.?:8080\"} == 0" \
    && [ "$(k get pod "$replica" -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}')" = False ]
}

monitoring() {
  local prometheus_address prometheus_process=''
  [ "$outside" = service ] || {
    skipped "Prometheus on this host can reach only the pods of e2e/cluster" || flunk "monitoring runs on e2e/cluster"
    return
  }
  if ! install_prometheus || ! find_seaweedfs "$(dirname "$target")/seaweedfs"; then
    skipped "Prometheus or SeaweedFS is not available" || flunk "Prometheus and SeaweedFS are available"
    return
  fi
  render_operator_monitoring | yaml_to_json_lines | grep '"kind":"Service"' >"$work/metrics-service.json"
  kubectl apply -f "$work/metrics-service.json" >/dev/null
  start_store
  start_monitored_cluster && observe_load_and_faults
  stop_prometheus
  stop_store
  k delete secret monitoring-keys --ignore-not-found >/dev/null
  kubectl delete -f "$work/metrics-service.json" >/dev/null
}

start_monitored_cluster() {
  local shop="namespace=\"$namespace\", aurora_cluster=\"shop\"" all_pods_scraped backup
  backup="backup: {store: {$(store_of monitoring-keys)}, snapshots: {schedule: \"0 3 * * *\"}}"
  all_pods_scraped="count(up{$shop}) == 6 and count(count by (pod) (borealis_node_ready{$shop} == 1)) == 6"
  expect "the store has a bucket" wait_until 60 "a bucket" makes_bucket || return
  store_keys monitoring-keys "$store_password"
  manifest shop "{instances: 2, storage: {nodes: 3, size: 1Gi}, tls: {betweenNodes: Required}, parameters: {max_connections: 6}, $backup}" \
    | k apply -f - >/dev/null
  expect "shop is Ready" becomes_ready shop || return
  open_and_reached shop

  start_prometheus < <(render_monitoring_chart shop aurora-cluster -n "$namespace")
  expect "the cluster chart's ServiceMonitor scrapes each pod once, under mutual TLS" prometheus_eventually 90 "$all_pods_scraped"
  stop_prometheus
  start_prometheus < <(render_operator_monitoring --set serviceMonitor.allClusters=true)
  expect "the ServiceMonitor for all clusters scrapes each pod once" prometheus_eventually 60 "$all_pods_scraped" || return
  expect "one operator replica reports the cluster, in the cluster's namespace" prometheus_eventually 60 \
    "count(borealis_operator_cluster_ready{$shop, exported_namespace=\"\"} == 1) == 1"
}

observe_load_and_faults() {
  local shop="namespace=\"$namespace\", aurora_cluster=\"shop\"" start expression quorum_alert
  start=$(date +%s) quorum_alert="ALERTS{$shop, alertname=\"BorealisQuorumLost\", alertstate=\"firing\"}"
  expect "shop: the workload runs" run_monitored_workload
  for expression in "count(sum by (type) (borealis_node_statements_total{$shop}) >= 200) == 5" \
    "sum(borealis_node_statement_errors_total{$shop, code=\"1062\"}) == 200" \
    "sum(borealis_node_lock_wait_seconds_total{$shop}) > 0"; do
    expect "shop: $expression" prometheus_eventually 20 "$expression"
  done
  expect "shop: connections beyond the limit are rejected" exhaust_connections
  expect "BorealisConnectionsRejected fires" prometheus_eventually 20 "ALERTS{$shop, alertname=\"BorealisConnectionsRejected\"}"

  expect "shop: the writer crashes" aurora break kill shop
  expect "shop: the failover is counted once" prometheus_eventually 60 "sum(borealis_operator_cluster_failovers_total{$shop}) == 1"
  expect "BorealisUnplannedFailover fires" prometheus_eventually 20 "ALERTS{$shop, alertname=\"BorealisUnplannedFailover\"}"
  expect "shop is Ready again" becomes_ready shop
  expect "shop: it has a snapshot and a backup" prometheus_eventually 120 \
    "borealis_operator_cluster_latest_snapshot_time_seconds{$shop} and borealis_operator_cluster_latest_backup_time_seconds"
  expect "no availability alert has been critical" prometheus_query \
    'absent(max_over_time(ALERTS{alertname=~"BorealisQuorumLost|BorealisNoWriter", alertstate="firing"}[1h]))'

  # The pause keeps the operator from restoring the StatefulSet.
  k annotate auroracluster shop borealis.dev/paused=true >/dev/null
  is_paused() { [ "$(condition_of shop Updating reason)" = Paused ]; }
  expect "shop is paused" wait_until 30 "shop is paused" is_paused
  expect "shop: two of three storage nodes stop" k scale statefulset shop-storage --replicas=1
  expect "shop: the instances report the lost quorum" prometheus_eventually 30 \
    "max(borealis_node_storage_nodes_connected{$shop}) < max(borealis_node_write_quorum{$shop})"
  expect "BorealisQuorumLost fires" prometheus_eventually 120 "$quorum_alert"
  expect "BorealisNoWriter does not fire as well" prometheus_query 'absent(ALERTS{alertname="BorealisNoWriter", alertstate="firing"})'
  k scale statefulset shop-storage --replicas=0 >/dev/null
  expect "shop: a pod that never becomes ready is scraped" scrapes_unready_replica "$shop"
  k scale statefulset shop-storage --replicas=3 >/dev/null
  k annotate auroracluster shop borealis.dev/paused- >/dev/null
  expect "BorealisQuorumLost resolves" prometheus_eventually 120 "absent($quorum_alert)"
  expect "shop is Ready after the outage" prometheus_eventually 120 \
    "borealis_operator_cluster_ready{$shop} == 1 and on () borealis_node_writer{$shop} == 1"

  expect "every query of the dashboard returns data" python3 "$here/monitoring.py" dashboard "$prometheus_address" \
    "$root/charts/borealis-operator/monitoring/dashboard.json" "$namespace" shop "$start"
  no_rule_failed() {
    curl --silent --fail "http://$prometheus_address/metrics" \
      | awk '/^prometheus_rule_evaluation_failures_total/ { groups++; failures += $2 } END { exit !groups || failures }'
  }
  expect "every alert rule was evaluated without an error" no_rule_failed
  expect "shop: deletion leaves only the volumes" delete_cluster shop
  expect "shop: its series disappear" prometheus_eventually 30 "absent(borealis_operator_cluster_phase{$shop})"
}
