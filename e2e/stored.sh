# shellcheck shell=bash disable=SC2154
# What each release has stored, opened by today's on Kubernetes, sourced by run.sh. The volumes, questions and answers are those
# of node/tests/released; they are put where the storage nodes' claims lead.

releases=(f42e9e9 07946d1 4134f1c b1a5f53 352d208 953ef06 2c793b6)
released=$root/node/tests/released

# put_volumes RELEASE: a volume of each machine gets a storage node's folder, and the claim that this node will have.
put_volumes() {
  local node volume place
  rm -rf "$work/stored" && mkdir "$work/stored" && tar -xJf "$released/$1.tar.xz" -C "$work/stored" || return 1
  for node in 0 1 2; do
    read -r volume place < <(kubectl get persistentvolumes -o jsonpath='{range .items[?(@.status.phase=="Available")]}{.metadata.name} {.spec.local.path}{"\n"}{end}' | grep "^bnode$((node + 1))-")
    cp -R "$work/stored/storage/stored-storage-$node/." "$place/" && chown -R 65532:65532 "$place" || return 1
    k apply -f - >/dev/null <<Y || return 1
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-stored-storage-$node, labels: {app.kubernetes.io/instance: stored}}
spec: {accessModes: [ReadWriteOnce], storageClassName: local, volumeName: $volume, resources: {requests: {storage: 1Gi}}}
Y
  done
}
# Those releases did not store which AUTO_INCREMENT values they had given out.
without_numbers() { sed -E 's/AUTO_INCREMENT=[0-9]+/AUTO_INCREMENT=/g'; }
answered() { # RELEASE INSTANCE
  local password
  password=$(credentials stored | sed -n 's/^BOREALIS_PASSWORD=//p')
  # A machine may need a moment until it routes a new service.
  wait_until 10 "the service $2 leads somewhere" mysql_at "$2" "$password" -e 'DO 0' || return 1
  mysql_at "$2" "$password" --force --default-character-set=utf8mb4 <"$released/$1.ask.sql" \
    | without_numbers | diff <(without_numbers <"$released/$1.answers") -
}
answered_everywhere() {
  local instance
  for instance in stored-0 stored-1; do answered "$1" $instance || return 1; done
}
outdated() { # of the writer: how many tables are yet to be stored anew
  kubectl get --raw "/api/v1/namespaces/$namespace/pods/$(field stored .status.writer):8080/proxy/v1/status" \
    | sed -nE 's/.*"outdated_tables":([0-9]+).*/\1/p'
}
brought_up_to_date() { [ "$(outdated)" = 0 ]; }
first_writer_deleted() { # while tables are stored anew, if it is quick enough
  local left
  writes() { [ -n "$(field stored .status.writer)" ]; }
  wait_until 60 "somebody writes" writes || return 1
  left=$(outdated)
  k delete pod "$(field stored .status.writer)" --grace-period=0 --force >/dev/null 2>&1
  echo "${left:-unknown} tables were left"
}

stored() {
  [ "$outside" = service ] || {
    say "left out: folders can be put into the volumes of e2e/cluster only"
    return
  }
  local release
  for release in "${releases[@]}"; do
    expect "a volume of $release is put into place" put_volumes "$release" || return
    k apply -f "$released/stored.yaml" >/dev/null
    [ "$release" != "${releases[0]}" ] || expect "$release: its first writer is force-deleted" first_writer_deleted
    expect "$release: it is served" becomes_ready stored || return
    expect "$release: every instance answers rightly at once" answered_everywhere "$release"
    expect "$release: all is brought up to date" wait_until 60 "no table is left" brought_up_to_date
    expect "$release: every instance still answers rightly" answered_everywhere "$release"
    expect "$release: deletion leaves only the volumes" delete_cluster stored
    free_volumes
  done
}
