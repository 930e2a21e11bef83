#!/usr/bin/env bash
# Percona's pt-online-schema-change alters a table while it is written to; another table refers to it
# source:   nethalo/dbsafe#52 (on Aurora this is the tool to take, since gh-ost needs the binary log),
#           pingcap/tidb#17523 (TiDB: no triggers, so no pt-online-schema-change)
# happened: compatible servers have no triggers, or no rights for them, and the tool ends at its start.
# MySQL:    "Successfully altered", no row lost, the foreign key leads to the new table, nothing is left over.
export HOST=${HOST:-127.0.0.1} PORT=${PORT:-23306} DBUSER=${DBUSER:-admin} MYSQL_PWD=${MYSQL_PWD-}
log=$(mktemp)
trap 'rm $log' EXIT
sql() { mysql -h "$HOST" -P "$PORT" -u "$DBUSER" "$@"; }
sql >/dev/null <<'S'
DROP DATABASE IF EXISTS t10; CREATE DATABASE t10; USE t10;
CREATE TABLE account (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) NOT NULL, balance INT NOT NULL DEFAULT 0, KEY (name));
CREATE TABLE booking (id INT AUTO_INCREMENT PRIMARY KEY, account INT NOT NULL, CONSTRAINT of_account FOREIGN KEY (account) REFERENCES account (id));
INSERT INTO account (id, name) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i, CONCAT('a', i) FROM n;
INSERT INTO account (id, name) SELECT id + 900, CONCAT('b', id) FROM account;
INSERT INTO booking (account) SELECT id FROM account WHERE id % 3 = 0;
ANALYZE TABLE account, booking;
S
# The application goes on: 300 new accounts and 300 changes, each in a statement of its own.
for i in $(seq 300); do
  echo "INSERT INTO account (name, balance) VALUES ('new$i', 1); UPDATE account SET balance = balance + 1 WHERE id = $((i * 5)); DO SLEEP(0.01);"
done | sql t10 &
writer=$!
pt-online-schema-change --no-version-check --alter "ADD COLUMN email VARCHAR(50) NOT NULL DEFAULT '-' AFTER name, MODIFY balance BIGINT NOT NULL DEFAULT 0, ADD INDEX (email)" \
  --alter-foreign-keys-method rebuild_constraints --chunk-size 200 --sleep 0.05 --no-check-replication-filters --recursion-method none \
  --execute "h=$HOST,P=$PORT,u=$DBUSER,p=$MYSQL_PWD,D=t10,t=account" >"$log" 2>&1
echo "exit $?"
grep -E 'Successfully|rror|not ' "$log" | cut -c1-300
wait $writer
sql t10 -t <<'S'
SELECT COUNT(*) AS accounts, SUM(balance) AS total, SUM(email = '-') AS with_default FROM account;
SHOW TABLES;
SHOW TRIGGERS;
SELECT table_name, referenced_table_name FROM information_schema.referential_constraints WHERE constraint_schema = 't10';
SELECT column_name, column_type FROM information_schema.columns WHERE table_schema = 't10' AND table_name = 'account' ORDER BY ordinal_position;
DELETE FROM account WHERE id = 3;
S
