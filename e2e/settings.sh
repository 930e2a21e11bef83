# shellcheck shell=bash disable=SC2154
# Pod settings and reserved names, sourced by run.sh: a cluster with an OpenShift-style user ID and sidecars.

ARBITRARY_USER=1000660000

# The sidecar is never pulled: it has the database container's image, or one that does not exist.
sidecar_template() { # sidecar-image
  cat <<X
{podSecurityContext: {runAsUser: $ARBITRARY_USER, fsGroup: $ARBITRARY_USER},
  env: [{name: GREETING, value: hello}],
  volumes: [{name: shared, emptyDir: {}}],
  volumeMounts: [{name: shared, mountPath: /shared}],
  sidecars: [{name: agent, image: "$1", imagePullPolicy: Never, resources: {requests: {cpu: 0.01}},
    command: [bash, -c, "echo sidecar >/out/note; trap exit TERM; sleep 1d & wait"],
    volumeMounts: [{name: shared, mountPath: /out}]}]}
X
}
apply_sidecar_cluster() { # image of the instances' sidecar
  manifest pods "{instances: 2, backtrackWindow: 1h, storage: {nodes: 3, size: 1Gi},
  instanceTemplate: $(sidecar_template "$1"), storageTemplate: $(sidecar_template "$image")}" | k apply -f - >/dev/null
}
has_pod_settings() { # pod: `kubectl exec` selects the database container
  local found
  # shellcheck disable=SC2016 # The shell in the pod expands these.
  found=$(k exec "$1" -- bash -c 'echo "$(id -u) $GREETING $(cat /shared/note /proc/1/comm | xargs)"')
  echo "$found"
  [ "$found" = "$ARBITRARY_USER hello sidecar borealis-node" ]
}
condition_contains() { [[ $(field "$1" ".status.conditions[?(@.type==\"$2\")]") == *"$3"* ]]; }
reports_condition() { # cluster type text
  wait_until 90 "the condition $2 of $1 contains $3" condition_contains "$@" \
    && field "$1" ".status.conditions[?(@.type==\"$2\")].message"
}
kill_spares_the_sidecar() {
  local writer
  writer=$(field pods .status.writer)
  "$work/kubectl-aurora" -n "$namespace" break kill "$writer" || return 1
  restart_counts_are() { [ "$(k get pod "$writer" -o jsonpath='{.status.containerStatuses[*].restartCount}')" = "$1" ]; }
  # The kubelet lists the containers by name: agent, then instance.
  wait_until 60 "only the database container has restarted" restart_counts_are "0 1" && becomes_ready pods
}
missing_sidecar_image_stalls_the_update() {
  apply_sidecar_cluster localhost/missing:1 && reports_condition pods Updating localhost/missing:1 \
    && from_pod pods ping pods-cluster:3306 >/dev/null
}
corrected_sidecar_ends_the_update() {
  apply_sidecar_cluster "$image" && reports_condition pods Updating UpToDate >/dev/null && becomes_ready pods
}
misspelled_sidecar_field_is_reported() {
  manifest typo '{instanceTemplate: {sidecars: [{name: a, image: a, comand: [sh]}]}}' | k apply -f - >/dev/null \
    && reports_condition typo Ready "sidecars[0].comand: unknown field"
}
archive_name_is_reserved() {
  manifest pods-storage-log '{}' | k apply -f - >/dev/null && reports_condition pods-storage-log Ready "archive of cluster pods" \
    && ready pods
}

settings() {
  local pod
  expect "settings: a reserved variable is refused" refused "this variable name is reserved" \
    "$(manifest bad '{instanceTemplate: {env: [{name: BOREALIS_ZONE, value: a}]}}')"
  expect "settings: a reserved volume is refused" refused "this volume name is reserved" \
    "$(manifest bad '{storageTemplate: {volumes: [{name: data, emptyDir: {}}]}}')"
  expect "settings: a reserved path is refused" refused "mountPath must be" \
    "$(manifest bad '{storageTemplate: {volumeMounts: [{name: a, mountPath: /data/a}]}}')"
  expect "settings: a reserved container is refused" refused "this container name is reserved" \
    "$(manifest bad '{instanceTemplate: {sidecars: [{name: instance, image: a}]}}')"
  expect "settings: a misspelled field of a sidecar is reported" misspelled_sidecar_field_is_reported
  apply_sidecar_cluster "$image"
  expect "settings: a cluster with an arbitrary user ID and sidecars is Ready" becomes_ready pods || return
  expect "settings: a client writes" from_pod pods setup pods-cluster:3306
  for pod in pods-0 pods-storage-0 pods-storage-log-0; do
    expect "settings: $pod has the user, the variable and the volume" wait_until 60 "$pod has its settings" has_pod_settings "$pod"
  done
  expect "settings: the name of the archive is reserved" archive_name_is_reserved
  expect "settings: break kill restarts only the database container" kill_spares_the_sidecar
  expect "settings: a sidecar that cannot start stalls the update" missing_sidecar_image_stalls_the_update
  expect "settings: correcting the sidecar ends the update" corrected_sidecar_ends_the_update
}
