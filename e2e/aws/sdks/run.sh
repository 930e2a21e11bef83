#!/usr/bin/env bash
# Tests the Data API, Secrets Manager and IAM tokens with the AWS SDKs for Python, JavaScript, Go and Java.
# The SDKs are installed first. The tests then run in a network namespace, so that no request can reach Amazon.
# usage: run.sh [PYTEST-ARGUMENT...]
set -euo pipefail
tests=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$tests/../../.." && pwd)
target=$(realpath "${CARGO_TARGET_DIR:-$root/target}")
build=$target/aws-sdks
work=$(mktemp -d)
cleanup() {
  # The playground is still running only if the tests were interrupted or could not create the cluster.
  "$target/debug/borealis-node" playground --data-dir "$work/data" down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT

# shellcheck source=e2e/skip.sh
. "$root/e2e/skip.sh"
# shellcheck source=e2e/alone.sh
. "$root/e2e/alone.sh"
# shellcheck source=e2e/aws/client.sh
. "$root/e2e/aws/client.sh"

for program in node npm go mvn javac; do
  command -v "$program" >/dev/null || {
    skipped "the tests of the AWS SDKs, because $program is not installed"
    exit
  }
done

python=$(client_python "$target")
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

export AWS_ENDPOINT_URL=http://127.0.0.1:4566 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test \
  AWS_EC2_METADATA_DISABLED=true SDK_BUILD_DIR=$build BOREALIS_PLAYGROUND_DIR=$work/data \
  PYTHONPATH=$root/e2e/aws PATH=$target/debug:$PATH
alone "$python/pytest" -q -p no:cacheprovider --noconftest --capture=tee-sys "$tests/test_sdks.py" "$@"
