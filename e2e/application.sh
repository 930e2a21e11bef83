# shellcheck shell=bash disable=SC2154
# The committed code and manifests of examples/order-service under each fault, sourced by run.sh. Uses functions of
# tools.sh and setup.sh. FAULT_HOLD_SECONDS is the duration of each fault.

application_directory=$root/examples/order-service
application_hold_seconds=${FAULT_HOLD_SECONDS:-15}
application_max_pause_seconds=4

application_load_image() {
  local name=localhost/order-service:dev
  if [ -n "$kind_name" ]; then
    docker build --quiet --tag $name "$application_directory" && kind load docker-image --name "$kind_name" $name
  else
    python3 "$root/packages/python_image.py" "$work/order-service.tar" $name "$application_directory" \
      && load_image "$work/order-service.tar"
  fi
}
application_create_cluster() { # EXAMPLE CLUSTER
  apply_example "$1" "$2" && open_to_outside "$2" && becomes_ready "$2"
}
application_sql() { # SERVICE SQL
  mysql_at "$1" "$(secret_value "${1%-*}-admin" password)" --connect-timeout=5 -NBe "$2" app
}

application_log() { k logs "deployment/$1" | tail -n "+$((${2:-0} + 1))"; } # VARIANT [LINES_TO_SKIP]
application_has_lines() { [ "$(application_log "$1" "$2" | grep -cE "$3")" -ge "${4:-1}" ]; }
application_wait_for_lines() { # VARIANT LINES_TO_SKIP PATTERN [COUNT]
  wait_until 60 "the $1 variant logs '$3'" application_has_lines "$@" && return
  application_log "$1" "$2"
  return 1
}
application_deploy() { # VARIANT CLUSTER PATTERN
  sed "s/orders-admin/$2-admin/" "$application_directory/$1.yaml" | k apply -f - >/dev/null \
    && application_wait_for_lines "$1" 0 "$3"
}
application_delete() { k delete deployments -l app=order-service --cascade=foreground --timeout=60s >/dev/null; }

application_verify() { k exec "deployment/$1" -- python3 service.py verify; } # VARIANT
# Checks the correct variant's whole run so far.
application_is_unharmed() {
  local log pause result
  log=$(application_log correct)
  pause=$(grep -o 'longest pause [0-9.]*' <<<"$log" | tail -n 1 | cut -d ' ' -f 3)
  # A restart would have reset the log and the longest pause.
  [ "$(k get pods -l variant=correct -o jsonpath='{.items[*].status.containerStatuses[*].restartCount}')" = 0 ] || {
    k logs deployment/correct --previous
    return 1
  }
  if [ -z "$pause" ] || grep -q FAILED <<<"$log" || awk "BEGIN { exit !($pause > $application_max_pause_seconds) }"; then
    echo "$log"
    echo "an order failed, or the longest pause exceeds $application_max_pause_seconds s"
    return 1
  fi
  result=$(application_verify correct) || {
    echo "$result"
    return 1
  }
  echo "longest pause so far $pause s; $(paste -sd ';' <<<"$result" | sed 's/;/; /g')"
}

# A fault rarely hits the short time between a commit and its reply, so a rule aims at it.
application_survives_lost_replies() {
  local lines
  lines=$(application_log correct | wc -l)
  application_sql orders-0 'ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON orders TIMES 3' \
    && application_wait_for_lines correct "$lines" 'is unavailable' || return 1
  lines=$(application_log correct | wc -l)
  application_wait_for_lines correct "$lines" 'orders on orders-0 orders-1 orders-2,' 2 \
    && application_sql orders-0 'ALTER SYSTEM END SIMULATION' >/dev/null && application_is_unharmed
}

# The correct variant has left orders-0 for at least REPORTS progress lines, and now uses all writers again.
application_has_returned() { # LINES_TO_SKIP REPORTS
  application_log correct "$1" | awk -v reports="$2" '
    /orders-0 is unavailable/ { has_left = 1 }
    has_left && /orders on/ && !/orders-0/ { reports-- }
    has_left && reports <= 0 && /orders-0 is available/ { has_recovered = 1 }
    has_recovered && /orders on orders-0 orders-1 orders-2,/ { has_returned = 1 }
    END { exit !has_returned }'
}
application_multi_master_fault() { # FAULT
  local correct_lines naive_lines reports=0 symptom='FAILED \(error[0-9 ]* 20(03|06|13)'
  correct_lines=$(application_log correct | wc -l) naive_lines=$(application_log naive | wc -l)
  if [ "$1" = delete ]; then
    k delete pod orders-0 --wait=false || return 1
  else
    # There is a progress line every two seconds. At least half of them must show the fault.
    reports=$((application_hold_seconds / 4)) symptom='NO ORDERS'
    aurora break "$1" orders-0 --for "${application_hold_seconds}s" || return 1
  fi
  wait_until $((application_hold_seconds + 90)) "the correct variant has left orders-0 and returned" \
    application_has_returned "$correct_lines" $reports || {
    application_log correct "$correct_lines"
    return 1
  }
  application_wait_for_lines naive "$naive_lines" "$symptom" $((reports > 0 ? reports : 1)) || return 1
  # The next fault must find the naive variant at work.
  application_wait_for_lines naive "$(application_log naive | wc -l)" 'orders on orders-0' \
    && becomes_ready orders && application_is_unharmed
}

