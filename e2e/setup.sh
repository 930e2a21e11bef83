# shellcheck shell=bash disable=SC2154
# Init SQL, databases and users, sourced by run.sh. The group `bookstore` applies the example folder. The group
# `setup_faults` runs only when it is named, and interrupts scripts in both modes with TLS required.

secret_value() { k get secret "$1" -o jsonpath="{.data.$2}" | base64 -d; }
# setup_sql SERVICE SQL: runs the SQL as the administrator of the cluster that the Service belongs to.
setup_sql() { mysql_at "$1" "$(secret_value "${1%-*}-admin" password)" --connect-timeout=5 -NBe "$2"; }
setup_returns() { # SERVICE SQL EXPECTED
  local result
  result=$(setup_sql "$1" "$2" | xargs) && echo "$result" && [ "$result" = "$3" ]
}
setup_reports() { # CLUSTER CONDITION PATTERN: waits until "reason: message" matches, and prints it
  setup_matches() { [[ "$(condition_of "$1" "$2" reason): $(condition_of "$1" "$2" message)" =~ $3 ]]; }
  wait_until "${SETUP_SECONDS:-90}" "$2 matches $3" setup_matches "$@"
  local result=$?
  condition_of "$1" "$2" message
  return $result
}

bookstore_is_ready() {
  k apply -f "$root/examples/bookstore" && becomes_ready bookstore \
    && k wait --for=condition=Ready --timeout=60s aurorasnapshot/bookstore-initial
}
bookstore_as() { mysql_at bookstore-cluster "$(secret_value "bookstore-user-$1" password)" -u "$1" -NBe "$2" store; }
bookstore_users_have_their_grants() {
  wait_until 10 "web can log in" bookstore_as web 'DO 0' \
    && bookstore_as web 'INSERT INTO orders (book_id, quantity) VALUES (1, 2)' \
    && [ "$(bookstore_as analyst 'SELECT COUNT(*), SUM(stock) FROM books' | xargs)" = "3 47" ] \
    && grep 'ERROR 1142' <<<"$(bookstore_as analyst 'SELECT * FROM orders' 2>&1)"
}
bookstore_state() {
  k get auroracluster/bookstore aurorasnapshot/bookstore-initial statefulset/bookstore -o jsonpath='{.items[*].metadata.generation}'
  k get configmap/bookstore-sql secret/bookstore-user-web -o jsonpath='{.items[*].metadata.resourceVersion}'
  pods_of bookstore
  setup_sql bookstore-cluster 'SELECT * FROM store.books; SELECT * FROM borealis_operator.users'
}
bookstore_is_unchanged_by_another_apply() {
  local before applied
  open_to_outside bookstore
  becomes_ready bookstore && wait_until 10 "the endpoint answers" setup_sql bookstore-cluster 'DO 0' && before=$(bookstore_state) || return 1
  applied=$(k apply -f "$root/examples/bookstore") && echo "$applied" && [ "$(grep -c ' unchanged$' <<<"$applied")" = 3 ] && ready bookstore \
    && diff <(echo "$before") <(bookstore_state)
}
bookstore_loses_a_reply() {
  local reply
  setup_sql bookstore-cluster "ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON store.orders FOR USER 'web'" \
    && reply=$(! bookstore_as web 'INSERT INTO orders (book_id, quantity) VALUES (1, 3)' 2>&1) && echo "$reply" \
    && grep 'ERROR 20' <<<"$reply" \
    && setup_returns bookstore-cluster 'SELECT COUNT(*) FROM store.orders WHERE quantity = 3;
      SELECT HITS FROM information_schema.BOREALIS_FAULTS' "1 1"
}
bookstore_applies_realism_at_once() {
  "$work/kubectl-aurora" -n "$namespace" realism bookstore auroraDefaults=true \
    && setup_returns bookstore-cluster 'SELECT LENGTH(@@sql_mode)' 0
}
oldest_log_file() { setup_sql "$1" 'SHOW BINARY LOGS' | awk 'NR == 1 { print $1 } END { exit NR == 0 }'; }
bookstore_keeps_parameters_across_a_crash() { # The containers restart with a command line that lacks binlog_format.
  local before first
  k patch auroracluster bookstore --type merge -p '{"spec":{"parameters":{"binlog_format":"ROW"}}}' >/dev/null
  wait_until 30 "the binary log is on" oldest_log_file bookstore-cluster && before=$(oldest_log_file bookstore-cluster) || return 1
  aurora break kill bookstore bookstore-0 &
  first=$!
  aurora break kill bookstore bookstore-1 && wait $first || return 1
  wait_until 90 "bookstore has a writer" setup_sql bookstore-cluster 'UPDATE store.books SET stock = stock + 1' \
    && wait_until 30 "the binary log is on" oldest_log_file bookstore-cluster \
    && diff <(echo "$before") <(oldest_log_file bookstore-cluster)
}
bookstore() {
  expect "bookstore: one apply of the folder reaches Ready and takes the snapshot" bookstore_is_ready || return
  expect "bookstore: a second apply changes nothing" bookstore_is_unchanged_by_another_apply
  expect "bookstore: the users have their passwords and only their grants" bookstore_users_have_their_grants
  expect "bookstore: a fault rule drops the reply to a commit" bookstore_loses_a_reply
  expect "bookstore: realism settings are active when the command returns" bookstore_applies_realism_at_once
  expect "bookstore: crashed instances keep the binary log" bookstore_keeps_parameters_across_a_crash
  k delete -f "$root/examples/bookstore" --timeout=60s >/dev/null
}

