#!/usr/bin/env bash
# usage: tests/packages/container.sh [--no-libraries | --only-compose]
# The image in the place of mysql:8.0, by clients that were written for that. Ends with `N passed, N failed`.
#
# IMAGE names one that is there; otherwise one is made of the programs in ${CARGO_TARGET_DIR:-target}/debug, without Docker.
# --no-libraries leaves out Compose, Testcontainers and the example's Python packages, which must be downloaded.
# --only-compose leaves out all of those but Compose, whose program COMPOSE may name.
# It runs on Docker, or as root on podman, which is installed where neither is there.
set -uo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
tests=$root/tests/packages/containers libraries=$target/testcontainers
work=$(mktemp -d)
image=${IMAGE:-localhost/borealis:container-test} passed=0 failed=0 service='' heart=''
name=borealis-container-test-$$
compose_application=localhost/$name-shop
# shellcheck source=tests/fixtures/skip.sh
. "$root/tests/fixtures/skip.sh"
# shellcheck source=tests/packages/containers/mysql_image.sh
. "$tests/mysql_image.sh"
# shellcheck source=tests/packages/containers/application_image.sh
. "$tests/application_image.sh"
# shellcheck source=tests/packages/containers/running_application.sh
. "$tests/running_application.sh"
# shellcheck source=tests/packages/containers/compose_files.sh
. "$tests/compose_files.sh"

cleanup() {
  [ -z "$heart" ] || kill "$heart" 2>/dev/null
  engine rm -f -v "$name" >/dev/null 2>&1
  engine volume rm -f "$name" >/dev/null 2>&1
  [ -n "${IMAGE:-}" ] || engine rmi -f "$image" >/dev/null 2>&1
  [ -z "$service" ] || kill "$service" 2>/dev/null
  rm -rf "$work"
}
trap cleanup EXIT
expect() { # WHAT COMMAND...
  local what=$1 output
  shift
  if output=$("$@" 2>&1); then
    passed=$((passed + 1))
    echo "ok    $what${output:+: $(tail -n 1 <<<"$output" | cut -c 1-200)}"
  else
    failed=$((failed + 1))
    printf 'FAIL  %s\n%s\n' "$what" "$(tail -n 40 <<<"$output" | sed 's/^/        /')"
  fi
}

if docker info >/dev/null 2>&1; then
  engine() { docker "$@"; }
