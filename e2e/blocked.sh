# shellcheck shell=bash disable=SC2154
# Clusters whose pods or volumes are blocked: the conditions must give Kubernetes' reason, and the remedy that they
# name must work. Sourced by run.sh; uses functions of life.sh, back.sh and volumes.sh.

blocked_apply() { # NAME FIELDS [STORAGE_FIELDS]
  k apply -f - <<<"$(manifest "$1" "{instances: 1, storage: {nodes: 3, size: 1Gi, ${3:-}}, $2}")" >/dev/null
}
blocked_patch() { k patch auroracluster "$1" --type merge -p "{\"spec\":$2}" >/dev/null; }
blocked_has() { [[ $(condition_of "$1" "$2" reason) == "$3" && $(condition_of "$1" "$2" message) == *"$4"* ]]; }
blocked_reports() { # CLUSTER CONDITION REASON TEXT
  local result=0
  wait_until 60 "$2 of $1 is $3 and mentions '$4'" blocked_has "$@" || result=1
  condition_of "$1" "$2" message
  return $result
}

blocked_missing_class() {
  blocked_apply classless '' 'storageClassName: absent' || return 1
  blocked_reports classless Ready VolumeNotBound 'storageclass.storage.k8s.io "absent" not found' || return 1
  [ "$(condition_of classless Resizing reason)" = VolumeNotBound ] && k delete auroracluster classless --timeout=60s >/dev/null
}
blocked_leftover_claims() { # after blocked_missing_class
  local command
  blocked_apply classless 'backtrackWindow: 1h' || return 1
  blocked_reports classless Ready VolumeNotBound 'pod/classless-storage-2' || return 1
  command=$(aurora status classless | grep -o -m 1 'kubectl delete [^`]*')
  [ -n "$command" ] && $command && becomes_ready classless
}

blocked_pod_quota() {
  k create quota blocked --hard=limits.memory=100Gi >/dev/null && blocked_apply shop 'backtrackWindow: 1h' || return 1
  blocked_reports shop Ready PodCreationRefused 'must specify limits.memory' || return 1
  local limits='{"resources":{"limits":{"memory":"512Mi"}}}'
  blocked_patch shop "{\"instanceTemplate\":$limits,\"storageTemplate\":$limits}" && becomes_ready shop
}
blocked_scheduling() {
  blocked_patch shop '{"instanceTemplate":{"nodeSelector":{"absent":"label"}}}' || return 1
  blocked_reports shop Ready PodUnschedulable "node affinity/selector" || return 1
  blocked_patch shop '{"instanceTemplate":{"nodeSelector":null}}' && becomes_ready shop
}
blocked_archive_records() {
  [ "$(k get pod shop-storage-log-0 -o jsonpath='{.spec.containers[0].image}')" = "$image" ] && restorable
}
blocked_image() { # The name is invalid, so the kubelet contacts no registry.
  blocked_patch shop '{"image":"localhost/Invalid:name"}' || return 1
  blocked_reports shop Ready ImagePullFailed InvalidImageName || return 1
  blocked_reports shop Backtrack ArchiveTrouble 'cannot pull the image of pod shop-storage-log-0' || return 1
  blocked_patch shop "{\"image\":\"$image\"}" || return 1
  wait_until 90 "the archive runs the corrected image" blocked_archive_records && becomes_ready shop
}

blocked_archive_request_is() { [ "$(k get pvc data-shop-storage-log-0 -o jsonpath='{.spec.resources.requests.storage}')" = "$1" ]; }
blocked_archive_template_is() {
  [ "$(k get statefulset shop-storage-log -o jsonpath='{.spec.volumeClaimTemplates[0].spec.resources.requests.storage} {.status.readyReplicas}')" = "$1 1" ]
}
blocked_oversized_volumes() { # No driver expands these volumes, so enlarge_volumes acts as one.
  local before
  wait_until 60 "the update has finished" test_condition Updating False || return 1
  before=$(pods_and_uids)
  set_size 200Ti >/dev/null && wait_until 30 "the archive requests 400Ti" blocked_archive_request_is 400Ti || return 1
  set_size 20Gi && wait_until 30 "the archive requests 40Gi" blocked_archive_request_is 40Gi || return 1
  blocked_patch shop '{"storage":{"archiveSize":"50Gi"}}' || return 1
  wait_until 30 "the archive requests 50Gi" blocked_archive_request_is 50Gi && enlarge_volumes 50Gi || return 1
  wait_until 30 "the archive's StatefulSet has the new size" blocked_archive_template_is 50Gi || return 1
  wait_until 30 "all volumes have grown" test_condition Resizing False || return 1
  diff <(xargs -n 1 <<<"$before") <(pods_and_uids | xargs -n 1) || return 1
  refused_by_kubernetes 'archiveSize cannot be less' patch ac shop --type merge -p '{"spec":{"storage":{"archiveSize":"45Gi"}}}'
}

blocked_source_deleted() { # The clone's pods cannot be scheduled until its source is gone.
  local source='bootstrap: {pointInTime: {cluster: shop}}'
  blocked_apply copy "$source, storageTemplate: {nodeSelector: {absent: label}}" || return 1
  blocked_reports copy Ready PodUnschedulable "node affinity/selector" || return 1
  k delete auroracluster shop --timeout=60s >/dev/null && blocked_reports copy Ready SourceUnavailable 'shop was deleted'
}
blocked_replace_clone() { # CLUSTER MANIFEST: the manifest lacks the time that the operator has filled in.
  local time
  time=$(field "$1" .status.bootstrapTime)
  [ -n "$time" ] && k replace -f - <<<"$2" && [ "$(field "$1" .status.bootstrapTime)" = "$time" ]
}
blocked_clone_keeps_its_time() { # after blocked_source_deleted
  local time
  time=$(field copy .spec.bootstrap.pointInTime.time)
  blocked_replace_clone copy "$(manifest copy '{instances: 1, storage: {nodes: 3, size: 1Gi}, bootstrap: {pointInTime: {cluster: shop}}}')" || return 1
  blocked_has_time() { [ "$(field copy .spec.bootstrap.pointInTime.time)" = "$time" ]; }
  wait_until 30 "the operator has restored the time" blocked_has_time || return 1
  refused_by_kubernetes 'bootstrap cannot change' patch ac copy --type merge -p '{"spec":{"bootstrap":{"pointInTime":{"time":"2020-01-01T00:00:00Z"}}}}'
}

blocked() {
  expect "a missing StorageClass is reported" blocked_missing_class \
    && expect "Pending claims of a deleted cluster are reported, and the command removes them" blocked_leftover_claims
  k delete auroracluster classless --ignore-not-found --timeout=60s >/dev/null
  expect "a ResourceQuota that rejects the pods is reported" blocked_pod_quota
  k delete quota blocked >/dev/null
  expect "an unschedulable pod is reported" blocked_scheduling
  expect "a wrong image is reported, and the archive follows its correction" blocked_image
  if [ "$outside" = service ]; then
    kubectl patch storageclass local -p '{"allowVolumeExpansion":true}' >/dev/null
    expect "an excessive size can be lowered, and the archive's volume grows" blocked_oversized_volumes
    kubectl patch storageclass local -p '{"allowVolumeExpansion":false}' >/dev/null
  fi
  expect "a clone reports that its source was deleted" blocked_source_deleted \
    && expect "kubectl replace accepts the clone's manifest, and its time cannot change" blocked_clone_keeps_its_time
}
