#!/usr/bin/env bash
# Runs the examples in examples/test-suites as their headers say, with BOREALIS_NODE or else the development build.
set -euo pipefail
cd "$(dirname "$0")/.."
node=$(realpath "${BOREALIS_NODE:-${CARGO_TARGET_DIR:-target}/debug/borealis-node}")
run_example() { (cd "examples/test-suites/$1" && "$node" playground run --init ../schema.sql -- "${@:2}"); }

go -C examples/test-suites/go vet .
run_example go go test -count=1 ./...
npm ci --silent --no-audit --no-fund --ignore-scripts --prefix examples/test-suites/vitest
run_example vitest npm test
run_example junit mvn --quiet --batch-mode -DfailIfNoTests test
echo "ok    the examples for Go, Vitest and JUnit pass"
