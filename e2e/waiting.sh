# shellcheck shell=bash disable=SC2154
# What Ready promises, sourced by run.sh. The group `waits` queries a cluster right after Helm 3, Helm 4 and
# `kubectl wait` have returned, WAITS times each. The group `options` covers the closed endpoints of a new cluster, node
# ports, the Secrets' keys, `kubectl rollout restart` and the deletion of volumes.

find_helms() { # sets helm3 and helm4
  # No program has these names, so both versions come from conda-forge, whichever one is on the PATH.
  helm3=$("$root/.ci/conda" helm3 kubernetes-helm=3)/helm && helm4=$("$root/.ci/conda" helm4 kubernetes-helm=4)/helm && return
  skipped "Helm 3 and 4 need micromamba" || failed=$((failed + 1))
  return 1
}
# deploy TOOL CLUSTER [ARGUMENTS OF HELM]: installs or changes the smallest cluster with two instances, and waits.
deploy() {
  local chart=("$2" "$root/charts/aurora-cluster" -n "$namespace"
    --set 'instances=2,storage.nodes=3,storage.size=1Gi,service.type=NodePort' "${@:3}")
  case $1 in
    helm3) "$helm3" upgrade --install --wait --timeout 240s "${chart[@]}" ;;
    helm4) "$helm4" upgrade --install --wait --timeout 240s "${chart[@]}" ;;
    kubectl) "$helm3" template "${chart[@]}" | k apply -f - && k wait --for=condition=Ready --timeout=240s "auroracluster/$2" ;;
  esac >/dev/null
}
scripts_of() { # KEY...: the value bootstrap.initSQL, with scripts from the ConfigMap `scripts`
  local key list=''
  for key; do list+=",{\"name\": \"$key\", \"configMapKeyRef\": {\"name\": \"scripts\", \"key\": \"$key\"}}"; done
  echo "bootstrap.initSQL=[${list#,}]"
}
put_scripts() { # KEY=SQL...
  k create configmap scripts "${@/#/--from-literal=}" --dry-run=client -o yaml | k apply -f - >/dev/null
}
# answers CLUSTER SQL EXPECTED SUFFIX...: each of these endpoints gives the result at the first attempt.
answers() {
  local password suffix result
  password=$(secret_value "$1-admin" password)
  for suffix in "${@:4}"; do
    result=$(mysql_at "$1-$suffix" "$password" --connect-timeout=5 -NBe "$2" 2>&1 | tr '\t' ' ')
    [ "$result" = "$3" ] || {
      echo "$1-$suffix returned '$result', not '$3'"
      return 1
    }
  done
}
volume_count() { k get pvc -l "app.kubernetes.io/instance=$1" -o name | wc -l; }
has_no_volumes() { [ "$(volume_count "$1")" = 0 ]; }

