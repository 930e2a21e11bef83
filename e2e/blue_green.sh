# shellcheck shell=bash disable=SC2154
# Checks of spec.replication and of blue/green deployments, sourced by run.sh.

# The cluster shop is the source, and the first blue. Its Secret and its Services outlive it.
apply_source_cluster() { # [FIELDS]
  manifest shop "{instances: 2, storage: {nodes: 3, size: 1Gi}, backtrackWindow: 1h, deleteVolumes: true,
    parameters: {binlog_format: ROW}, service: {type: NodePort}, endpoints: {reports: {onlyReaders: true}}, ${1:-}}" \
    | k apply -f - >/dev/null && becomes_ready shop
}
secret_key() { k get secret "$1" -o go-template="{{base64decode (index .data \"$2\")}}"; }     # SECRET KEY
query_at() { mysql_at "$1" "$(secret_key "$2" password)" --connect-timeout=3 -N app -e "$3"; } # SERVICE SECRET SQL
query_shop() { query_at "${2:-shop-cluster}" shop-admin "$1"; }                                # SQL [SERVICE]
query_follower() { query_at follower-cluster follower-admin "$1"; }

replicating() { field follower '.status.conditions[?(@.type=="Replicating")].reason} {.status.conditions[?(@.type=="Replicating")].message'; }
replication_is() { [[ $(replicating) =~ $1 ]]; }
replication_becomes() { # PATTERN
  local code=0
  wait_until 60 "the condition Replicating matches $1" replication_is "$1" || code=1
  replicating
  return $code
}
set_source_password() {
  k create secret generic source --from-literal=username=admin --from-literal="password=$1" \
    --from-literal="ca.crt=$(secret_key shop-admin ca.crt)" --dry-run=client -o yaml | k apply -f - >/dev/null
}
apply_follower() { # FILE POSITION
  manifest follower "{instances: 1, storage: {nodes: 3, size: 1Gi}, deleteVolumes: true, service: {type: NodePort},
    replication: {host: shop-cluster, secretName: source, logFile: $1, logPosition: $2}}" | k apply -f - >/dev/null
}
follower_has_rows() { [ "$(query_follower 'SELECT GROUP_CONCAT(id ORDER BY id) FROM copied')" = "$1" ]; }
follower_has_no_source() {
  local rows
  rows=$(query_follower 'SHOW REPLICA STATUS') && [ -z "$rows" ] && replication_is '^ $'
}

inbound_replication() {
  local file position
  expect "a source without a start is refused" refused "either logFile and logPosition" \
    "$(manifest wrong '{replication: {host: db, secretName: source}}')"
  expect "a source in multi-master mode is refused" refused "replication requires mode SingleMaster" \
    "$(manifest wrong '{mode: MultiMaster, replication: {host: db, secretName: source, autoPosition: true}}')"
  read -r file position _ < <(query_shop 'SHOW MASTER STATUS')
  query_shop 'CREATE TABLE copied (id INT PRIMARY KEY); INSERT INTO copied VALUES (1)'
  apply_follower "$file" "$position"
  expect "follower is Ready without its source" becomes_ready follower || return
  expect "follower: a missing Secret is reported" replication_becomes '^SetupFailed Secret source does not exist'
  set_source_password wrong
  expect "follower: a wrong password is reported" replication_becomes '^ReplicationConnecting .*Access denied'
  set_source_password "$(secret_key shop-admin password)"
  expect "follower: a corrected Secret starts replication" replication_becomes '^ReplicationRunning'
  expect "follower: it has the source's rows" wait_until 30 "the row is copied" follower_has_rows 1
  query_follower 'INSERT INTO copied VALUES (2)' && query_shop 'INSERT INTO copied VALUES (2)'
  expect "follower: a conflict stops replication with MySQL's error" replication_becomes '^ReplicationFailed .*error 1062'
  k patch auroracluster follower --type merge -p '{"spec":{"replication":null}}' >/dev/null
  expect "follower: removing the field resets the source" wait_until 30 "there is no source" follower_has_no_source
  k delete auroracluster follower --wait=false >/dev/null
}

