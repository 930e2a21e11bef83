# shellcheck shell=bash disable=SC2154
# Auto-pause in both modes, sourced by run.sh. The group `pause` runs only when it is named.

pause_create() { # MODE EXTRA_SPEC
  k apply -f - <<X
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata: {name: nap}
spec:
  mode: $1
  instances: 2
  storage: {nodes: 3, size: 1Gi}
  autoPause: {after: 4s}
  $2
X
  open_to_outside nap && becomes_ready nap
}
pause_stage_is() { [ "$(field nap .status.autoPause.stage)" = "$1" ]; }
# pause_sql SERVICE SQL: one attempt, so that any error of the connection fails the test.
pause_sql() { mysql_at "$1" "$(secret_value nap-admin password)" --connect-timeout=90 -NBe "$2" app; }
pause_returns() { # SERVICE SQL EXPECTED
  local began result
  began=$(now_ms)
  result=$(pause_sql "$1" "$2" | xargs) && echo "$result after $(($(now_ms) - began)) ms" && [ "$result" = "$3" ]
}
pause_completes() {
  has_no_instance() { pause_stage_is Paused && [ -z "$(pods_of nap)" ]; }
  wait_until 90 "nap is paused" has_no_instance \
    && [ "$(field nap .status.phase) $(condition_of nap Ready status) $(condition_of nap Degraded status)" = "AutoPaused True False" ]
}
pause_spares_an_open_connection() { # SERVICE
  local before
  wait_until 60 "the table exists" pause_sql "$1" 'CREATE TABLE IF NOT EXISTS kept (id INT PRIMARY KEY)' || return 1
  before=$(pods_of nap)
  pause_sql "$1" 'BEGIN; INSERT INTO kept VALUES (7); DO SLEEP(10); COMMIT' && [ "$(pods_of nap)" = "$before" ]
}
pause_connect_at() { # STAGE SERVICE
  wait_until 60 "nap is $1" pause_stage_is "$1" && pause_returns "$2" 'SELECT id FROM kept' 7
}
pause_survives_an_operator_restart() {
  holder() { k get endpointslice nap-cluster -o jsonpath='{.metadata.annotations.borealis\.dev/activator}'; }
  local before
  before=$(holder)
  has_moved() { [ "$(holder)" != "$before" ]; }
  kubectl -n "$system" delete pods -l app.kubernetes.io/name=borealis-operator --timeout=60s >/dev/null \
    && wait_until 60 "the new leader holds the endpoint" has_moved && pause_completes
}
pause_takes_a_snapshot() {
  has_snapshot() { [ "$(field nap '.status.snapshots[*].name')" = asleep ]; }
  k annotate auroracluster nap borealis.dev/snapshot=asleep && wait_until 60 "the snapshot exists" has_snapshot && pause_stage_is Paused
}
pause_backtracks() {
  has_backtracked() { grep '^Backtracked' <<<"$(events)"; }
  pause_sql nap-cluster 'INSERT INTO kept VALUES (8)' && pause_completes \
    && k annotate auroracluster nap borealis.dev/backtrack-to=asleep && wait_until 120 "the backtrack ends" has_backtracked \
    && pause_completes && pause_returns nap-cluster 'SELECT id FROM kept' 7
}
pause_fails_over() {
  has_failed_over() { [ "$(field nap .status.lastFailover.reason)" = Resigned ]; }
  k annotate auroracluster nap borealis.dev/failover-to= && wait_until 90 "the failover ends" has_failed_over
}
pause_ends_with_an_uninstall() {
  k patch auroracluster nap --type merge -p '{"spec":{"autoPause":{"after":"30s"}}}' \
    && wait_until 90 "nap is active" pause_stage_is Active && wait_until 120 "nap is paused" pause_stage_is Paused \
    && "$helm" uninstall borealis -n "$system" --wait && pause_returns nap-cluster 'SELECT id FROM kept' 7
}
pause_resumes_slowly() { # SERVICE
  local began
  began=$(now_ms)
  pause_returns "$1" 'SELECT id, @@aurora_server_id FROM kept' "7 $1" && [ $(($(now_ms) - began)) -ge 10000 ]
}
pause_is_disabled() {
  is_direct() { [ -z "$(field nap .status.autoPause)$(k get endpointslice nap-0 --ignore-not-found -o name)" ]; }
  k patch auroracluster nap --type merge -p '{"spec":{"autoPause":null}}' && becomes_ready nap \
    && wait_until 30 "Kubernetes routes the endpoints again" is_direct && pause_returns nap-0 'SELECT id FROM kept' 7
}

pause_single_master() {
  expect "nap is Ready" pause_create SingleMaster 'backtrackWindow: 1h
  users: [{name: web}]
  endpoints: {reports: {onlyReaders: true}}' || return
  expect "nap: an open transaction prevents a pause" pause_spares_an_open_connection nap-cluster
  expect "nap: a connection during the pause succeeds" pause_connect_at Pausing nap-cluster
  expect "nap pauses, and is healthy without instances" pause_completes || return
  expect "nap: a restart of the operator does not resume it" pause_survives_an_operator_restart
  expect "nap: a snapshot does not resume it" pause_takes_a_snapshot
  expect "nap: the custom endpoint resumes it" pause_returns nap-custom-reports 'SELECT id, @@innodb_read_only FROM kept' '7 1'
  expect "nap: a connection while the pods stop succeeds" pause_connect_at Paused nap-cluster-ro
  expect "nap: a resume is not a failover" test -z "$(field nap .status.lastFailover)"
  expect "nap: a backtrack works while it is paused" pause_backtracks
  expect "nap pauses again" pause_completes
  expect "nap: a failover request resumes it" pause_fails_over
  expect "nap: uninstalling the operator resumes it" pause_ends_with_an_uninstall
  expect "the operator is installed again" install
}
pause_multi_master() {
  expect "nap is Ready in multi-master mode" pause_create MultiMaster 'realism: {resumeSeconds: 10}' || return
  expect "nap: an open transaction prevents a pause" pause_spares_an_open_connection nap-0
  expect "nap: a connection during the pause succeeds" pause_connect_at Pausing nap-1
  expect "nap pauses, and is healthy without instances" pause_completes || return
  expect "nap: an instance endpoint resumes it in the simulated time" pause_resumes_slowly nap-1
  expect "nap pauses again" pause_completes
  expect "nap: disabling auto-pause resumes it" pause_is_disabled
}
pause() {
  pause_single_master
  expect "nap: deletion leaves only the volumes" delete_cluster nap
  free_volumes
  pause_multi_master
  expect "nap: deletion leaves only the volumes" delete_cluster nap
}