# --- waits ------------------------------------------------------------------------------------------------
sees_every_change() { # TOOL MODE
  local began=$SECONDS endpoints=(0 1) values=(--set "mode=$2,deleteVolumes=true" --set-json "$(scripts_of first)")
  local state='SELECT SUM(n), @@global.wait_timeout, @@log_bin, LEFT(VERSION(), 3) FROM app.t'
  [ "$2" = MultiMaster ] || endpoints=(cluster cluster-ro 0 1)
  deploy "$1" "$1" "${values[@]}" --set parameters.wait_timeout=100 \
    && answers "$1" "$state" "1 100 0 8.0" "${endpoints[@]}" || return 1
  values+=(--set 'parameters.wait_timeout=200,parameters.binlog_format=ROW')
  deploy "$1" "$1" "${values[@]}" && answers "$1" "$state" "1 200 1 8.0" "${endpoints[@]}" || return 1
  deploy "$1" "$1" "${values[@]}" --set-json "$(scripts_of first second)" --set-string engineVersion=8.4 \
    && answers "$1" "$state" "3 200 1 8.4" "${endpoints[@]}" && echo "in $((SECONDS - began)) s"
}
result_of() { # TOOL
  cat "$work/$1.log"
  [ "$(cat "$work/$1.code")" = 0 ]
}
remove_waited_clusters() {
  local tool
  "$helm3" uninstall helm3 -n "$namespace" >/dev/null
  "$helm4" uninstall helm4 -n "$namespace" >/dev/null
  k delete auroracluster kubectl >/dev/null
  for tool in helm3 helm4 kubectl; do wait_until 90 "the volumes of $tool are deleted" has_no_volumes $tool || return 1; done
}
waits() {
  local helm3 helm4 run tool jobs modes=(MultiMaster SingleMaster) mode
  find_helms || return
  put_scripts 'first=CREATE TABLE t (n INT PRIMARY KEY); DO SLEEP(2); INSERT INTO t VALUES (1)' 'second=INSERT INTO t VALUES (2)'
  for ((run = 1; run <= ${WAITS:-2}; run++)); do
    jobs=() mode=${modes[run % 2]}
    for tool in helm3 helm4 kubectl; do
      (
        sees_every_change $tool "$mode" >"$work/$tool.log" 2>&1
        echo $? >"$work/$tool.code"
      ) &
      jobs+=($!)
    done
    wait "${jobs[@]}"
    for tool in helm3 helm4 kubectl; do
      expect "run $run, $mode: a query after $tool sees the data, the parameters and the engine version" result_of $tool
    done
    expect "run $run: the volumes are deleted with the clusters" remove_waited_clusters
    free_volumes
  done
  k delete configmap scripts >/dev/null
}

