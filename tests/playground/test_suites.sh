#!/usr/bin/env bash
# Runs the examples in examples/test-suites as their headers say, with BOREALIS_NODE or else the development build.
# `make suites SUITE=frameworks` installs the languages and Debian's packages for Rails and Laravel.
set -euo pipefail
cd "$(dirname "$0")/../.."
node=$(realpath "${BOREALIS_NODE:-${CARGO_TARGET_DIR:-target}/debug/borealis-node}")
run_example() { (cd "examples/test-suites/$1" && "$node" playground run "${@:2}"); }

run_example rails -- ruby test/order_test.rb
run_example laravel -- phpunit
run_example junit -- mvn --quiet --batch-mode -DfailIfNoTests test
npm ci --silent --no-audit --no-fund --ignore-scripts --prefix examples/test-suites/vitest
run_example vitest -- npm test
go -C examples/test-suites/go vet .
run_example go --init ../schema.sql -- go test -count=1 -p 1 ./...
echo "ok    the examples for Rails, Laravel, JUnit, Vitest and Go pass"