deployment_field() { k get aurorabluegreen "$1" -o jsonpath="{$2}"; }
public_addresses() {
  k get services shop-cluster shop-cluster-ro shop-0 shop-1 shop-custom-reports \
    -o jsonpath='{range .items[*]}{.metadata.uid} {.spec.clusterIP} {.spec.ports[0].nodePort}{"\n"}{end}'
}
endpoints_lead_to() { # CLUSTER
  local service
  for service in shop-cluster-ro shop-0 shop-1 shop-custom-reports; do
    [[ $(query_shop 'SELECT @@aurora_server_id' $service) == "$1"-[01] ]] || return 1
  done
  [ "$(query_shop 'SELECT @@aurora_server_id, @@innodb_read_only')" = "$(field "$1" .status.writer)"$'\t'0 ]
}
fails_with() { # TEXT COMMAND...
  local output
  if output=$("${@:2}" 2>&1) || ! grep -F -m 1 -- "$1" <<<"$output"; then
    echo "$output"
    return 1
  fi
}
# delete_random_pod SEED BLUE GREEN: deletes a pod while the switchover runs. Consecutive seeds select the leading
# operator, blue's writer, green's writer, and any instance or storage node.
delete_random_pod() {
  local clusters=("$2" "$3") pods=(0 1 storage-0 storage-1 storage-2) victim
  RANDOM=$1
  case $(($1 % 4)) in
    0) victim=$system/$(kubectl -n "$system" get lease borealis-operator -o jsonpath='{.spec.holderIdentity}') ;;
    1) victim=$namespace/$(field "$2" .status.writer) ;;
    2) victim=$namespace/$(field "$3" .status.writer) ;;
    3) victim=$namespace/${clusters[RANDOM % 2]}-${pods[RANDOM % 5]} ;;
  esac
  has_started() { [[ $(deployment_field "$1" .status.phase) =~ InProgress|Completed ]]; }
  wait_until 60 "the switchover starts" has_started "$2" || return 1
  # The delay selects the step at which the pod is deleted.
  sleep "$((RANDOM % 2)).$((RANDOM % 10))"
  kubectl -n "${victim%/*}" delete pod "${victim#*/}" --grace-period=0 --force >/dev/null 2>&1 && echo "deleted ${victim#*/}"
}
# switch_over_under_load BLUE GREEN [SEED]: with a seed, a random pod is deleted meanwhile.
switch_over_under_load() {
  local log=$work/switchover.log input load fault='' code=0 pause
  : >"$log"
  echo 'no fault' >"$work/fault"
  exec {input}> >(from_outside shop shop-cluster watch "$(now_ms)" >"$log" 2>&1)
  load=$!
  wait_until 60 "some hundred writes" grep -q '^warm' "$log" || code=1
  if [ -n "${3:-}" ]; then
    delete_random_pod "$3" "$1" "$2" >"$work/fault" &
    fault=$!
  fi
  aurora blue-green switchover "$1" --timeout 90 || code=1
  [ -z "$fault" ] || wait "$fault" || code=1
  wait_until 90 "the endpoints lead to $2" endpoints_lead_to "$2" || code=1
  written_to() { query_shop 'SELECT COUNT(*) FROM borealis_e2e'; }
  has_more_rows() { [ "$(written_to)" -gt "$1" ]; }
  wait_until 30 "the load writes to $2" has_more_rows "$(written_to)" || code=1
  exec {input}>&-
  wait "$load" || code=1
  [ "$(query_shop 'SELECT COUNT(*) - COUNT(DISTINCT id) FROM borealis_e2e')" = 0 ] || { echo "a write was repeated" && code=1; }
  pause=$(grep -o 'longest_gap_ms [0-9]*' "$log" | cut -d ' ' -f 2)
  [ -n "${3:-}" ] || [ "${pause:-0}" -le 10000 ] || { echo "writes paused for more than 10 s" && code=1; }
  [ $code = 0 ] || tail -n 5 "$log"
  echo "$(cat "$work/fault"); $(grep -o '^acknowledged [0-9]* lost [0-9]*' "$log"); longest pause $pause ms"
  return $code
}
has_position_event() { # DEPLOYMENT
  local position
  position=$(deployment_field "$1" '.status.resumeAt.file} and position {.status.resumeAt.position')
  k get events.events.k8s.io -o jsonpath='{range .items[*]}{.note}{"\n"}{end}' \
    | grep -xF "Binary log coordinates in green environment after switchover: file $position"
}
delete_old_blue() { # BLUE
  is_collected() { [ -z "$(k get services,statefulsets,pods,pvc -l "app.kubernetes.io/instance=$1" -o name)" ]; }
  aurora blue-green delete "$1" --delete-old && wait_until 90 "everything of $1 is deleted" is_collected "$1" || return 1
  [ "$outside" = nodeport ] || "$here/cluster/cluster.sh" empty
}
verifies_as_blue() { # CA
  openssl s_client -starttls mysql -connect "$(outside_address shop-cluster)" -CAfile "$1" -verify_return_error \
    -verify_hostname "shop-cluster.$namespace.svc.cluster.local" </dev/null 2>&1 | grep -m 1 'Verification: OK'
}
user_logs_in() { mysql_at shop-cluster "$1" -u web app -e 'SELECT 1 FROM borealis_e2e LIMIT 0'; }

