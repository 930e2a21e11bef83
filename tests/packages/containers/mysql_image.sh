# shellcheck shell=bash
# shellcheck disable=SC2154,SC2016 # tests/packages/container.sh sets the variables, and the container expands the quoted ones.
# Options, option files, scripts and commands of the MySQL image. Sourced by tests/packages/container.sh. Most checks share one
# container, because each start takes seconds.

same() { [ "$1" = "$2" ] || { printf 'got:      %s\nexpected: %s\n' "$1" "$2" && false; }; }
contains() { [[ $1 == *"$2"* ]] || { printf '%s\nlacks: %s\n' "$1" "$2" && false; }; }
# Runs SQL over the Unix socket, and prints all values on one line.
socket_says() { engine exec "$name" mysql -uroot -psecret -NBe "$1" | xargs; }
healthy() {
  local limit=$((SECONDS + 90))
  until [ "$(engine inspect --format '{{.State.Health.Status}}' "$name")" = healthy ] \
    && engine exec "$name" borealis-node container --health-check --default-socket=/tmp/mysql.sock >/dev/null 2>&1; do
    if [ "$SECONDS" -ge "$limit" ] || [ "$(engine inspect --format '{{.State.Running}}' "$name")" != true ]; then
      engine logs "$name"
      return 1
    fi
    sleep 0.2
  done
}

write_mysql_image_files() (
  mkdir -p "$work"/mounted/{init,conf.d,more} && cd "$work/mounted" || return
  echo secret >root-password
  echo own-secret >user-password
  printf '%s\n' '[mysqld]' 'max_connections = 50' 'wait_timeout = 100' '!includedir /mounted/more' >conf.d/a.cnf
  printf '%s\n' '[mysqld]' 'loose-group-concat-max-len = 100K # bytes' 'require_secure_transport' >more/b.cnf
  printf '%s\n' '[mysqld]' 'wait_timeout = 200' >extra.cnf
  printf '%s\n' 'CREATE DATABASE IF NOT EXISTS starts;' 'CREATE TABLE IF NOT EXISTS starts.log (n INT);' \
    'INSERT INTO starts.log VALUES (1);' 'SELECT no_such_column;' >every-start.sql
  cd init || return
  printf '\0\5\26\7Mac OS X' >._1.sql
  echo 'CREATE DATABASE app; CREATE TABLE ran (id SERIAL, what TEXT);' >1.sql
  insert() { echo "INSERT INTO ran (what) VALUES ('$1');"; }
  insert gz | gzip >2.sql.gz
  insert bz2 | busybox bzip2 >3.sql.bz2
  insert xz | xz >4.sql.xz
  insert zst | zstd -q >5.sql.zst
  {
    echo 'mysql_note "a note"; shared=shared; mysql_tzinfo_to_sql /usr/share/zoneinfo | docker_process_sql mysql'
    echo "docker_process_sql <<<\"$(insert '$MYSQL_PASSWORD')\""
  } >6.sh
  echo "echo \"$(insert '$shared')\" | \"\${mysql[@]}\"" >7.sh
  {
    echo '#!/bin/sh'
    echo "mysql -uroot -p\"\$MYSQL_ROOT_PASSWORD\" shop -e \"$(insert '${shared:-executed}')\""
    # The test inspects the container while this script waits.
    echo 'touch /tmp/waiting; until [ -e /tmp/continue ]; do sleep 0.1; done'
  } >8.sh
  echo 'not a script' >9.txt
  chmod -R a+rX .. && chmod 755 8.sh
)

