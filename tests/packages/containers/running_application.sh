# shellcheck shell=bash disable=SC2154
# Runs both variants of examples/order-service against a multi-master container, and tests them from inside it, as a
# test with Testcontainers would. Sourced by container.sh.

get_orders() {
  python3 -m venv "$libraries/orders" && "$libraries/orders/bin/pip" install --quiet --disable-pip-version-check \
    --requirement "$root/examples/order-service/requirements.txt"
}

test_orders() { # VARIANT EXIT_CODE TEXT...
  local service report text code=0 limit=$((SECONDS + 30))
  DATABASE_WRITERS=127.0.0.1:17306,127.0.0.1:17307,127.0.0.1:17308 DATABASE_USER=root DATABASE_PASSWORD=secret \
    DATABASE_NAME=app DATABASE_CA=$(engine exec "$name" cat /var/lib/mysql/tls/ca.crt) TMPDIR=$work \
    timeout 300 "$libraries/orders/bin/python" -Bu "$root/examples/order-service/service.py" "$1" >"$work/$1.log" 2>&1 &
  service=$!
  until grep -q ' orders on ' "$work/$1.log" || [ "$SECONDS" -ge "$limit" ]; do sleep 0.2; done
  report=$(engine exec --env MYSQL_PWD=secret "$name" borealis-node playground test \
    --url=mysql://root@127.0.0.1:{3306,3307,3308}/app --scenarios lost-reply,writer-loss,hang --recovery-timeout 10 \
    --check '(SELECT SUM(100000000 - stock) FROM products) = (SELECT SUM(quantity) FROM orders)' 2>&1) || code=$?
  kill "$service"
  tail -n 5 "$work/$1.log"
  echo "$report"
  for text in "${@:3}"; do [[ $report == *"$text"* ]] || return 1; done
  [ "$code" = "$2" ]
}

of_orders() {
  local code=0
  engine run --detach --name "$name" --publish 127.0.0.1:17306-17308:3306-3308 --env MYSQL_ROOT_PASSWORD=secret \
    --env MYSQL_DATABASE=app --env BOREALIS_MODE=multi-master "$image" --borealis-application-tests=ON >/dev/null \
    && answered "$(date +%s%3N)" \
    && test_orders naive 1 "No move to another writer" "No timeout" \
    && test_orders correct 0 "0 failed, 0 ended with an error, 3 passed" || code=1
  remove
  return $code
}
