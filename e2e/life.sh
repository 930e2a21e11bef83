# shellcheck shell=bash disable=SC2154
# What changes in the life of a cluster, sourced by run.sh.

pods_and_uids() { k get pods -l app.kubernetes.io/instance=shop --sort-by=.metadata.name -o jsonpath='{range .items[*]}{.metadata.name}/{.metadata.uid} {end}'; }
condition() { field shop ".status.conditions[?(@.type==\"$1\")].$2"; }
set_size() { k patch auroracluster shop --type merge -p '{"spec":{"storage":{"size":"'"$1"'"}}}' 2>&1; }
claims() { k get pvc -l app.kubernetes.io/instance=shop -o jsonpath="{range .items[*]}{$1} {end}"; }

# What a storage driver would do: the volumes here are folders, which no driver enlarges.
enlarge_volumes() { # size
  local claim
  for claim in $(claims .metadata.name); do
    k patch pvc "$claim" --subresource=status --type merge -p '{"status":{"capacity":{"storage":"'"$1"'"}}}' >/dev/null || return 1
  done
}
rigid_volumes() { # their class lets them not grow: that is said, and the size can be taken back
  local before
  before=$(pods_and_uids)
  set_size 20Gi >/dev/null || return 1
  told() { [ "$(condition Resizing reason)" = GrowthRefused ]; }
  wait_until 20 "the class refuses" told || return 1
  condition Resizing message
  set_size 1Gi >/dev/null || return 1
  taken_back() { [ "$(condition Resizing status)" = False ]; }
  wait_until 20 "it is as before" taken_back && [ "$(pods_and_uids)" = "$before" ]
}
volumes_grow() {
  local before old
  before=$(pods_and_uids) old=$(k get statefulset shop-storage -o jsonpath='{.metadata.uid}')
  kubectl patch storageclass local -p '{"allowVolumeExpansion":true}' >/dev/null
  set_size 20Gi >/dev/null || return 1
  blocked_reports shop Resizing Growing "0 of 3 volumes have been expanded to 20Gi" || return 1
  [ "$(claims .spec.resources.requests.storage)" = "20Gi 20Gi 20Gi " ] || {
    claims .spec
    return 1
  }
  enlarge_volumes 20Gi || return 1
  renewed() { [ "$(k get statefulset shop-storage -o jsonpath='{.spec.volumeClaimTemplates[0].spec.resources.requests.storage}')" = 20Gi ]; }
  wait_until 30 "a StatefulSet with volumes of 20Gi" renewed || return 1
  wait_until 20 "all have grown" test_condition Resizing False || return 1
  adopted() { [ "$(k get statefulset shop-storage -o jsonpath='{.status.readyReplicas}')" = 3 ]; }
  wait_until 20 "the new StatefulSet has the old pods" adopted || return 1
  [ "$(k get statefulset shop-storage -o jsonpath='{.metadata.uid}')" != "$old" ] || {
    echo "it is the old StatefulSet"
    return 1
  }
  [ "$(pods_and_uids)" = "$before" ] || {
    echo "pods were replaced: $before"
    pods_and_uids
    return 1
  }
  k get service shop-storage -o jsonpath='{.metadata.annotations}' | grep -q frames && {
    echo "the frames are still at the Service"
    return 1
  }
  local said
  said=$(set_size 10Gi) && {
    echo "a smaller size is accepted"
    return 1
  }
  grep -o "storage.size cannot be less.*" <<<"$said"
}
test_condition() { [ "$(condition "$1" status)" = "$2" ]; }

# The template of the storage nodes' pods has more than the operator gives them.
placed() {
  local pod
  pod=$(k get pod shop-storage-0 -o json)
  python3 -c 'import json, sys
pod = json.load(sys.stdin)["spec"]
spread = {one["topologyKey"]: one["whenUnsatisfiable"] for one in pod["topologySpreadConstraints"]}
assert spread == {"kubernetes.io/hostname": "ScheduleAnyway", "topology.kubernetes.io/zone": "DoNotSchedule"}, spread
assert pod["priorityClassName"] == "databases" and pod["priority"] == 1000, pod
assert pod["imagePullSecrets"] == [{"name": "registry"}], pod
assert pod["affinity"]["podAntiAffinity"], pod' <<<"$pod"
}

sql() { aurora connect -c shop -- -Ne "$1"; }
log_in_with() { # password
  mysql_at shop-cluster "$1" -e 'SELECT 1' 2>&1
}
password_changes() { # without a restart, on every instance
  local before old began
  before=$(pods_and_uids) old=$(k get secret shop-admin -o jsonpath='{.data.password}' | base64 -d)
  log_in_with "$old" >/dev/null || return 1
  k patch secret shop-admin -p '{"stringData":{"password":"another one"}}' >/dev/null
  began=$(now_ms)
  wait_until 20 "the new password is taken" log_in_with "another one" || return 1
  echo "after $(($(now_ms) - began)) ms"
  refuses_old() { grep -q "Access denied" <<<"$(log_in_with "$old")"; }
  wait_until 5 "the old password is refused" refuses_old || return 1
  asks_all() { aurora connect shop-0 -- -Ne 'SELECT 1' && aurora connect shop-1 -- -Ne 'SELECT 1'; }
  wait_until 5 "every instance takes the new one" asks_all || return 1
  [ "$(pods_and_uids)" = "$before" ] || {
    echo "pods were replaced"
    return 1
  }
}

