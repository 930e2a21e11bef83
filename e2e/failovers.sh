# shellcheck shell=bash disable=SC2154,SC2034
# Measured failovers, sourced by run.sh: FAILOVERS of each fault, on e2e/cluster, whose machines can be lost. A client
# outside writes a row every few milliseconds through the cluster endpoint; what counts is the longest time without an
# acknowledged write between the fault and the cluster's being whole again. In a third of the lost machines the
# operator's leader is on the one that is lost. The faults named multi-* affect one of three multi-master writers, and
# what counts is the longest gap between two acknowledged writes on the other two. They use functions of timed_faults.sh.

FAULTS=(delete force kill pause cut node multi-delete multi-kill multi-pause)

node_of() { k get pod "$1" -o jsonpath='{.spec.nodeName}'; }
leader_node() {
  local holder
  holder=$(kubectl -n "$system" get lease borealis-operator -o jsonpath='{.spec.holderIdentity}')
  kubectl -n "$system" get pod "$holder" -o jsonpath='{.spec.nodeName}'
}
# process_of POD: the database server in it, as this machine sees it.
process_of() {
  local uid pid
  uid=$(k get pod "$1" -o jsonpath='{.metadata.uid}')
  for pid in $(pgrep -f '^borealis-node instance'); do
    if grep -qE "$uid|${uid//-/_}" "/proc/$pid/cgroup" 2>/dev/null; then
      echo "$pid"
      return
    fi
  done
  return 1
}
# Epoch, writer and whether all is well, always as they are now, from one process: asking again and again would take a
# third of the machine.
follow_shop() {
  local path='{.status.epoch} {.status.writer} {.status.conditions[?(@.type=="Ready")].status}'
  k get auroracluster shop --watch -o jsonpath="$path{\"\n\"}" >"$work/shop" 2>&1 &
  follower=$!
}
shop_is() { tail -n 1 "$work/shop"; }
# whole_after EPOCH: a newer writer, and everything has been ready for a second.
whole_after() {
  local epoch ready
  read -r epoch _ ready < <(shop_is)
  [ "${epoch:-0}" -gt "$1" ] && [ "$ready" = True ] && [ -z "$(find "$work/shop" -newermt "-1 second")" ]
}
# Kubernetes and the operator report a lost node's pods as ready for some seconds, so this asks each pod itself.
pods_respond() {
  local urls='jsonpath={range .items[*]}http://{.status.podIP}:8080/readyz{"\n"}{end}'
  {
    k get pods -l app.kubernetes.io/instance=shop -o "$urls"
    kubectl -n "$system" get pods -l app.kubernetes.io/name=borealis-operator -o "$urls"
  } | xargs curl --fail --fail-early --silent --max-time 1
}

# writer_beside_leader yes|no: has the writer hand over, where it must, so that the operator's leader is on its machine
# or is not.
writer_beside_leader() {
  local leader instance epoch writer
  leader=$(leader_node)
  beside() { if [ "$(node_of "$1")" = "$leader" ]; then echo yes; else echo no; fi; }
  read -r epoch writer _ < <(shop_is)
  [ "$(beside "$writer")" != "$1" ] || return 0
  for instance in shop-0 shop-1 shop-2; do
    [ "$(beside $instance)" = "$1" ] || continue
    k annotate auroracluster shop "borealis.dev/failover-to=$instance" >/dev/null
    wait_until 30 "$instance writes" whole_after "$epoch"
    return
  done
  echo "where the operator's leader is, $leader, there is no instance"
  return 1
}

# break_writer FAULT POD: breaks it; mend_writer FAULT POD ends what does not end by itself.
# The caller's `machine` keeps the pod's node, because the operator moves the pod off a node that stays lost.
break_writer() {
  machine=$(node_of "$2")
  case $1 in
    delete) k delete pod "$2" --wait=false ;;
    force) k delete pod "$2" --grace-period=0 --force ;;
    kill) kill -KILL "$(process_of "$2")" ;;
    pause) stopped=$(process_of "$2") && kill -STOP "$stopped" ;;
    cut) "$here/cluster/cluster.sh" cut "${machine#bnode}" ;;
    node) "$here/cluster/cluster.sh" kill "${machine#bnode}" ;;
  esac >/dev/null 2>&1 4>&-
}
mend_writer() {
  case $1 in
    delete | force) ;;
    # A new pod: Kubernetes starts a container that falls again and again later each time.
    kill) k delete pod "$2" --wait=false ;;
    pause) kill -CONT "$stopped" ;;
    cut) "$here/cluster/cluster.sh" mend "${machine#bnode}" ;;
    node) "$here/cluster/cluster.sh" start "${machine#bnode}" ;;
  esac >/dev/null 2>&1 4>&- # What is started here must not keep the client's input open.
}

# What tells why nobody writes.
what_is_known() {
  local pod
  k get endpointslices shop-cluster -o jsonpath='{.metadata.labels}{"\n"}{.endpoints}{"\n"}'
  for pod in $(k get pods -l app.kubernetes.io/instance=shop -o jsonpath='{range .items[*]}{.metadata.name}/{.status.podIP} {end}'); do
    echo "$pod $(curl -sS --max-time 1 "http://${pod#*/}:8080/v1/status" 2>&1 | cut -c 1-400)"
  done
  kubectl -n "$system" logs -l app.kubernetes.io/name=borealis-operator --tail=8 --prefix 2>&1 | cut -c 1-300
}

