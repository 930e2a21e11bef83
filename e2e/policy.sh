# shellcheck shell=bash disable=SC2154
# The NetworkPolicy of the cluster's chart on a Kubernetes that enforces such, sourced by run.sh.

policy() {
  [ "$outside" = service ] || {
    say "left out: only e2e/cluster is known to enforce NetworkPolicies"
    return
  }
  "$helm" install shop "$root/charts/aurora-cluster" -n "$namespace" --set instances=2,storage.nodes=3,networkPolicy.enabled=true \
    --set 'networkPolicy.clients[0].podSelector.matchLabels.may=connect' >/dev/null
  expect "shop is Ready" becomes_ready shop || return
  open() { timeout 2 bash -c "exec 5<>/dev/tcp/$(k get pod shop-storage-0 -o jsonpath='{.status.podIP}')/7400"; }
  closed() { ! open; }
  expect "shop: a stranger reaches a storage node while nothing enforces the policy" open
  expect "NetworkPolicies are enforced" "$here/cluster/cluster.sh" policies || return
  expect "shop: and no longer" wait_until 20 "port 7400 is closed to strangers" closed
  k delete pods -l app.kubernetes.io/instance=shop --timeout=60s >/dev/null
  expect "shop: new pods reach each other, and the operator them" becomes_ready shop || return
  may_connect() { in_pod "$1" shop ping shop-cluster:3306 && k label pod "$1" may=connect >/dev/null && pod_result "$1"; }
  expect "shop: a client that is listed connects" may_connect listed
  stranger() { ! from_pod shop ping shop-cluster:3306; }
  expect "shop: another does not" stranger
  passed_on() {
    local writer replica=shop-0
    writer=$(field shop .status.writer)
    [ "$writer" != shop-0 ] || replica=shop-1
    asks "$writer" "CREATE TABLE app.passed (id INT PRIMARY KEY)" || return 1
    asks "$replica" "SET aurora_replica_read_consistency = 'SESSION'; INSERT INTO app.passed VALUES (1); SELECT 'passed on', COUNT(*) FROM app.passed"
  }
  expect "shop: a replica passes writes on" passed_on
  expect "shop: the console's SQL reaches it" console_works shop
  "$helm" uninstall shop -n "$namespace" >/dev/null
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}
