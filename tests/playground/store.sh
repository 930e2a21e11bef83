#!/usr/bin/env bash
# A cluster that has lost all its disks comes back from an object store: SeaweedFS, which micromamba installs. All of it runs
# where there is no network but this machine's own.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
target=$(realpath "${CARGO_TARGET_DIR:-$root/target}")

# shellcheck source=tests/fixtures/skip.sh
. "$root/tests/fixtures/skip.sh"
# shellcheck source=tests/fixtures/alone.sh
. "$root/tests/fixtures/alone.sh"
# shellcheck source=tests/fixtures/seaweedfs.sh
. "$root/tests/fixtures/seaweedfs.sh"
find_seaweedfs "$target/seaweedfs" || {
  skipped "SeaweedFS is not available"
  exit
}
# The host's AWS identity and proxy must not take part.
unset "${!AWS_@}" HTTP_PROXY HTTPS_PROXY NO_PROXY http_proxy https_proxy no_proxy
export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
PYTHONPATH=$root/tests PATH=$target/debug:$seaweedfs:$PATH alone python3 "$root/tests/playground/store.py"
