# shellcheck shell=bash disable=SC2154
# The group `import_mysql`, sourced by run.sh, which runs only when it is named. It starts MySQL 8.0 on this host, imports
# IMPORT_MB megabytes (default 10) from it over verified TLS, and compares the dumps of both sides. MySQL comes from
# MYSQL_HOME or from conda-forge.

import_source() { "$mysql_bin/mysql" --no-defaults -S "$work/mysql/socket" -u root -NB "$@"; }
import_start_source() { # ADDRESS PORT
  local directory=$work/mysql new_key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1)
  mkdir -p "$directory"
  openssl req -x509 "${new_key[@]}" -subj /CN=ca -keyout "$directory/ca.key" -out "$directory/ca.crt" \
    && openssl req -x509 "${new_key[@]}" -subj /CN=mysql -keyout "$directory/tls.key" -out "$directory/tls.crt" \
      -CA "$directory/ca.crt" -CAkey "$directory/ca.key" -addext "subjectAltName=IP:$1" -addext basicConstraints=CA:FALSE || return 1
  # Distribution packages install the server in sbin, and the other programs in bin.
  local mysqld=$mysql_bin/mysqld
  [ -x "$mysqld" ] || mysqld=$mysql_bin/../sbin/mysqld
  local server=("$mysqld" --no-defaults --user="$(id -un)" --datadir="$directory/data" --skip-log-bin --skip-innodb-doublewrite)
  "${server[@]}" --initialize-insecure || return 1
  "${server[@]}" --daemonize --pid-file="$directory/pid" --log-error="$directory/log" --socket="$directory/socket" --mysqlx=OFF \
    --bind-address="$1" --port="$2" --skip-name-resolve --performance-schema=OFF --require-secure-transport \
    --ssl-cert="$directory/tls.crt" --ssl-key="$directory/tls.key" || return 1
  import_source --init-command="SET @wide_rows = $((${IMPORT_MB:-10} * 1000 / 16))" <"$here/import.sql" \
    && import_source -e "CREATE USER reader IDENTIFIED BY '$password'; GRANT SELECT, SHOW VIEW, EVENT ON *.* TO reader;
      SELECT CONCAT(SUM(LENGTH(body) + LENGTH(payload)) DIV 1000000, ' MB in MySQL ', VERSION()) FROM shop.wide"
}
import_put_secret() { # [more arguments of kubectl create secret]
  k create secret generic source --from-literal=username=reader --from-literal=password="$password" "$@" --dry-run=client -o yaml \
    | k apply -f - >/dev/null
}
import_session() { import_source -e "SELECT id FROM information_schema.processlist WHERE $1" | grep .; }
# The table `gate` is locked, so an attempt stops there with its snapshot open and earlier tables copied.
import_reaches_gate() { wait_until 120 "the import waits for the table gate" import_session "user = 'reader' AND state LIKE 'Waiting for table%'"; }
import_is_interrupted() {
  import_reaches_gate && setup_reports copy Imported '^SetupRunning: 5 of 8 tables copied' && ! ready copy \
    && import_source -e "KILL $(import_session "user = 'reader'")" \
    && setup_reports copy Imported "the previous attempt failed: failed to read the source's table" && import_reaches_gate
}
import_completes() {
  local began=$SECONDS
  import_source -e "INSERT INTO copied_first.entries VALUES (1); INSERT INTO copied_last.entries VALUES (1);
    KILL $(import_session "info LIKE 'DO SLEEP%'")" || return 1
  k wait --for=condition=Imported --timeout="$((120 + ${IMPORT_MB:-10}))s" auroracluster/copy >/dev/null || {
    condition_of copy Imported message
    return 1
  }
  echo "in $((SECONDS - began)) s: $(field copy .status.setup.import)"
}
import_dump_checksum() { # TABLE ARGUMENTS...
  "$mysql_bin/mysqldump" --no-defaults "${@:2}" --compact --no-create-info --skip-triggers --no-tablespaces --hex-blob --order-by-primary \
    --skip-lock-tables --set-gtid-purged=OFF --column-statistics=0 shop "$1" | cksum
}
import_has_equal_checksums() {
  local table address host original copy count=0
  address=$(outside_address copy-cluster) host=${address%:*} host=${host#[}
  for table in $(import_source -e "SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop' AND engine IS NOT NULL"); do
    original=$(import_dump_checksum "$table" -S "$work/mysql/socket" -u root) \
      && copy=$(MYSQL_PWD=$(secret_value copy-admin password) import_dump_checksum "$table" -h "${host%]}" -P "${address##*:}" -u admin) \
      && echo "$table: $original in MySQL, $copy in the copy" && [ "$original" = "$copy" ] || return 1
    count=$((count + 1))
  done
  [ "$count" = 6 ] && echo "$count tables; the last is $table, with checksum and bytes $copy"
}
import_checks() { # ADDRESS PORT
  import_put_secret
  setup_put configmap after-import sql "INSERT INTO copied_first.entries VALUES (2)"
  local spec="{instances: 1, storage: {nodes: 3, size: 10Gi},
    users: [{name: root, host: localhost, grants: [{database: shop, privileges: [ALL]}]}],
    bootstrap: {import: {host: '$1', port: $2, secretName: source, databases: [copied_first, shop, copied_last]},
      initSQL: [{name: after, configMapKeyRef: {name: after-import, key: sql}}]}}"
  k apply -f - <<<"$(manifest copy "$spec")" >/dev/null
  open_to_outside copy
  expect "import: a certificate from an unknown CA is refused" setup_reports copy Imported '^SetupFailed: .*UnknownIssuer'
  import_put_secret --from-file="$work/mysql/ca.crt"
  expect "import: an account that cannot see triggers is refused" setup_reports copy Imported '^SetupFailed: .*needs TRIGGER'
  import_source -e 'LOCK TABLES shop.gate WRITE; DO SLEEP(600)' >/dev/null 2>&1 &
  wait_until 10 "the table gate is locked" import_session "info LIKE 'DO SLEEP%'"
  import_source -e 'GRANT TRIGGER ON *.* TO reader'
  expect "import: the status shows the progress, and an interrupted attempt is retried" import_is_interrupted || return
  expect "import: it completes" import_completes || return
  expect "import: the cluster is Ready" becomes_ready copy
  expect "import: every table has the source's checksum" import_has_equal_checksums
  expect "import: the status warns of skipped views, typed JSON and a generated column" setup_reports copy Imported \
    "(was skipped.*){2}column .details., row ..note. = 'typed'.*column .day., row ..note. = 'decimal'"
  expect "import: a view works without a declared definer" setup_returns copy-cluster 'SELECT n FROM shop.cart_count' 5000
  expect "import: writes after the snapshot are absent, and the script ran afterwards" \
    setup_returns copy-cluster 'SELECT id FROM copied_first.entries; SELECT COUNT(*) FROM copied_last.entries' "2 0"
  expect "import: views, routines, triggers, events, counters and collations are copied" setup_returns copy-cluster \
    "SET NAMES utf8mb4; CALL shop.add_customer(5001); SELECT greeting FROM shop.a_few; SELECT event_name, @@event_scheduler FROM information_schema.events;
    INSERT INTO shop.all_types () VALUES (); SELECT LAST_INSERT_ID(); USE copied_last; SELECT @@collation_database" \
    "Grüß new12 nightly OFF 101 latin1_german1_ci"
  k delete auroracluster copy --timeout=60s >/dev/null
  k apply -f - <<<"$(manifest copy "$spec")" >/dev/null
  open_to_outside copy
  expect "import: the resource is applied again on its volumes" becomes_ready copy
  expect "import: the data is not imported again" \
    wait_until 20 "the new customer is there" setup_returns copy-cluster 'SELECT COUNT(*) FROM shop.customers' 5001
}
import_mysql() {
  local mysql_bin=${MYSQL_HOME:+$MYSQL_HOME/bin} password=p$RANDOM$RANDOM$RANDOM node address port
  [ -n "$mysql_bin" ] || mysql_bin=$("$root/.ci/conda" mysql_ssl_rsa_setup mysql-server=8.0 mysql-client=8.0) || {
    skipped "MySQL 8.0 is missing: set MYSQL_HOME or install micromamba" || failed=$((failed + 1))
    return
  }
  # MySQL listens only on this host's address in the network of the Kubernetes nodes.
  node=$(kubectl get nodes -o jsonpath='{.items[0].status.addresses[?(@.type=="InternalIP")].address}')
  address=$(ip route get "${node%% *}" | sed -n 's/.* src \([^ ]*\).*/\1/p')
  port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
  expect "import: MySQL has the source data" import_start_source "$address" "$port" && import_checks "$address" "$port"
  [ ! -s "$work/mysql/pid" ] || kill -9 "$(cat "$work/mysql/pid")"
  k delete secret/source configmap/after-import --ignore-not-found >/dev/null
}
