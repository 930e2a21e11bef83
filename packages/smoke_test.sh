#!/usr/bin/env bash
# usage: packages/smoke_test.sh
# Checks that the borealis-node on the PATH starts a cluster and keeps its rows when the writer is killed. The script
# needs the mysql client, but nothing from the checkout.
set -euo pipefail
work=$(mktemp -d)
cd "$work"
export BOREALIS_PLAYGROUND_DIR=$work/cluster
trap 'borealis-node playground down --yes >/dev/null; rm -rf "$work"' EXIT

fail() {
  echo "FAIL  $*" >&2
  exit 1
}
# Runs standard input with the command that `up` printed for the cluster endpoint.
query() { eval "$(grep -m 1 -o 'MYSQL_PWD=.*' up.log)" -N -B; }

borealis-node --version
borealis-node playground up --detach --port 0 >up.log
query <<<'CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (99999), (100001)'

# This exceeds SQLite's default limit on the number of parameters.
count=$(printf 'SELECT COUNT(*) FROM t WHERE id IN (0%s)\n' "$(printf ',%d' {1..99999})" | query)
[ "$count" = 2 ] || fail "an IN with 100,000 values found $count rows instead of 2"
echo "ok    an IN with 100,000 values finds its rows"

old_writer=$(query <<<'SELECT @@aurora_server_id')
borealis-node playground kill writer
new_writer=$(query <<<'SELECT @@aurora_server_id')
[ "$new_writer" != "$old_writer" ] || fail "$old_writer still answers after it was killed"
rows=$(query <<<'INSERT INTO t VALUES (2); SELECT GROUP_CONCAT(id ORDER BY id) FROM t')
[ "$rows" = 1,2,99999,100001 ] || fail "$new_writer has the rows $rows instead of 1,2,99999,100001"
echo "ok    $new_writer replaces the killed writer $old_writer, has its rows and accepts writes"