application_single_master_fault() { # FAULT
  local writer lines
  writer=$(field shop .status.writer) lines=$(application_log correct | wc -l)
  if [ "$1" = delete ]; then
    k delete pod "$writer" || return 1
  else
    aurora break "$1" "$writer" --for "${application_hold_seconds}s" || return 1
  fi
  application_wait_for_lines correct "$lines" "orders on shop-[^${writer#shop-}]," || return 1
  # The old writer may still try to commit what it had received, so verify only after it has returned.
  wait_until $((application_hold_seconds + 90)) "$writer responds" application_sql "$writer" 'SELECT COUNT(*) FROM products' \
    && new_writer shop "$writer" 'Resigned|Disconnected|Silent' && application_is_unharmed
}

application_detects_damage() { # SQL EXPECTED_LINE
  local result
  application_sql shop-cluster "$1" || return 1
  ! result=$(application_verify correct 2>&1) && grep -x "$2" <<<"$result" && return
  echo "$result"
  return 1
}

application_multi_master() {
  local fault
  expect "orders is Ready" application_create_cluster multi-master orders || return
  expect "orders: the correct variant uses all writers" application_deploy correct orders 'orders on orders-0 orders-1 orders-2,' || return
  expect "orders: an order whose reply is lost is applied once" application_survives_lost_replies
  expect "orders: the naive variant uses one writer" application_deploy naive orders 'orders on orders-0,' || return
  for fault in delete keep-down freeze isolate; do
    expect "orders, $fault: the naive variant fails, and the correct one continues" application_multi_master_fault $fault
  done
  expect "orders: the correct variant has retried conflicts" application_wait_for_lines correct 0 ' retried,'
}
application_single_master() {
  local fault
  expect "shop is Ready" application_create_cluster single-master shop || return
  expect "shop: the correct variant uses the cluster endpoint" application_deploy correct shop 'orders on shop-' || return
  for fault in delete freeze; do
    expect "shop, $fault: the correct variant continues on the new writer" application_single_master_fault $fault
  done
  expect "verify detects an order that was applied twice" application_detects_damage \
    'UPDATE products SET stock = stock - 1 WHERE id = 1' 'Products whose stock does not match their orders: 1'
  expect "verify detects lost orders" application_detects_damage 'DELETE FROM orders WHERE product = 2' 'Lost orders: [1-9][0-9]*'
}
application() {
  if [ -z "$kind_name" ] && [ "$outside" != service ]; then
    skipped "the order service's image cannot be loaded into this Kubernetes cluster" || flunk "the order service is tested"
    return
  fi
  expect "the order service's image is built and loaded" application_load_image || return
  application_multi_master
  application_delete
  expect "orders: deletion leaves only the volumes" delete_cluster orders
  free_volumes
  application_single_master
  application_delete
}

application_check='(SELECT SUM(100000000 - stock) FROM products) = (SELECT SUM(quantity) FROM orders)'