hands_off() { # nothing is done about the resource, but the endpoint follows the writer
  local writer
  writer=$(field shop .status.writer)
  k annotate auroracluster shop borealis.dev/paused=true >/dev/null
  paused() { [ "$(condition Updating reason)" = Paused ]; }
  wait_until 20 "the status tells" paused || return 1
  k scale statefulset shop --replicas=3 >/dev/null && k delete pod "$writer" --wait=false >/dev/null
  another() { [ "$(field shop .status.writer)" != "$writer" ] && from_pod shop ping shop-cluster:3306; }
  wait_until 30 "the endpoint leads to another writer" another || return 1
  [ "$(k get statefulset shop -o jsonpath='{.spec.replicas}')" = 3 ] || {
    echo "the StatefulSet was changed back"
    return 1
  }
  k annotate auroracluster shop borealis.dev/paused- >/dev/null
  back() { [ "$(k get statefulset shop -o jsonpath='{.spec.replicas}')" = 2 ] && ready shop; }
  wait_until 60 "all is as specified again" back
}

hibernates() {
  sql "CREATE TABLE kept (id INT PRIMARY KEY); INSERT INTO kept VALUES (1), (2), (3)" || return 1
  k patch auroracluster shop --type merge -p '{"spec":{"hibernated":true}}' >/dev/null
  asleep() { [ "$(field shop .status.phase)" = Hibernated ]; }
  wait_until 90 "it is hibernated" asleep || return 1
  [ -z "$(pods_and_uids)" ] || {
    echo "there are pods"
    return 1
  }
  local slices
  slices=$(k get endpointslices -l endpointslice.kubernetes.io/managed-by=borealis-operator -o name)
  [ -z "$slices" ] || {
    echo "endpoints still lead somewhere: $slices"
    return 1
  }
  k patch auroracluster shop --type merge -p '{"spec":{"hibernated":false}}' >/dev/null
  becomes_ready shop || return 1
  rows() { [ "$(sql 'SELECT COUNT(*) FROM kept')" = 3 ] && from_pod shop ping shop-cluster:3306; }
  wait_until 30 "its rows are there" rows
}

protected() { # Kubernetes refuses, or the status says that it does not
  local said
  k patch auroracluster shop --type merge -p '{"spec":{"deletionProtection":true}}' >/dev/null
  if kubectl api-resources --api-group=admissionregistration.k8s.io | grep ValidatingAdmissionPolicyBinding >/dev/null; then
    wait_until 20 "it is protected" test_condition DeletionProtected True || return 1
    said=$(k delete auroracluster shop --wait=false 2>&1) && {
      echo "it was deleted"
      return 1
    }
    grep -o "shop has deletionProtection.*" <<<"$said" || {
      echo "$said"
      return 1
    }
  else
    wait_until 20 "it is not protected" test_condition DeletionProtected False || return 1
    condition DeletionProtected message | grep "needs Kubernetes 1.30" || return 1
  fi
  k patch auroracluster shop --type merge -p '{"spec":{"deletionProtection":false}}' >/dev/null
}

# A machine that loses its power, and never comes back: what ran there runs elsewhere, on another volume.
machine_lost() {
  local node machine said
  for node in shop-storage-{0..2}; do
    machine=$(k get pod "$node" -o jsonpath='{.spec.nodeName}')
    # Not that of the operator's leader, so that this is about the database alone.
    kubectl -n "$system" get pods -o jsonpath='{range .items[*]}{.metadata.name}/{.spec.nodeName} {end}' | grep -q "$(kubectl -n "$system" get lease borealis-operator -o jsonpath='{.spec.holderIdentity}')/$machine" || break
  done
  said=$(aurora replace "shop-storage-7" 2>&1) && {
    echo "$said"
    return 1
  }
  "$here/cluster/cluster.sh" kill "${machine#bnode}"
  silent() { [ "$(field shop ".status.storage.nodes[?(@.name==\"$node\")].voting")" = false ]; }
  wait_until 30 "$node is silent" silent || return 1
  # Before that Kubernetes may have the new pod run there once more.
  kubectl wait --for=condition=Ready=Unknown "node/$machine" --timeout=90s >/dev/null || return 1
  aurora replace "$node" || return 1
  [ "$(k get pod "$node" -o jsonpath='{.spec.nodeName}')" != "$machine" ] || {
    echo "it is on the lost machine"
    return 1
  }
  rows() { [ "$(sql 'SELECT COUNT(*) FROM kept')" = 3 ]; }
  wait_until 30 "its rows are there" rows || return 1
  # For whoever comes next.
  "$here/cluster/cluster.sh" start "${machine#bnode}" && kubectl wait --for=condition=Ready "node/$machine" --timeout=60s
}

life() {
  kubectl create priorityclass databases --value=1000 --dry-run=client -o yaml | kubectl apply -f - >/dev/null
  k apply -f - <<<"$(manifest shop '{instances: 2, storage: {nodes: 3, size: 1Gi}, parameters: {innodb_flush_log_at_trx_commit: "2"},
    storageTemplate: {priorityClassName: databases,
    imagePullSecrets: [{name: registry}], topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone, maxSkew: 2, whenUnsatisfiable: DoNotSchedule}],
    affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: noisy}}}}]}}}}')" >/dev/null
  expect "shop is Ready" becomes_ready shop || return
  open_to_outside shop
  warned() { condition_of shop ParametersIneffective message | grep innodb_flush_log_at_trx_commit; }
  expect "shop: a condition names the parameter without effect" wait_until 20 "the warning" warned
  expect "shop: pods run where their template says" placed
  expect "shop: a new password in the Secret counts, without a restart" password_changes
  expect "shop: hands off, but for the endpoints" hands_off
  expect "shop: hibernated, and back with its rows" hibernates
  expect "shop: protected against deletion" protected
  if [ "$outside" = service ]; then
    expect "shop: a machine is lost with its disk" machine_lost
    expect "shop is Ready again" becomes_ready shop
    expect "shop: a size that the storage class refuses can be taken back" rigid_volumes
    expect "shop: volumes grow, without a restart" volumes_grow
  fi
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}