# --- setup_faults -----------------------------------------------------------------------------------------
# No statement of this script can run twice unnoticed.
setup_long_script() {
  local step
  echo "CREATE DATABASE work; USE work; SET @factor = 2;"
  echo "CREATE TABLE total (id INT PRIMARY KEY, n INT); INSERT INTO total VALUES (1, 0);"
  for step in $(seq 150); do
    echo "CREATE TABLE t$step (id INT AUTO_INCREMENT PRIMARY KEY, n INT); ALTER TABLE t$step ADD INDEX (n);"
    echo "LOCK TABLES t$step WRITE; INSERT INTO t$step (n) VALUES (1); UNLOCK TABLES;"
    echo "BEGIN; UPDATE total SET n = n + @factor; DO SLEEP(0.1); UPDATE total SET n = n - 1; COMMIT;"
    echo "SET autocommit = 0; UPDATE total SET n = -1; ROLLBACK; UPDATE total SET n = n + 1; SET autocommit = 1;"
  done
}
setup_put() { # KIND NAME KEY TEXT
  local kind=("$1")
  [ "$1" = configmap ] || kind+=(generic)
  k create "${kind[@]}" "$2" --from-file="$3=/dev/stdin" --dry-run=client -o yaml <<<"$4" | k apply --server-side -f - >/dev/null
}
setup_apply() { # MODE USERS
  k apply -f - >/dev/null <<<"$(manifest init "{mode: $1, instances: 2, storage: {nodes: 3, size: 1Gi},
    parameters: {require_secure_transport: 'ON'}, databases: [{name: my_db, characterSet: latin1}], users: $2,
    bootstrap: {initSQL: [{name: long, configMapKeyRef: {name: long, key: sql}}, {name: private, secretKeyRef: {name: private, key: sql}}]}}")"
}
setup_progress() { setup_sql "$writer" "SELECT statements_done FROM borealis_operator.init_sql WHERE name = 'long'"; }
# setup_interrupt COMMAND...: runs the command once the long script has advanced, and before it has ended.
setup_interrupt() {
  local before
  setup_is_readable() { [ -n "$(setup_progress)" ]; }
  wait_until 120 "the script has started" setup_is_readable && before=$(setup_progress) || return 1
  setup_has_advanced() { [ "$(setup_progress)" -gt "$before" ]; }
  wait_until 90 "the script advances" setup_has_advanced && ! ready init && "$@" >/dev/null && echo "after statement $before"
}
setup_kill_session() { setup_sql "$writer" "SET @id = IS_USED_LOCK('borealis_operator.init_sql'); KILL @id"; }
setup_crash_writer() { # the instance on which the script runs
  local instance
  for instance in 0 1; do
    setup_returns init-pod$instance "SELECT COUNT(*) FROM information_schema.processlist WHERE id = IS_USED_LOCK('borealis_operator.init_sql')" 1 \
      && aurora break kill init init-$instance && return
  done
  return 1
}
setup_restart_operator() { kubectl -n "$system" delete pod -l app.kubernetes.io/name=borealis-operator --wait=false; }
setup_ran_once() {
  local rows
  rows=$(printf '+ (SELECT COUNT(*) FROM work.t%s)' $(seq 150))
  setup_returns "$writer" "SELECT n FROM work.total WHERE id = 1; SELECT 0 $rows;
    SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = 'work' AND column_name = 'n'" "300 150 150"
}
setup_as_app() { mysql_at "$writer" "$1" -u app -NBe "$2"; }
setup_scripts_survive_faults() { # MODE
  local round
  for round in 1 2 3; do expect "$1: the script's session is killed ($round)" setup_interrupt setup_kill_session; done
  expect "$1: the operator is restarted" setup_interrupt setup_restart_operator
  expect "$1: the writer crashes" setup_interrupt setup_crash_writer
  expect "$1: a failing script from a Secret is reported with its line" \
    setup_reports init InitSQLApplied '^SetupFailed: script private \(Secret private, key sql\): line 3: error 1146'
  expect "$1: Ready waits for the script" setup_reports init Ready '^SetupFailed'
  expect "$1: every statement of the interrupted script ran once" setup_ran_once
  setup_put secret private sql "${private/hidden_name/notes}"
  expect "$1: a procedure that fails after a commit stops the script" setup_reports init InitSQLApplied '^OutcomeUnknown: .*line 7: '
  setup_sql "$writer" "UPDATE borealis_operator.init_sql SET resolution = 'skip' WHERE name = 'private'"
  expect "$1: the script continues once the statement is resolved" becomes_ready init
  expect "$1: the corrected script repeated nothing" setup_returns "$writer" 'SELECT n FROM app.notes ORDER BY n' "1 2 3 4"
}
setup_users_follow_the_manifest() { # MODE
  local grants='SHOW GRANTS FOR app'
  expect "$1: a password with quotes works" setup_as_app "$password" 'CREATE TABLE my_db.t (a INT PRIMARY KEY)'
  setup_sql "$writer" 'GRANT PROCESS ON *.* TO app; GRANT SELECT (n) ON app.notes TO app'
  setup_put secret app-password password "new-$password"
  expect "$1: a changed Secret changes the password" wait_until 60 "the new password works" setup_as_app "new-$password" 'DO 0'
  setup_apply "$1" "[{name: app, passwordSecretKeyRef: {name: app-password, key: password}, grants: [{database: app, privileges: [SELECT]}]}]"
  expect "$1: changed grants are applied" becomes_ready init
  # shellcheck disable=SC2016 # The backticks quote SQL names.
  expect "$1: all other privileges are revoked" setup_returns "$writer" "$grants" 'GRANT USAGE ON *.* TO `app`@`%` GRANT SELECT ON `app`.* TO `app`@`%`'
  setup_sql "$writer" 'CREATE TABLE app.gone (a INT); GRANT SELECT, UPDATE (a) ON app.gone TO app; DROP TABLE app.gone'
  setup_apply "$1" "[{name: app, passwordSecretKeyRef: {name: app-password, key: password}}]"
  # shellcheck disable=SC2016 # The backticks quote SQL names.
  expect "$1: removing the field grants revokes everything, even on a dropped table" \
    wait_until 60 "app has no privilege" setup_returns "$writer" "$grants" 'GRANT USAGE ON *.* TO `app`@`%`'
  setup_apply "$1" '[]'
  expect "$1: the user is removed" becomes_ready init
  setup_is_locked() { grep 'ERROR 3118' <<<"$(setup_as_app "new-$password" 'DO 0' 2>&1)"; }
  expect "$1: the removed user is locked" setup_is_locked
}
setup_tells_no_secret() {
  local told
  told=$(k get auroracluster init -o yaml && events && setup_operator_log) && ! grep -e hidden_name -e "${password:0:12}" <<<"$told"
}
setup_operator_log() { kubectl -n "$system" logs -l app.kubernetes.io/name=borealis-operator --tail=-1; }
setup_in_mode() { # MODE SERVICE
  local writer=$2 password="p$RANDOM$RANDOM-secret-'\"\\; --" private
  private=$'CREATE TABLE notes (n INT);\nINSERT INTO notes VALUES (1);\nINSERT INTO hidden_name VALUES (2);\nDELIMITER //\n'
  private+=$'CREATE PROCEDURE half() BEGIN INSERT INTO notes VALUES (3); SELECT 1; DELETE FROM missing; END//\nDELIMITER ;\n'
  private+=$'CALL half();\nINSERT INTO notes VALUES (4);'
  setup_put configmap long sql "$(setup_long_script)"
  setup_put secret private sql "$private"
  setup_put secret app-password password "$password"
  setup_apply "$1" "[{name: app, requireTLS: true, passwordSecretKeyRef: {name: app-password, key: password}, grants: [{database: my_db, privileges: [ALL]}]}]"
  open_to_outside init
  setup_scripts_survive_faults "$1"
  setup_users_follow_the_manifest "$1"
  expect "$1: the status, the events and the log quote no Secret" setup_tells_no_secret
  k delete auroracluster init --timeout=60s >/dev/null
  setup_apply "$1" '[]'
  open_to_outside init
  expect "$1: the resource is applied again on its volumes" becomes_ready init
  expect "$1: the scripts did not run again" wait_until 20 "the rows are unchanged" setup_ran_once
  expect "$1: deletion leaves only the volumes" delete_cluster init
  free_volumes
}
# setup_expose SERVICE LABEL: the cluster's own endpoints are closed during its first setup.
setup_expose() {
  k create service nodeport "$1" --tcp=3306 --dry-run=client -o yaml | k set selector --local -f - "$2" -o yaml | k create -f - >/dev/null
}
setup_faults() {
  setup_expose init-writer borealis.dev/role=writer
  setup_expose init-pod0 statefulset.kubernetes.io/pod-name=init-0
  setup_expose init-pod1 statefulset.kubernetes.io/pod-name=init-1
  setup_in_mode SingleMaster init-writer
  setup_in_mode MultiMaster init-pod1
  k delete service/init-{writer,pod0,pod1} configmap/long secret/private secret/app-password >/dev/null
}
