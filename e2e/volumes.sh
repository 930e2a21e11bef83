# shellcheck shell=bash disable=SC2154
# Snapshots that the volumes' storage keeps, too; sourced by run.sh, after back.sh. The API of VolumeSnapshots is Kubernetes' own, the
# storage behind it a stand-in: volumes.py.

copying_class() {
  kubectl apply -f - <<X
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: copying}
provisioner: copying.borealis.dev
X
}
snapshots_api() { # what a Kubernetes has whose storage keeps snapshots
  local module kind
  module=$(cd "$work" && go mod download -json github.com/kubernetes-csi/external-snapshotter/client/v8@v8.2.0) || return 1
  module=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["Dir"])' <<<"$module")
  for kind in classes contents s; do
    kubectl apply -f "$module/config/crd/snapshot.storage.k8s.io_volumesnapshot$kind.yaml" || return 1
  done
  kubectl wait --for=condition=Established crd/volumesnapshots.snapshot.storage.k8s.io --timeout=30s && kubectl apply -f - <<X
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: copying}
driver: copying.borealis.dev
deletionPolicy: Delete
X
}
copy_of_snapshot() { field shop ".status.snapshots[?(@.name==\"$1\")].volumeSnapshot"; }
is_copied() { [ -n "$(copy_of_snapshot "$1")" ]; }

volumes() {
  [ "$outside" = service ] || {
    say "left out: the storage that copies volumes is for e2e/cluster"
    return
  }
  copying_class >/dev/null
  python3 "$here/volumes.py" "$(dirname "$KUBECONFIG")" 3 2>"$work/volumes.log" &
  local storage=$!
  copied_and_lost || tail -n 5 "$work/volumes.log"
  kill "$storage"
  wait "$storage" 2>/dev/null
}
copied_and_lost() {
  local writes copy moment own='storage: {nodes: 3, size: 1Gi, storageClassName: copying}'
  k apply -f - <<<"$(manifest shop "{instances: 1, backup: {volumeSnapshots: {className: copying}}, $own}")" >/dev/null
  expect "shop is Ready" becomes_ready shop || return
  open_and_reached shop
  expect "shop: its history is kept" wait_until 60 "a first moment" restorable || return
  expect "shop: a snapshot, without VolumeSnapshots" aurora snapshot shop early || return
  expect "shop: and the status says that there are none" wait_until 30 "the condition Snapshots" says shop Snapshots "snapshot.storage.k8s.io/v1 is not installed"
  expect "this Kubernetes gets their API" snapshots_api || return
  expect "shop: then there is one" wait_until 150 "a VolumeSnapshot" is_copied early || return
  copy=$(copy_of_snapshot early)
  expect "shop: the snapshot is deleted" aurora snapshots shop early --delete
  expect "shop: and its VolumeSnapshot with it" refused_by_kubernetes "not found" get volumesnapshot "$copy"

  sql_at shop -e 'CREATE TABLE one (id INT PRIMARY KEY); CREATE TABLE two (id INT PRIMARY KEY)'
  : >"$work/numbers"
  write_numbers 2>/dev/null &
  writes=$!
  expect "shop: transactions are written" more_written 500 || return
  expect "shop: a snapshot meanwhile" aurora snapshot shop Before.v2 || return
  more_written 200
  expect "shop: the storage keeps it, too" wait_until 60 "a VolumeSnapshot" is_copied Before.v2 || return
  rm -f "$work/writing"
  wait "$writes"
  copy=$(copy_of_snapshot Before.v2) moment="$(field shop '.status.snapshots[?(@.name=="Before.v2")].time') + 1 second"
  expect "shop: it is deleted" delete_cluster shop
  expect "shop: its volumes are lost" k delete pvc --all --timeout=60s

  k apply -f - <<<"$(manifest shop "{instances: 2, bootstrap: {volumeSnapshot: $copy}, $own}")" >/dev/null
  expect "shop is Ready again" becomes_ready shop || return
  open_and_reached shop
  expect "shop: what had been acknowledged when the snapshot was made, and nothing later" as_it_was shop "$moment"
  expect "shop: $(condition_of shop Bootstrapped message)" test -n "$(field shop .status.bootstrapTime)"
  expect "shop: deletion leaves only the volumes" delete_cluster shop
  k apply -f - <<<"$(manifest shop "{instances: 2, bootstrap: {volumeSnapshot: $copy}, $own}")" >/dev/null
  expect "shop: another one does not take them over" wait_until 30 "the condition Bootstrapped" says shop Bootstrapped "belongs to a previous cluster"
  expect "shop: it is deleted" delete_cluster shop
}
refused_by_kubernetes() { # WORDS ARGUMENTS...
  local said
  ! said=$(k "${@:2}" 2>&1) && grep -oF -- "$1" <<<"$said"
}