elif [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  if [ ! -x "$(command -v podman)" ] || [ ! -x "$(command -v runc)" ] || [ ! -x /usr/lib/podman/aardvark-dns ] \
    || [ ! -x /usr/sbin/iptables ]; then
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends podman runc netavark aardvark-dns iptables >/dev/null
  fi
  # No more than this shell may have itself, nothing that only systemd gives, and names for containers as Docker has them.
  cat >"$work/containers.conf" <<X
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=30000:30000"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
default_subnet = "10.90.0.0/16"
X
  export CONTAINERS_CONF=$work/containers.conf
  engine() { podman "$@"; }
  # Testcontainers speaks Docker's language.
  podman system service --time 0 "unix://$work/docker.sock" >"$work/service.log" 2>&1 &
  service=$!
  export DOCKER_HOST=unix://$work/docker.sock
  # Also where this is a container itself.
  export TESTCONTAINERS_CONNECTION_MODE=docker_host TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1
  # podman has systemd ask how containers are.
  while sleep 1; do
    podman ps --quiet --filter "ancestor=$image" --filter "ancestor=$compose_application" \
      | xargs -r -n 1 podman healthcheck run
  done >/dev/null 2>&1 &
  heart=$!
else
  skipped "this suite needs Docker, or root to install podman"
  exit
fi
if [ -z "${IMAGE:-}" ]; then
  "$root/packages/files.sh" "$work/files" "$target/debug/borealis"
  python3 "$root/packages/archive.py" "$work/files" "$work/image.tar" "$image"
  engine load -q -i "$work/image.tar" >/dev/null || exit 1
fi
engine run --rm --entrypoint /bin/true "$image" >"$work/can.log" 2>&1 || {
  cat "$work/can.log"
  skipped "containers cannot run on this host"
  exit
}

run() { engine run --detach --name "$name" --publish 127.0.0.1:17306:3306 "$@" "$image" >/dev/null; }
remove() { engine rm -f -v "$name" >/dev/null 2>&1; }
root_says() { MYSQL_PWD=secret mysql -h 127.0.0.1 -P 17306 -u root -N -B -e "$1"; }
# answered SECONDS: waits for the first answer, and says when it came.
answered() {
  local begun=$1 limit=$((SECONDS + 60))
  until root_says 'SELECT 1' >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$limit" ] || {
      engine logs "$name"
      return 1
    }
    sleep 0.02
  done
  echo "after $(($(date +%s%3N) - begun)) ms"
}
first_answer() {
  local begun
  begun=$(date +%s%3N)
  run --env MYSQL_ROOT_PASSWORD=secret --volume "$name:/var/lib/mysql" && answered "$begun"
}
clients_inside() {
  engine exec "$name" mysqladmin ping && engine exec "$name" mysql -uroot -psecret -h localhost -e 'CREATE DATABASE d; CREATE TABLE d.t SELECT 7 AS a' \
    && [[ $(engine exec "$name" mysql -uroot -psecret -e 'system mysqladmin -psecret ping') == *alive* ]] \
    && same "$(socket_says 'SHOW DATABASES')" 'd information_schema mysql performance_schema sys' \
    && same "$(engine exec "$name" mysql -uroot -psecret -P 3307 -Ne 'SELECT @@innodb_read_only')" 1 \
    && engine exec "$name" borealis-node playground connect -- -e 'DO 1' \
    && engine exec "$name" borealis-node playground status
}
fails_over() {
  local before
  before=$(root_says 'INSERT INTO d.t VALUES (8); SELECT @@aurora_server_id') \
    && engine exec "$name" borealis-node playground kill writer \
    && same "$(root_says "DELETE FROM d.t WHERE a = 8; SELECT ROW_COUNT(), @@aurora_server_id != '$before'" | xargs)" '1 1'
}
# One program is all of them, by the name that it is called by.
operator_inside() {
  [[ $(engine exec "$name" borealis-operator crd) == *'"kind": "CustomResourceDefinition"'* ]] \
    && [[ $(engine exec "$name" kubectl-aurora --help) == *'Usage: kubectl aurora'* ]] \
    && engine exec "$name" borealis-operator --version
}
stop_and_start() {
  local begun
  begun=$(date +%s%3N)
  engine stop "$name" >/dev/null || return 1
  echo "stopped after $(($(date +%s%3N) - begun)) ms"
  [ $(($(date +%s%3N) - begun)) -lt 9000 ] || return 1
  remove
  run --volume "$name:/var/lib/mysql" && answered "$(date +%s%3N)" && [ "$(root_says 'SELECT a FROM d.t')" = 7 ]
}
hardened() { # read-only, without rights, as whoever
  remove
  run --read-only --user 12345:12345 --cap-drop ALL --env MYSQL_ROOT_PASSWORD=secret --env BOREALIS_AUTO_PAUSE=2s \
    && answered "$(date +%s%3N)"
}
# As GitHub Actions begins the services of a job, with their `options:`.
service_of_a_job() {
  local limit=$((SECONDS + 60)) begun
  remove
  begun=$(date +%s%3N)
  engine create --name "$name" --publish 127.0.0.1:17306:3306 --env MYSQL_ROOT_PASSWORD=secret --env MYSQL_DATABASE=test \
    --health-cmd="mysqladmin ping" --health-interval=10s --health-timeout=5s --health-retries=3 "$image" >/dev/null \
    && engine start "$name" >/dev/null || return 1
  until [ "$(engine inspect --format '{{.State.Health.Status}}' "$name")" = healthy ]; do
    [ "$SECONDS" -lt "$limit" ] || return 1
    sleep 0.2
  done
  echo "healthy after $(($(date +%s%3N) - begun)) ms"
  root_says 'CREATE TABLE test.t SELECT 1 AS a' && remove
}

