# shellcheck shell=bash disable=SC2154
# `kubectl aurora watch`, `port-forward` and `break kill` during failovers, sourced by run.sh.

# in_background LOG ARGUMENTS...: starts a plugin command. The caller's shell stops the command when it exits.
in_background() {
  ln -sf "$target/borealis-operator" "$work/kubectl-aurora"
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
# stop_watch PID: stops `watch`, which must find all acknowledged rows.
stop_watch() {
  kill -INT "$1"
  wait "$1"
  local status=$?
  cat "$work/watch.log"
  [ "$status" = 0 ] && grep -qx 'Lost rows: 0' "$work/watch.log" && grep 'after a gap' "$work/watch.log" | tail -n 1
}

# watched_failover CLUSTER REASON FAULT...: `watch` and `port-forward` follow the cluster endpoint to the new writer.
watched_failover() {
  local cluster=$1 reason=$2 old new watch_pid port password
  old=$(field "$cluster" .status.writer)
  password=$(k get secret "$cluster-admin" -o jsonpath='{.data.password}' | base64 -d)
  in_background forward.log port-forward "$cluster" cluster --port 0
  in_background watch.log watch "$cluster"
  watch_pid=$!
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
  has_printed watch.log "writing to $new after a gap" && stop_watch "$watch_pid"
}

# watched_crash CLUSTER: in multi-master mode, `watch` continues on the next instance of its list.
watched_crash() {
  local watch_pid
  in_background watch.log watch "$1" "$1-2" "$1-0"
  watch_pid=$!
  has_printed watch.log "writing to $1-2" && aurora break kill "$1-2" || return 1
  has_printed watch.log "writing to $1-0 after a gap" && stop_watch "$watch_pid"
}
