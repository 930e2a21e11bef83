#!/usr/bin/env bash
# An application with two URLs: it writes to one, and reads from the other what it has written.
set -euo pipefail
ask() { # URL STATEMENT
  [[ $1 =~ ^mysql://(.+):(.+)@(.+):(.+)/(.+)$ ]]
  MYSQL_PWD=${BASH_REMATCH[2]} mysql -u "${BASH_REMATCH[1]}" -h "${BASH_REMATCH[3]}" -P "${BASH_REMATCH[4]}" -N -B -e "$2" "${BASH_REMATCH[5]}"
}
ask "$WRITER_URL" 'CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (7)'
until [ "$(ask "$READER_URL" 'SELECT id FROM orders')" = 7 ]; do sleep 0.05; done
refused=$(ask "$READER_URL" 'INSERT INTO orders VALUES (8)' 2>&1) && exit 1
grep 'ERROR 1290' <<<"$refused"
