#!/usr/bin/env bash
# usage: build.sh FOLDER
# Installs the AWS SDKs for JavaScript, Go and Java, and builds their tests into FOLDER. `tests/playground/aws.sh sdks` runs them.
set -euo pipefail
tests=$(cd "$(dirname "$0")" && pwd)
build=$1

mkdir -p "$build/node"
cp "$tests"/{package.json,package-lock.json,sdk.test.mjs} "$build/node"
npm ci --silent --no-audit --no-fund --ignore-scripts --prefix "$build/node"
(cd "$tests" && go vet . && go test -c -o "$build/go.test" .)
if ! cmp -s "$tests/pom.xml" "$build/java/pom.xml"; then
  rm -rf "$build/java"
  mvn --quiet --batch-mode --file "$tests/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$build/java"
  cp "$tests/pom.xml" "$build/java"
fi
javac -Xlint:all,-path -Werror -cp "$build/java/*" -d "$build/java/classes" "$tests/SdkTest.java"
