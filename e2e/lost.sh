# shellcheck shell=bash disable=SC2154
# All disks are lost, and the cluster comes back from an object store; sourced by run.sh, after back.sh.

store_address=10.91.0.1:8333 # Of this machine, as pods of e2e/cluster reach it.
store_user=for-this-test store_password=only-this-one

start_store() { # its disk outlives it
  local address=${store_address%:*}
  mkdir -p "$work/store"
  printf '{"identities": [{"name": "test", "credentials": [{"accessKey": "%s", "secretKey": "%s"}], "actions": ["Admin"]}]}' \
    "$store_user" "$store_password" >"$work/store.json"
  "$seaweedfs/weed" server -s3 -ip="$address" -ip.bind="$address" -dir="$work/store" -s3.config="$work/store.json" \
    -s3.port.iceberg=0 -master.volumeSizeLimitMB=64 -volume.max=20 >>"$work/weed.log" 2>&1 &
  store_process=$!
}
stop_store() { # at once: to end in order takes it half a minute
  kill -KILL "$store_process"
  wait "$store_process" 2>/dev/null
}
makes_bucket() {
  [[ $(curl --silent --max-time 5 --output /dev/null --write-out '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 \
    --user "$store_user:$store_password" --request PUT "http://$store_address/backups") =~ 200|409 ]]
}
store_keys() { # SECRET PASSWORD
  k create secret generic "$1" --from-literal=AWS_ACCESS_KEY_ID="$store_user" --from-literal=AWS_SECRET_ACCESS_KEY="$2" >/dev/null
}
store_of() { echo "s3: {bucket: backups, prefix: tests, endpoint: \"http://$store_address\", secretName: $1}"; }
# stored_until MILLISECONDS: the archive has put everything up to then into the store.
stored_until() {
  k get --raw "/api/v1/namespaces/$namespace/pods/shop-storage-log-0:8080/proxy/v1/status" \
    | python3 -c 'import json, sys; sys.exit((json.load(sys.stdin)["store"]["latest_restorable_time"] or 0) <= int(sys.argv[1]))' "$1"
}
snapshot_is_stored() { # NAME
  curl --silent --max-time 5 --aws-sigv4 aws:amz:us-east-1:s3 --user "$store_user:$store_password" \
    "http://$store_address/backups?list-type=2&prefix=tests%2Fshop%2F" | grep -qF "/snapshots/$1<"
}
is() { [ "$(condition_of "$1" "$2" status)" = "$3" ]; }   # CLUSTER CONDITION STATUS
says() { [[ $(condition_of "$1" "$2" message) =~ $3 ]]; } # CLUSTER CONDITION WORDS

lost() {
  [ "$outside" = service ] || {
    say "left out: only pods of e2e/cluster are known to reach a store on this machine"
    return
  }
  find_seaweedfs "$(dirname "$target")/seaweedfs" || {
    skipped "SeaweedFS is not available" || flunk "SeaweedFS is available"
    return
  }
  start_store
  lost_and_found
  stop_store
}
lost_and_found() {
  local moment kept own from writes storage='storage: {nodes: 3, size: 1Gi}'
  expect "the store has a bucket" wait_until 60 "a bucket" makes_bucket || return
  own="backup: {store: {$(store_of keys)}}, $storage"
  k apply -f - <<<"$(manifest shop "{instances: 1, $own}")" >/dev/null
  expect "shop is Ready without the store's keys" becomes_ready shop || return
  expect "shop: and says that they are missing" wait_until 60 "the condition Backup" says shop Backup "no credentials"
  store_keys keys "$store_password"
  # A changed pod has its Secrets looked at now, not within a minute or two.
  k annotate pod shop-storage-log-0 test/keys=given >/dev/null
  open_and_reached shop
  expect "shop: with them its history is in the store" wait_until 150 "the condition Backup" is shop Backup True || return
  sql_at shop -e 'CREATE TABLE one (id INT PRIMARY KEY); CREATE TABLE two (id INT PRIMARY KEY)'
  : >"$work/numbers"
  write_numbers 2>/dev/null &
  writes=$!
  expect "shop: transactions are written" more_written 500 || return
  expect "shop: a snapshot meanwhile" aurora snapshot shop monday || return
  kept="$(field shop '.status.snapshots[?(@.name=="monday")].time') + 1 second"
  more_written 100
  expect "shop: it is in the store" wait_until 60 "a snapshot there" snapshot_is_stored monday
  stop_store
  expect "shop: the store is missed" wait_until 90 "the condition Backup" is shop Backup False
  moment=$(now_utc)
  expect "shop: and nobody waits for it" more_written 500
  start_store
  expect "shop: it has all once it is back" wait_until 90 "the store has caught up" stored_until "$(now_ms)"
  rm -f "$work/writing"
  wait "$writes"
  expect "shop: the last transactions are there, too" wait_until 90 "the last chunk" stored_until "$(now_ms)"
  expect "shop: it is deleted" delete_cluster shop
  free_volumes

  k apply -f - <<<"$(manifest shop "{instances: 2, $own, bootstrap: {store: {}}}")" >/dev/null
  expect "shop is Ready again, though all its disks were lost" becomes_ready shop || return
  open_and_reached shop
  expect "shop: with all that had been acknowledged" all_of_it shop
  expect "shop: $(condition_of shop Bootstrapped message)" test -n "$(field shop .status.bootstrapTime)"

  store_keys wrong-keys wrong
  from="instances: 1, $storage, bootstrap: {store: {cluster: shop, time: \"$moment\""
  k apply -f - <<<"$(manifest try "{$from, $(store_of wrong-keys)}}}")" >/dev/null
  expect "try: the store refuses wrong keys" wait_until 60 "the condition Bootstrapped" says try Bootstrapped "denied access"
  expect "try: it is deleted" delete_cluster try
  k apply -f - <<<"$(manifest try "{$from, $(store_of keys)}}}")" >/dev/null
  expect "try is Ready with the right ones" becomes_ready try || return
  open_and_reached try
  expect "try: what had been acknowledged at the moment, and nothing later" as_it_was try "$moment"
  expect "try: deletion leaves only the volumes" delete_cluster try
  k apply -f - <<<"$(manifest named "{instances: 1, $storage, bootstrap: {store: {cluster: shop, snapshot: monday, $(store_of keys)}}}")" >/dev/null
  expect "named is Ready, from a snapshot in the store" becomes_ready named || return
  open_and_reached named
  expect "named: what had been acknowledged when it was made, and nothing later" as_it_was named "$kept"
  expect "named: deletion leaves only the volumes" delete_cluster named
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}
