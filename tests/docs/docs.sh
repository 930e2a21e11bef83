#!/usr/bin/env bash
# usage: tests/docs/docs.sh [PAGE...]
# Runs the command blocks of the README, the laptop quickstart, and the multi-master and blue/green tutorials as they are
# written; see docs.py. `make suites SUITE=bugs-tutorial` runs the pages about the test command.
# The pages use fixed ports, so they run in a network namespace that has only a loopback interface.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
target=$(realpath "${CARGO_TARGET_DIR:-$root/target}")
[ $# -gt 0 ] || set -- "$root"/{README.md,docs/getting-started/laptop.md} "$root"/docs/tutorials/{multi-master,blue-green}.md

# shellcheck source=tests/fixtures/skip.sh
. "$root/tests/fixtures/skip.sh"
# shellcheck source=tests/fixtures/alone.sh
. "$root/tests/fixtures/alone.sh"

# The pages install their client library here. That step needs the network, so it runs outside the namespace.
requirements=$root/examples/clients/requirements.txt
cmp -s "$requirements" "$target/clients/installed" || {
  python3 -m venv --clear "$target/clients"
  "$target/clients/bin/pip" install --quiet --disable-pip-version-check --requirement "$requirements"
  cp "$requirements" "$target/clients/installed"
}

alone python3 "$root/tests/docs/docs.py" "$target" "$@"
