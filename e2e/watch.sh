# shellcheck shell=bash disable=SC2154
# `kubectl aurora watch`, `port-forward` and `break kill` during failovers, sourced by run.sh.

# How much longer than a plain client's gap that of `watch` may be. It allows for a retried connection on a busy host.
WATCH_EXTRA_GAP_MS=750

# in_background LOG ARGUMENTS...: starts a plugin command. The caller's shell stops the command when it exits.
in_background() {
  : >"$work/$1"
  "$work/kubectl-aurora" -n "$namespace" "${@:2}" >"$work/$1" 2>&1 &
  trap 'jobs -p | xargs -r kill 2>/dev/null' EXIT
}
has_printed() { # LOG PATTERN
  wait_until 30 "$1 has a line with \"$2\"" grep -qE "$2" "$work/$1" || {
    cat "$work/$1"
    return 1
  }
}
# start_plain_client CLUSTER SERVICE...: writes through the Services as an application does, until stop_watch.
start_plain_client() {
  local service addresses=''
  for service in "${@:2}"; do addresses+=,$(outside_address "$service"); done
  : >"$work/plain.log"
  exec 4> >(
    while read -r line; do export "${line?}"; done < <(credentials "$1")
    exec "$target/e2e-client" watch "${addresses#,}" "$(now_ms)" >"$work/plain.log" 2>&1
  )
  has_printed plain.log '^warm'
}
# stop_watch PID INSTANCE: stops `watch`, which must find all acknowledged rows. Its gap before the first write to INSTANCE
# must not include the second that a tunnel takes to report a closed connection.
stop_watch() {
  local status gap plain_gap
  kill -INT "$1"
  wait "$1"
  status=$?
  exec 4>&-
  cat "$work/watch.log"
  [ "$status" = 0 ] && grep -qx 'Lost rows: 0' "$work/watch.log" && has_printed plain.log '^acknowledged .* lost 0 ' || return 1
  gap=$(grep -m 1 -oP "writing to $2 after a gap of \K\d+" "$work/watch.log")
  plain_gap=$(grep -oP 'break_ms \K\d+' "$work/plain.log")
  echo "a gap of $gap ms in watch, and of $plain_gap ms in a plain client"
  [ "$gap" -lt $((plain_gap + WATCH_EXTRA_GAP_MS)) ]
}

# watched_failover CLUSTER REASON FAULT...: `watch` and `port-forward` follow the cluster endpoint to the new writer.
# `watch_option` is passed to `watch`.
watched_failover() {
  local cluster=$1 reason=$2 old new watch_pid port password
  old=$(field "$cluster" .status.writer)
  password=$(k get secret "$cluster-admin" -o jsonpath='{.data.password}' | base64 -d)
  in_background forward.log port-forward "$cluster" cluster --port 0
  in_background watch.log watch "$cluster" ${watch_option:+"$watch_option"}
  watch_pid=$!
  start_plain_client "$cluster" "$cluster-cluster" || return 1
  has_printed forward.log 127.0.0.1 && has_printed watch.log "writing to $old" || return 1
  port=$(grep -oP '127.0.0.1:\K\d+' "$work/forward.log")
  forwarded_to() { MYSQL_PWD=$password mysql --protocol=tcp -h 127.0.0.1 -P "$port" -u admin -Ne 'SELECT @@aurora_server_id'; }
  [ "$(forwarded_to)" = "$old" ] || return 1
  "${@:3}" && new_writer "$cluster" "$old" "$reason" || return 1
  new=$(field "$cluster" .status.writer)
  [ "$(forwarded_to)" = "$new" ] || {
    cat "$work/forward.log"
    return 1
  }
  has_printed watch.log "writing to $new after a gap" && stop_watch "$watch_pid" "$new"
}

# watched_crash CLUSTER FIRST NEXT: in multi-master mode, `watch` continues on the next instance of its list.
watched_crash() {
  local watch_pid
  in_background watch.log watch "$@"
  watch_pid=$!
  start_plain_client "$1" "$2" "$3" && has_printed watch.log "writing to $2" && aurora break kill "$2" || return 1
  has_printed watch.log "writing to $3 after a gap" && stop_watch "$watch_pid" "$3"
}

# watch_verifies_server CLUSTER: `watch` connects to a Service's address only if the Secret's CA has signed the certificate there.
watch_verifies_server() {
  local ca output
  set_ca() { k patch secret "$1-admin" --type merge -p "{\"data\": {\"ca.crt\": \"$2\"}}"; }
  output=$(aurora watch "$1" "$1-0" --duration 1s 2>&1)
  echo "$output"
  [[ $output == *'Lost rows: 0' && $output != *port-forward* ]] || return 1
  ca=$(k get secret "$1-admin" -o jsonpath='{.data.ca\.crt}')
  set_ca "$1" "$(k get configmap kube-root-ca.crt -o jsonpath='{.data.ca\.crt}' | base64 -w 0)" || return 1
  output=$(aurora watch "$1" "$1-0" --duration 1s 2>&1)
  set_ca "$1" "$ca"
  echo "$output"
  [[ $output == *port-forward*'Lost rows: 0' ]]
}
