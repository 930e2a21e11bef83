#!/usr/bin/env bash
# Answers one HTTP request on its standard input. A POST inserts an order, and wrongly repeats that after any error.

# BusyBox's timeout fails under its nc, which ignores SIGCHLD.
sql() {
  MYSQL_PWD=secret mysql -h db -u root app -e "$1" &
  local client=$!
  (sleep 3 && kill "$client") <&- >&- 2>&- &
  wait "$client"
}

read -r method _
while read -r header && [ -n "${header%$'\r'}" ]; do :; done
statement='CREATE TABLE IF NOT EXISTS orders (id INT AUTO_INCREMENT PRIMARY KEY, quantity INT)'
[ "$method" != POST ] || statement='INSERT INTO orders (quantity) VALUES (1)'
status='503 Service Unavailable'
for _ in {1..50}; do
  sql "$statement" && status='200 OK' && break
  sleep 0.2
done
printf 'HTTP/1.0 %s\r\nContent-Length: 0\r\n\r\n' "$status"