# What was written for mysql:8.0. What each needs is fetched while the tests above run.
get_python() {
  [ -x "$libraries/python/bin/pytest" ] || {
    python3 -m venv "$libraries/python" && "$libraries/python/bin/pip" install --quiet --disable-pip-version-check \
      testcontainers==4.16.0 pymysql==1.2.4 cryptography sqlalchemy==2.1.11 pytest
  }
}
of_python() { "$libraries/python/bin/pytest" -q -p no:cacheprovider "$tests"; }
get_node() { npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$tests"; }
of_node() { node --test --test-reporter=spec "$tests/mysql.test.mjs"; }
get_go() { (cd "$tests" && go vet . && go test -c -o "$libraries/go.test" .); }
of_go() { "$libraries/go.test"; }
get_java() {
  [ "$libraries/java/pom.xml" -nt "$tests/pom.xml" ] || {
    mvn --quiet --batch-mode --file "$tests/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$libraries/java" \
      && cp "$tests/pom.xml" "$libraries/java"
  } && javac -Xlint:all -Werror -cp "$libraries/java/*" -d "$libraries/java/classes" "$tests/MysqlTest.java"
}
of_java() {
  java -cp "$tests:$libraries/java/classes:$libraries/java/*" org.junit.platform.console.ConsoleLauncher execute \
    --disable-banner --select-class MysqlTest
}
failed_to_get() { cat "$work/$1.log" && false; }
# written_for_mysql NAME WHAT PROGRAM...: unless one of the programs is not here.
written_for_mysql() {
  local program
  [ -n "${getting[$1]:-}" ] || return 0
  for program in "${@:3}"; do
    command -v "$program" >/dev/null || {
      skipped "$2, because $program is not installed" || failed=$((failed + 1))
      return
    }
  done
  if wait "${getting[$1]}"; then
    IMAGE=$image TESTCONTAINERS_RYUK_DISABLED=true expect "$2" "of_$1"
  else
    expect "$2" failed_to_get "$1"
  fi
}

finds_a_bug() {
  local report
  report=$(engine run --rm "$image" borealis-node playground test --scenarios deadlock \
    --setup "mysql -u admin app -e 'CREATE TABLE t (n INT)'" -- mysql -u admin app -e 'INSERT INTO t VALUES (1)' 2>&1)
  echo "$report"
  [[ $report == *"Error 1213 is not handled"* ]]
}

expect "the first query is answered" first_answer
mkdir -p "$libraries"
declare -A getting
users=(checkout orders compose python node go java)
[ "${1:-}" != --no-libraries ] || users=()
[ "${1:-}" != --only-compose ] || users=(compose)
for who in "${users[@]}"; do
  "get_$who" >"$work/$who.log" 2>&1 &
  getting[$who]=$!
done
expect "MySQL's clients and the playground's commands work inside" clients_inside
expect "after a failover, the published port leads to a new writer that has the rows" fails_over
expect "the operator and kubectl's plugin are in it" operator_inside
expect "playground test runs in it" finds_a_bug
expect "it stops in time, and its volume keeps the rows" stop_and_start
expect "a read-only container of another user" hardened
expect "an idle container pauses, stays healthy, and resumes for a client of the socket" pauses_and_resumes
expect "a service of a job in GitHub Actions" service_of_a_job
check_mysql_image_behavior
written_for_mysql checkout "playground test runs in an application's image"
written_for_mysql orders "playground test judges an application that runs beside it"
written_for_mysql compose "the manual's Compose files: an application with two URLs, and a test that finds its bug"
written_for_mysql python "Testcontainers for Python"
written_for_mysql node "Testcontainers for Node.js" node npm
written_for_mysql go "Testcontainers for Go" go
written_for_mysql java "Testcontainers for Java" java javac mvn
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
