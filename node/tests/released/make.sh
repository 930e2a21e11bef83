#!/usr/bin/env bash
# usage: make.sh BOREALIS_NODE
# Keeps a volume and a snapshot of this build, named by the commit, for the tests of later ones. See README.md.
set -euo pipefail
program=$(realpath "$1")
cd "$(dirname "$0")"
commit=$(git rev-parse --short=7 HEAD)
last=$(grep '^const RELEASES' ../it/released_data.rs | grep -o '"[0-9a-f]\{7\}"' | tail -n 1 | tr -d '"')
dir=$(mktemp -d)
trap '"$program" playground down --data-dir "$dir" >/dev/null 2>&1 || true; rm -rf "$dir"' EXIT
for kind in sql ask.sql; do
  if [ -e "next.$kind" ]; then cp "next.$kind" "$commit.$kind"; else cp "$last.$kind" "$commit.$kind"; fi
done
"$program" playground up -f stored.yaml --data-dir "$dir" --port 0 --detach >/dev/null
port=$("$program" playground status --data-dir "$dir" -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["cluster"]["port"])')
client=(mysql --no-defaults --default-character-set=utf8mb4 -h 127.0.0.1 -P "$port" -u admin)
MYSQL_PWD=$(cat "$dir/password")
export MYSQL_PWD
"${client[@]}" <"$commit.sql"
"${client[@]}" --force <"$commit.ask.sql" >"$commit.answers"
"$program" playground snapshot --export "$dir/snapshot" --data-dir "$dir" >/dev/null
xz -9 --stdout "$dir/snapshot" >"$commit.snapshot.xz"
"$program" playground down --keep-data --data-dir "$dir" >/dev/null
tar -C "$dir" -cJf "$commit.tar.xz" storage playground.json
echo "$commit: $(du -ch "$commit".{tar,snapshot}.xz | tail -n 1 | cut -f 1), $(wc -l <"$commit.answers") lines of answers"
