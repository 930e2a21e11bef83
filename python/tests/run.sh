#!/usr/bin/env bash
# usage: python/tests/run.sh [PYTEST_ARGUMENT...]
# Tests the pytest plugin of this checkout, with BOREALIS_NODE or else the development build. It also runs on macOS.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$(mkdir -p "${CARGO_TARGET_DIR:-target}" && cd "${CARGO_TARGET_DIR:-target}" && pwd)
environment=$target/pytest-plugin requirements=python/tests/requirements.txt
if ! cmp -s $requirements "$environment/installed"; then
  python3 -m venv --clear "$environment"
  "$environment/bin/pip" install --quiet --disable-pip-version-check --requirement $requirements
  cp $requirements "$environment/installed"
fi
export BOREALIS_NODE=${BOREALIS_NODE:-$target/debug/borealis-node} PYTHONPATH=$PWD/python
exec "$environment/bin/pytest" --quiet -p pytester -p no:cacheprovider -p no:django python/tests/test_plugin.py "$@"
