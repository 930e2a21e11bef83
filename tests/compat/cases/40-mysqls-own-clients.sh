#!/usr/bin/env bash
# What only MySQL's own clients ask of a server's protocol: each way to compress, and `mysqladmin debug`.
set -uo pipefail
login=(-h "$HOST" -P "$PORT" -u "$DBUSER")

for way in uncompressed zlib zstd zstd,zlib; do
  echo "--- $way"
  mysql "${login[@]}" --skip-column-names --compression-algorithms="$way" --execute "
    SHOW SESSION STATUS LIKE 'Compression_algorithm'; SELECT MD5('$(seq 20000 | tr '\n' ' ')'), MD5(REPEAT('abc', 500000));
    SELECT REPEAT('row ', 20000)" | md5sum
done
for order in ping debug refresh flush-logs; do
  mysqladmin "${login[@]}" "$order"
  echo "$order: $?"
done