# --- options ----------------------------------------------------------------------------------------------
# The second script is missing, so the setup stops with half of the data.
is_closed_during_setup() { # CLUSTER SUFFIX...
  local suffix
  setup_reports "$1" Ready '^SetupFailed: .*second' >/dev/null || return 1
  for suffix in "${@:2}"; do
    grep 'ERROR 20' <<<"$(answers "$1" 'DO 0' '' "$suffix")" || return 1
  done
}
serves_after_setup() { # CLUSTER SUFFIX...
  k wait --for=condition=Ready --timeout=120s "auroracluster/$1" >/dev/null && answers "$1" 'SELECT SUM(n) FROM app.t' 3 "${@:2}"
}
deploy_shop() { deploy helm3 shop "${shop[@]}" "$@"; }
deploy_orders() { deploy helm4 orders "${orders[@]}" "$@"; }
has_node_ports() { [ "$(k get service shop-cluster shop-cluster-ro -o jsonpath='{.items[*].spec.ports[0].nodePort}')" = "$1" ]; }
swaps_node_ports() {
  shop+=(--set 'service.nodePorts.shop-cluster=30031,service.nodePorts.shop-cluster-ro=30030')
  deploy_shop && has_node_ports "30031 30030" && answers shop 'SELECT @@innodb_read_only' 0 cluster
}
secret_has() { [ "$(secret_value "$1" "$2")" = "$3" ]; }
uris_follow_the_password() { # SECRET USER
  local before host=$namespace.svc.cluster.local:3306
  before=$(pods_of shop)
  secret_has "$1" uri "mysql://$2:$(secret_value "$1" password)@shop-cluster.$host/app" \
    && secret_has "$1" writers "shop-cluster.$host" \
    && k patch secret "$1" -p '{"stringData": {"password": "a b@/"}}' >/dev/null \
    && wait_until 20 "the URI has the new password" secret_has "$1" readerUri "mysql://$2:a%20b%40%2F@shop-cluster-ro.$host/app" \
    && wait_until 60 "the new password works" mysql_at shop-cluster 'a b@/' -u "$2" -e 'DO 0' && [ "$(pods_of shop)" = "$before" ]
}
writers_follow_scaling() {
  local host=$namespace.svc.cluster.local:3306
  secret_has orders-user-web writers "orders-0.$host,orders-1.$host" && deploy_orders --set instances=3 \
    && secret_has orders-user-web writers "orders-0.$host,orders-1.$host,orders-2.$host" \
    && secret_has orders-admin writers "orders-0.$host,orders-1.$host,orders-2.$host" && answers orders 'SELECT 1' 1 2
}
helm4_overrides_the_plugin() {
  aurora realism orders instanceClass=db.r6g.large >/dev/null && deploy_orders --set instances=3 \
    && [ "$(field orders .spec.realism.instanceClass)" = db.t4g.medium ]
}
# The operator has filled in both fields. A dry run meets the same conflicts, and restarts no pod.
server_side_apply_sets_the_defaults() { # CLUSTER
  k apply --server-side --dry-run=server -f - <<<"$(manifest "$1" '{image: "localhost/other:1", tls: {betweenNodes: Preferred}}')"
}
restarts_with_one_failover() {
  local before epoch
  before=$(pods_of shop) epoch=$(field shop .status.epoch)
  k rollout restart statefulset/shop >/dev/null && k wait --for=condition=Updating --timeout=30s auroracluster/shop >/dev/null \
    && k wait --for=condition=Ready --timeout=180s auroracluster/shop >/dev/null \
    && ! grep -xF "$before" <<<"$(pods_of shop)" && [ "$(field shop .status.epoch)" = $((epoch + 1)) ] \
    && [ "$(field shop .status.lastFailover.reason)" = Resigned ] && answers shop 'SELECT SUM(n) FROM app.t' 3 cluster 0 1
}
wait_fails_for_a_refused_parameter() {
  ! deploy_shop --set parameters.wait_timeout=soon --timeout 8s && setup_reports shop Ready '^ParametersRefused' \
    && deploy_shop --set parameters.wait_timeout=100 \
    && [ "$(k get pods -l app.kubernetes.io/name=borealis-wait -o name | wc -l)" = 1 ]
}
downgrade_gives_a_warning() {
  has_warning() { grep '^EngineDowngrade' <<<"$(events)"; }
  deploy_shop --set hibernated=true --set-string engineVersion=8.4 && ! has_warning && deploy_shop --set hibernated=true && has_warning
}
keeps_volumes_after_all() {
  [ "$(k get pvc data-shop-storage-0 -o jsonpath='{.metadata.ownerReferences[*].name}')" = shop ] \
    && deploy_shop --set hibernated=true,deleteVolumes=false && "$helm3" uninstall shop -n "$namespace" \
    && delete_cluster shop && [ "$(volume_count shop)" = 3 ]
}
starts_empty_after_deletion() {
  k delete auroracluster orders >/dev/null && deploy kubectl orders --set mode=MultiMaster,instances=1 \
    && answers orders 'SHOW TABLES FROM app' '' 0
}
options() {
  local helm3 helm4 first='first=CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (1)'
  local common=(--set-json "$(scripts_of first second)" --set 'deleteVolumes=true,users[0].name=web')
  local orders=("${common[@]}" --set 'mode=MultiMaster,realism.instanceClass=db.t4g.medium')
  local shop=("${common[@]}" --set 'endpoints.readers.onlyReaders=true'
    --set 'service.nodePorts.shop-cluster=30030,service.nodePorts.shop-cluster-ro=30031')
  find_helms || return
  expect "a node port needs its Service type" refused "requires service.type" "$(manifest bad '{service: {nodePorts: {bad-0: 30030}}}')"
  expect "a node port needs an endpoint" refused "keys must be endpoints" \
    "$(manifest bad '{mode: MultiMaster, service: {type: NodePort, nodePorts: {bad-cluster: 30030}}}')"
  expect "a node port is used once" refused "one port to two endpoints" \
    "$(manifest bad '{service: {type: NodePort, nodePorts: {bad-0: 30030, bad-1: 30030}}}')"
  put_scripts "$first"
  expect "shop: Helm 3 returns without --wait" deploy_shop --wait=false
  expect "orders: Helm 4 returns without --wait" deploy_orders --wait=hookOnly
  expect "shop: the cluster, reader and custom endpoints are closed during the setup" is_closed_during_setup shop cluster cluster-ro custom-readers
  expect "shop: an instance endpoint is open for repairs" wait_until 20 "shop-0 answers" answers shop 'SELECT SUM(n) FROM app.t' 1 0
  expect "orders: the instance endpoints are closed during the setup" is_closed_during_setup orders 0 1
  put_scripts "$first" 'second=INSERT INTO t VALUES (2)'
  expect "shop: the endpoints serve all data at Ready" serves_after_setup shop cluster cluster-ro custom-readers
  expect "orders: the endpoints serve all data at Ready" serves_after_setup orders 0 1
  expect "orders: the Secrets list all writers after scaling" writers_follow_scaling
  expect "orders: Helm 4 upgrades after kubectl aurora realism" helm4_overrides_the_plugin
  expect "orders: deleted with its volumes and at once applied again, it is empty" starts_empty_after_deletion
  "$helm4" uninstall orders -n "$namespace" >/dev/null
  expect "shop: the endpoints have their node ports" has_node_ports "30030 30031"
  expect "shop: two endpoints swap their node ports" swaps_node_ports
  expect "shop: a user's URIs follow the password" uris_follow_the_password shop-user-web web
  expect "shop: the administrator's URIs follow the password" uris_follow_the_password shop-admin admin
  expect "shop: kubectl rollout restart replaces every instance with one switchover" restarts_with_one_failover
  expect "shop: --wait fails for a refused parameter, and succeeds after the correction" wait_fails_for_a_refused_parameter
  expect "shop: going from 8.4 to 8.0 gives a warning" downgrade_gives_a_warning
  expect "shop: the volumes stay once deleteVolumes is off again" keeps_volumes_after_all
  "$helm3" uninstall shop -n "$namespace" --ignore-not-found >/dev/null
  k delete configmap scripts >/dev/null
}