blue_green() {
  local blue=shop green round addresses password seed=${FAULT_SEED:-1} options fault
  expect "shop is Ready" apply_source_cluster 'users: [{name: web, grants: [{database: app, privileges: [SELECT]}]}]' || return
  inbound_replication
  # The table has no key, so that a write that is applied twice shows.
  query_shop 'CREATE TABLE borealis_e2e (id BIGINT, worker VARCHAR(64))'
  addresses=$(public_addresses) password=$(secret_key shop-user-web password)
  secret_key shop-admin ca.crt >"$work/blue-ca.crt"
  options=(--engine-version 8.4 --parameter require_secure_transport=OFF)
  for round in $(seq "${SWITCHOVERS:-2}"); do
    expect "$round: green becomes available" aurora blue-green create "$blue" "${options[@]}" --timeout 3m || return
    green=$(deployment_field "$blue" .status.green) options=() fault=''
    if [ "$round" = 1 ]; then
      expect "green refuses writes" fails_with "ERROR 1290" query_shop 'INSERT INTO borealis_e2e VALUES (0, NULL)' "$green-cluster"
      expect "blue cannot be deleted as old" fails_with "still in use" aurora blue-green delete --delete-old
      expect "a switchover that times out is rolled back" fails_with "timed out" aurora blue-green switchover --timeout 1
      expect "the endpoints still lead to blue" endpoints_lead_to shop
    fi
    [ $((round % 2)) = 1 ] || fault=$((seed * 1000 + round / 2 - 1))
    expect "$round: a switchover under load loses and repeats no write" switch_over_under_load "$blue" "$green" $fault || return
    expect "$round: an Event has the position for consumers" has_position_event "$blue"
    [ "$round" != 1 ] || expect "old blue stays Ready" becomes_ready shop
    expect "$round: old blue is deleted" delete_old_blue "$blue" || return
    expect "$round: green is Ready" becomes_ready "$green" || return
    blue=$green
  done
  expect "the Services have kept their addresses and ports" [ "$(public_addresses)" = "$addresses" ]
  expect "the endpoints lead to version 8.4" [ "$(query_shop 'SELECT LEFT(VERSION(), 3)')" = 8.4 ]
  expect "the certificate is valid for the first CA and name" verifies_as_blue "$work/blue-ca.crt"
  expect "a user has kept its password and its Secret" user_logs_in "$(secret_key shop-user-web password | grep -xF -- "$password")"
  expect "green fails over" aurora failover "$green"
  expect "the endpoints follow the failover" wait_until 30 "the endpoints lead to the new writer" endpoints_lead_to "$green"
  expect "another green becomes available" aurora blue-green create "$green" --timeout 3m || return
  expect "it is deleted with its deployment" aurora blue-green delete --delete-green --timeout 1m
  expect "blue still accepts writes" query_shop 'INSERT INTO borealis_e2e VALUES (0, NULL)'
  expect "a last green becomes available" aurora blue-green create "$green" --timeout 3m || return
  blue=$green green=$(deployment_field "$green" .status.green)
  expect "the operator cannot be uninstalled meanwhile" fails_with "need the operator" \
    "$target/borealis-operator" prepare-uninstall --namespace "$namespace"
  k delete auroracluster "$blue" --cascade=foreground --timeout=90s >/dev/null
  expect "a deployment without blue can be deleted" aurora blue-green delete --timeout 1m
  expect "its green accepts writes with the same Secret" query_shop 'INSERT INTO borealis_e2e VALUES (-1, NULL)' "$green-cluster"
  expect "its green is Ready" becomes_ready "$green"
  k delete secret source >/dev/null
}