# one_failover FAULT BESIDE: adds a line to $work/failovers: fault, milliseconds, beside the leader or not ("-": no
# matter).
one_failover() {
  local began broken old epoch milliseconds machine
  [ "$2" = - ] || writer_beside_leader "$2" || return 1
  read -r epoch old _ < <(shop_is)
  began=$(now_ms)
  after() { awk -v began="$1" '$1 == "break" && $3 >= began { if ($2 > most) most = $2; n++ } END { if (n) print most; exit !n }' "$work/watch"; }
  break_writer "$1" "$old" || {
    echo "could not $1 $old"
    return 1
  }
  # Where nothing can be written from now on, a break that has ended before was another.
  case $1 in pause | cut | node) broken=$(now_ms) ;; *) broken=$began ;; esac
  wait_until 40 "writes after $1 of $old" after "$broken" || {
    tail -n 5 "$work/watch"
    what_is_known
    mend_writer "$1" "$old"
    return 1
  }
  mend_writer "$1" "$old"
  # Not another name: whoever comes back soon may be elected again.
  has_recovered() { whole_after "$epoch" && pods_respond; }
  wait_until 120 "shop is whole after $1 of $old" has_recovered || return 1
  milliseconds=$(after "$began")
  echo "$1 $milliseconds $2" | tee -a "$work/failovers"
}

# some_failovers FAULT COUNT: fails if a row is lost or the worst is too long.
some_failovers() {
  local fault=$1 count=$2 number beside lost=0 failed=0
  : >"$work/watch"
  local address
  address=$(outside_address shop-cluster)
  exec 4> >(
    while read -r line; do export "${line?}"; done < <(credentials shop)
    exec "$target/e2e-client" watch "$address" "$(now_ms)" >"$work/watch" 2>&1
  )
  local client=$!
  writes() { grep -q '^warm' "$work/watch"; }
  wait_until 30 "some hundred writes" writes || return 1
  for ((number = 0; number < count; number++)); do
    beside=-
    case $fault in cut | node)
      beside=no
      [ $((number % 3)) = 0 ] && beside=yes
      ;;
    esac
    one_failover "$fault" "$beside" || {
      failed=1
      break
    }
  done
  exec 4>&-
  wait "$client" || failed=1
  lost=$(sed -n 's/^acknowledged [0-9]* lost \([0-9]*\).*/\1/p' "$work/watch")
  echo "$fault ${lost:-unknown}" >>"$work/lost"
  # What the application was told meanwhile.
  sed -nE 's/^(refused|broken) [0-9]+ /\1: /p' "$work/watch" | sort | uniq -c | sort -rn | head -n 5
  tail -n 1 "$work/watch"
  [ "$failed" = 0 ] && [ "$lost" = 0 ]
}

# writer_losses FAULT COUNT: fails if a row is lost or a write fails on one of the other writers.
writer_losses() {
  local number instance uid gap machine lost=0 client_inputs=() client_pids=()
  is_back() { ready orders && { [ "$1" = multi-pause ] || [ "$(k get pod orders-0 -o jsonpath='{.metadata.uid}')" != "$uid" ]; }; }
  is_missing() { ! ready orders; }
  for ((number = 0; number < $2; number++)); do
    uid=$(k get pod orders-0 -o jsonpath='{.metadata.uid}') gap=0
    for instance in orders-{0,1,2}; do start_client orders "$instance" || return 1; done
    break_writer "${1#multi-}" orders-0 && wait_until 60 "orders-0 is missing" is_missing \
      && mend_writer "${1#multi-}" orders-0 && wait_until 120 "orders-0 is back" is_back "$1" \
      && wait_until 60 "orders-0 responds" from_outside orders orders-0 ping || return 1
    stop_clients || {
      tail -n 3 "$work"/orders-?.out
      return 1
    }
    for instance in orders-{0,1,2}; do lost=$((lost + $(client_figure "$instance" lost))); done
    for instance in orders-{1,2}; do
      ! grep -E '^(refused|broken) ' "$work/$instance.out" || return 1
      gap=$(printf '%s\n' "$gap" "$(client_figure "$instance" longest_gap_ms)" | sort -n | tail -n 1)
    done
    echo "$1 $gap -" | tee -a "$work/failovers"
  done
  echo "$1 $lost" >>"$work/lost"
}

failovers() {
  [ "$own" = 1 ] || [ "$outside" = service ] || {
    say "left out: machines can be lost in e2e/cluster only"
    return
  }
  local fault began=$SECONDS
  expect "shop is Ready" apply_example single-master shop || return
  expect "shop: a table is made" from_pod shop setup shop-cluster:3306
  : >"$work/failovers"
  : >"$work/lost"
  local follower
  follow_shop
  for fault in ${FAILOVER_FAULTS:-${FAULTS[@]}}; do
    [[ $fault == multi-* ]] || expect "shop: failovers by $fault" some_failovers "$fault" "${FAILOVERS:-1}"
  done
  kill "$follower"
  expect "shop: deletion leaves only the volumes" delete_cluster shop
  free_volumes
  expect "orders is Ready" apply_example multi-master orders || return
  expect "orders: a table is made" from_pod orders setup orders-0:3306
  for fault in ${FAILOVER_FAULTS:-${FAULTS[@]}}; do
    [[ $fault != multi-* ]] || expect "orders: the other writers continue after $fault" writer_losses "$fault" "${FAILOVERS:-1}"
  done
  expect "the failovers were quick enough" python3 "$here/failovers.py" "$work/failovers" "$work/lost" \
    $((SECONDS - began)) ${FAILOVER_DOCS:+"$FAILOVER_DOCS"}
  expect "orders: deletion leaves only the volumes" delete_cluster orders
}