# --- prechecks --------------------------------------------------------------------------------------------
upgrade_is_refused() {
  ! deploy helm3 old "${old[@]}" --set-string engineVersion=8.4 --timeout 8s \
    && setup_reports old Ready '^ParametersRefused: .*app\.v' && answers old 'SELECT LEFT(VERSION(), 3)' 8.0 cluster 0 1
}
plugin_lists_the_error() {
  local report
  ! report=$(aurora upgrade-check old) && grep '^Error: app.v' <<<"$report"
}
upgrade_continues_after_the_fix() {
  answers old 'DROP VIEW app.v' '' cluster && k wait --for=condition=Ready --timeout=180s auroracluster/old >/dev/null \
    && answers old 'SELECT LEFT(VERSION(), 3), HEX(b) FROM app.kept' '8.4 9C' cluster 0 1
}
prechecks() {
  local helm3 helm4 old=(--set-json "$(scripts_of dump)" --set deleteVolumes=true)
  find_helms || return
  # A file that is not UTF-8 goes into the ConfigMap's binaryData.
  printf '%b' "CREATE TABLE kept (b BLOB); INSERT INTO kept VALUES (_binary '\x9c');" \
    'CREATE TABLE t (n INT); CREATE VIEW v AS SELECT n FROM t; DROP TABLE t;' >"$work/dump"
  k create configmap scripts --from-file "$work/dump" >/dev/null
  expect "old: a dump with a binary string is loaded" deploy helm3 old "${old[@]}"
  expect "old: kubectl aurora upgrade-check finds an invalid view" plugin_lists_the_error
  expect "old: the upgrade to 8.4 is refused" upgrade_is_refused
  expect "old: the upgrade continues once the view is dropped" upgrade_continues_after_the_fix
  "$helm3" uninstall old -n "$namespace" >/dev/null
  k delete configmap scripts >/dev/null
}