verdicts_opt_in() { # CLUSTER
  k patch auroracluster "$1" --type merge -p '{"spec":{"parameters":{"borealis_application_tests":"ON"}}}' >/dev/null \
    && becomes_ready "$1"
}
verdicts_are() { # CLUSTER EXIT_CODE PROBLEMS OPTION...
  local code=0 problems
  aurora test "$1" --check "$application_check" -o json "${@:4}" >"$work/verdicts.json" 2>"$work/verdicts.txt" || code=$?
  problems=$(python3 -c 'import json, sys; print(*sorted({one["problem"] or "" for one in json.load(sys.stdin)["scenarios"]} - {""}))' <"$work/verdicts.json")
  cat "$work/verdicts.txt"
  [ "$code $problems" = "$2 $3" ] && becomes_ready "$1" >/dev/null
}
verdicts_leave_no_fault() {
  local pid
  "$work/kubectl-aurora" -n "$namespace" test orders --check "$application_check" --scenarios writer-loss --recovery-timeout 600 >/dev/null 2>&1 &
  pid=$!
  has_fault() { [ -n "$(field orders .status.faults)" ]; }
  has_no_fault() { ! has_fault; }
  wait_until 60 "the test keeps a writer down" has_fault
  local was_down=$? tunnels
  # A killed plugin cannot end its kubectl processes.
  tunnels=$(pgrep -P "$pid")
  kill -KILL "$pid"
  xargs -r kill <<<"$tunnels"
  [ "$was_down" = 0 ] && wait_until 25 "the fault has ended" has_no_fault && becomes_ready orders
}
# A command that repeats its write after any error, and then reads from a replica.
verdicts_of_command() {
  local script
  # shellcheck disable=SC2016
  script='sql() { mysql --no-defaults -h "$MYSQL_HOST" -P "$1" -u "$MYSQL_USER" -e "$2" "$MYSQL_DATABASE"; }
    retry() { sql "$@" || sql "$@"; }
    reader=${DATABASE_READER_URL##*:}
    retry "$MYSQL_TCP_PORT" "INSERT INTO visits VALUES (1)" && retry "${reader%/*}" "SELECT COUNT(*) FROM visits"'
  application_sql shop-cluster 'CREATE TABLE visits (n INT)' \
    && application_check=TRUE verdicts_are shop 1 applied-twice --scenarios lost-commit,lost-reply -- sh -c "$script"
}
# Tests a variant's HTTP API through the recording proxy.
verdicts_of_server() { # VARIANT EXIT_CODE PROBLEMS
  local tunnel result
  k set env "deployment/$1" ORDERS_FROM=http >/dev/null && k rollout status "deployment/$1" --timeout=120s \
    && application_wait_for_lines "$1" 0 'serves HTTP' || return 1
  kubectl -n "$namespace" port-forward "deployment/$1" :8000 >"$work/tunnel.txt" 2>&1 &
  tunnel=$!
  tunnel_address() { grep -m 1 -o '127.0.0.1:[0-9]*' "$work/tunnel.txt"; }
  wait_until 30 "the tunnel is open" tunnel_address \
    && verdicts_are orders "$2" "$3" --server "http://$(tunnel_address)" --reset-database app --ignore health_checks \
      --recovery-timeout 10 -- "$application_directory/test_api.sh"
  result=$?
  kill "$tunnel"
  return "$result"
}
verdicts_job_passes() {
  sed "s|localhost/borealis:dev|$image|" "$application_directory/test-job.yaml" | k apply -f - >/dev/null || return 1
  has_ended() { [ -n "$(k get job order-service-test -o jsonpath='{.status.succeeded}{.status.failed}')" ]; }
  wait_until 180 "the Job ends" has_ended
  k logs job/order-service-test
  [ "$(k get job order-service-test -o jsonpath='{.status.succeeded}')" = 1 ] && k delete job order-service-test >/dev/null
}

verdicts() {
  if [ -z "$kind_name" ] && [ "$outside" != service ]; then
    skipped "the order service's image cannot be loaded into this Kubernetes cluster" || flunk "the order service is tested"
    return
  fi
  expect "the example's image is loaded" application_load_image || return
  expect "orders is Ready" apply_example multi-master orders || return
  expect "orders: the test is refused without consent" verdicts_are orders 2 ''
  expect "orders opts in" verdicts_opt_in orders
  expect "orders: the naive variant runs" application_deploy naive orders 'orders on orders-0,'
  expect "orders: the naive variant fails" verdicts_are orders 1 'missing-timeout no-other-writer' \
    --scenarios lost-reply,writer-loss,hang --recovery-timeout 10
  expect "orders: a killed test leaves no fault" verdicts_leave_no_fault
  expect "orders: the naive variant's API fails" verdicts_of_server naive 1 'dead-connection missing-timeout no-other-writer'
  application_delete
  expect "orders: the correct variant runs" application_deploy correct orders 'orders on orders-0 orders-1 orders-2,'
  expect "orders: the correct variant passes" verdicts_are orders 0 ''
  expect "orders: the correct variant passes in a Job" verdicts_job_passes
  expect "orders: the correct variant has lost no order" application_verify correct
  expect "orders: the correct variant's API passes" verdicts_of_server correct 0 ''
  application_delete
  expect "orders: deletion leaves only the volumes" delete_cluster orders
  expect "shop is Ready" application_create_cluster single-master shop || return
  expect "shop opts in" verdicts_opt_in shop
  expect "shop: a command's second write is found" verdicts_of_command
  expect "shop: the correct variant runs" application_deploy correct shop 'orders on shop-'
  expect "shop: the correct variant passes" verdicts_are shop 0 '' --scenarios lost-reply,failover,hang
  application_delete
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}
