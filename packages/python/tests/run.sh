#!/usr/bin/env bash
# usage: packages/python/tests/run.sh [PYTEST_ARGUMENT...]
# Tests the pytest plugin of this checkout, with BOREALIS_NODE or else the development build. It also runs on macOS.
set -euo pipefail
cd "$(dirname "$0")/../../.."
programs=$(.ci/venv pytest-plugin packages/python/tests/requirements.txt)
target=$(cd "$programs/../.." && pwd)
export BOREALIS_NODE=${BOREALIS_NODE:-$target/debug/borealis-node} PYTHONPATH=$PWD/packages/python
exec "$programs/pytest" --quiet -p pytester -p no:cacheprovider -p no:django packages/python/tests/test_plugin.py "$@"
