#!/usr/bin/env bash
# mysqldump 8.0 of a database with everything in it, with the options that people use; what it writes is loaded and
# dumped again. Needs the database of case 18 (made here). Also mysqlshow, mysqlcheck, mysqlpump.
# source:   dbeaver/dbeaver#4561 and DBeaver PR 11272 (COLUMN_STATISTICS), pingcap/tidb#10829 (mysqldump 8.0),
#           dolthub/dolt#3111 (mysql tables)
# happened: mysqldump 8 asks for things that compatible servers did not have, and ends in the middle.
# MySQL:    no error, and the second dump is the first one, letter by letter.
export HOST=${HOST:-127.0.0.1} PORT=${PORT:-23306} DBUSER=${DBUSER:-admin} MYSQL_PWD=${MYSQL_PWD-}
cd "$(dirname "$0")" || exit
at=(-h "$HOST" -P "$PORT" -u "$DBUSER")
work=$(mktemp -d)
trap 'rm -r $work' EXIT
sed '/^-- What came out/,$d' 18-mysqldump-80.sql | mysql "${at[@]}" --default-character-set=utf8mb4
dump() {
  mysqldump "${at[@]}" --skip-dump-date "$@" 2>"$work/errors" | grep -avE '^-- (Host|MySQL dump|Server version)'
  echo "exit ${PIPESTATUS[0]}" >&2
  cat "$work/errors" >&2
}
dump t18 >/dev/null # the view's definer is missing: 1449
mysql "${at[@]}" -e "CREATE USER legacy@'10.%' IDENTIFIED BY 'Was-once-18'; GRANT ALL ON t18.* TO legacy@'10.%'"
mysql "${at[@]}" -e "ANALYZE TABLE t18.task UPDATE HISTOGRAM ON title WITH 4 BUCKETS" | cut -f 3-
dump --databases t18 --routines --events --single-transaction --set-gtid-purged=OFF >"$work/first.sql"
mysql "${at[@]}" -e 'DROP DATABASE t18'
mysql "${at[@]}" <"$work/first.sql" && echo loaded
dump --databases t18 --routines --events --single-transaction --set-gtid-purged=OFF >"$work/second.sql"
diff "$work/first.sql" "$work/second.sql" >/dev/null && echo "the second dump is the first"
sed "s/\`t18\`/\`x\`/" "$work/first.sql"
echo "--- other options"
dump t18 task --where 'id < 5' --no-create-info --complete-insert --hex-blob --skip-extended-insert --skip-triggers | grep -a INSERT
dump t18 --xml --no-create-info | grep -ac "<row>"
dump t18 --lock-tables --order-by-primary --replace --insert-ignore | grep -ac 'INTO'
dump t18 --lock-all-tables | grep -ac 'INTO'
dump --all-databases --no-data | grep -ac "Current Database: \`t18\`"
mysqlpump "${at[@]}" --databases t18 --routines --events 2>/dev/null | grep -acE '^(CREATE|INSERT)'
mysqlshow "${at[@]}" --count t18
mysqlcheck "${at[@]}" t18
mysqlcheck "${at[@]}" --check-upgrade --databases t18