start_with_options() {
  local limit=$((SECONDS + 90))
  remove
  write_mysql_image_files || return 1
  engine run --detach --name "$name" --memory 2g --entrypoint bash --volume "$work/mounted:/mounted:ro" \
    --volume "$work/mounted/init:/docker-entrypoint-initdb.d:ro" --volume "$work/mounted/conf.d:/etc/mysql/conf.d:ro" \
    --env MYSQL_ROOT_PASSWORD_FILE=/mounted/root-password --env MYSQL_DATABASE=shop --env MYSQL_USER=bob \
    --env MYSQL_PASSWORD_FILE=/mounted/user-password --env TZ=Asia/Tokyo --env BOREALIS_INSTANCES=2 "$image" \
    -c 'mkdir -p /srv/db/lost+found && touch /srv/db/.gitkeep && exec docker-entrypoint.sh mysqld "$@"' wrapper \
    --defaults-extra-file=/mounted/extra.cnf --datadir=/srv/db --socket=/srv/sockets/own.sock --port 3406 \
    --max-connections 60 --init-file=/mounted/every-start.sql --default-time-zone=+02:00 --log-bin=mysql-bin \
    --innodb-doublewrite=0 --default-authentication-plugin=mysql_native_password --lower-case-table-names=1 \
    --skip-character-set-client-handshake >/dev/null || return 1
  until engine exec "$name" test -e /tmp/waiting 2>/dev/null; do
    if [ "$SECONDS" -ge "$limit" ] || [ "$(engine inspect --format '{{.State.Running}}' "$name")" != true ]; then
      engine logs "$name"
      return 1
    fi
    sleep 0.2
  done
  if engine exec "$name" mysqladmin ping >/dev/null 2>&1; then
    echo "the socket accepted a client during initialization"
    return 1
  fi
  engine exec "$name" touch /tmp/continue && healthy
}
scripts_ran() {
  same "$(socket_says 'SELECT what FROM shop.ran ORDER BY id')" 'gz bz2 xz zst own-secret shared executed' \
    && contains "$(engine logs "$name" 2>&1)" '[Note] [Entrypoint]: a note'
}
options_apply() {
  same "$(socket_says 'SELECT @@max_connections, @@GLOBAL.wait_timeout, @@group_concat_max_len, @@time_zone,
    TIMESTAMPDIFF(HOUR, UTC_TIMESTAMP(), NOW())')" '60 200 102400 +02:00 2' \
    && engine exec "$name" sh -c 'test -d /srv/db/storage && test -e /srv/db/.gitkeep && test ! -e /var/lib/mysql/storage' \
    && contains "$(socket_says 'SHOW BINARY LOGS')" mysql-bin-changelog \
    && contains "$(engine logs "$name" 2>&1 | grep 'no effect')" innodb_doublewrite
}
server_settings_apply() {
  same "$(socket_says "SET time_zone = SYSTEM; SELECT TIMESTAMPDIFF(HOUR, UTC_TIMESTAMP(), NOW()), @@character_set_client;
    SELECT DISTINCT plugin FROM mysql.user WHERE user IN ('root', 'bob'); SELECT COUNT(*) FROM SHOP.Ran")" \
    '9 utf8mb4 mysql_native_password 7'
}
socket_is_secure_and_at_every_path() {
  engine exec "$name" sh -ec 'for path in /srv/sockets/own.sock /var/run/mysqld/mysqld.sock /var/lib/mysql/mysql.sock /tmp/mysql.sock; do
      mysql -S $path -ubob -pown-secret shop -e "DO 1"
    done' \
    && socket_says "CREATE USER sha IDENTIFIED WITH caching_sha2_password BY 'x'; CREATE USER tls REQUIRE SSL" \
    && same "$(engine exec "$name" mysql --skip-ssl -usha -px -Ne 'SELECT USER()')" sha@localhost \
    && contains "$(engine exec "$name" mysql --skip-ssl -utls -e 'DO 1' 2>&1)" 1045 \
    && contains "$(engine exec "$name" mysql --skip-ssl -h 127.0.0.1 -P 3406 -usha -px -e 'DO 1' 2>&1)" 3159
}
socket_follows_the_writer() {
  local before
  before=$(socket_says 'SELECT @@aurora_server_id') \
    && engine exec "$name" borealis-node playground kill writer --data-dir /srv/db \
    && same "$(socket_says "SELECT @@aurora_server_id != '$before', @@innodb_read_only, COUNT(*) FROM starts.log")" '1 0 1'
}
init_file_runs_at_every_start() {
  socket_says 'DROP DATABASE shop' && engine restart "$name" >/dev/null && healthy \
    && same "$(socket_says "SELECT COUNT(*) FROM starts.log; SHOW DATABASES LIKE 'shop'")" 2
}
# The container runs with BOREALIS_AUTO_PAUSE, and its health check runs throughout.
pauses_and_resumes() {
  local limit=$((SECONDS + 30))
  until engine exec "$name" borealis-node playground status | grep -q 'the cluster is paused'; do
    [ "$SECONDS" -lt "$limit" ] || return 1
    sleep 0.2
  done
  healthy && same "$(socket_says 'SELECT 1')" 1
}
commands_start_no_cluster() {
  contains "$(engine run --rm "$image" --version)" 'mysqld  Ver 8.0.' \
    && engine run --rm "$image" bash -ec '
      mysqld --version | grep -q "Ver 8.0."
      /entrypoint.sh --help | grep -q "Usage: mysqld"
      /entrypoint.sh --port=3307 --console --verbose --help | grep -Eq "^port +3307$"
      /usr/sbin/mysqld --max-connections=7 --verbose --help | grep -Eq "^max-connections +7$"
      mysqld --validate-config --log-bin=x --gtid-mode=ON --max-allowed-packet=1G 2>/dev/null
      mysqld --validate-config --max-connections=many 2>&1 | grep -q "invalid option max_connections"
      mysqld --init-file=/missing 2>&1 | grep -q "invalid option init_file"
      touch /var/lib/mysql/ibdata1
      MYSQL_ROOT_PASSWORD=x mysqld 2>&1 | grep -q "files that Borealis did not create"
      [ "$(ls /var/lib/mysql)" = ibdata1 ]'
}

check_mysql_image_behavior() {
  expect "help, version, invalid options and other commands start no cluster" commands_start_no_cluster
  expect "a wrapper starts it with the options of compose files, and it becomes healthy" start_with_options
  expect "plain, compressed, sourced and executable scripts ran" scripts_ran
  expect "options and option files apply, or are named in a warning" options_apply
  expect "TZ, the authentication plugin and lower_case_table_names apply" server_settings_apply
  expect "the Unix socket is a secure transport, at all usual paths" socket_is_secure_and_at_every_path
  expect "the Unix socket follows the writer" socket_follows_the_writer
  expect "the init file runs at every start, and a dropped database stays dropped" init_file_runs_at_every_start
  remove
}
