#!/usr/bin/env bash
# usage: tests/docs/quickstart.sh [kind|stand-in]
# Runs the README's commands for kind and then the quickstart, as they are written; see quickstart.py. The image is made
# from the debug build, unless IMAGE names one. PAGE selects another page that starts with `make kind`, such as
# docs/tutorials/application.md.
#
#   kind      Uses real kind, with Docker or podman. This is the default if kind is installed.
#   stand-in  Uses the kind-like mode of tests/local-kubernetes, with the version in KUBERNETES. Needs root.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/local-kubernetes/version.sh
. "$here/../local-kubernetes/version.sh"
default=stand-in
! command -v kind >/dev/null || default=kind
case ${1:-$default} in
  kind) ;;
  stand-in)
    "$here/../local-kubernetes/build.sh"
    PATH=$here/../local-kubernetes/stand-ins:$PATH:$bin
    export KUBERNETES KIND_EXPERIMENTAL_PROVIDER=docker
    ;;
  *)
    echo "usage: $0 [kind|stand-in]" >&2
    exit 2
    ;;
esac
# The quickstart ends by deleting the cluster.
for engine in docker podman; do
  if grep -qx borealis <<<"$(KIND_EXPERIMENTAL_PROVIDER=$engine kind get clusters 2>/dev/null)"; then
    echo "$0: a cluster already exists. Run \`make kind-down\` or \`tests/local-kubernetes/cluster.sh down\` first." >&2
    exit 1
  fi
done
exec python3 "$here/quickstart.py" "$(realpath -m "${CARGO_TARGET_DIR:-$here/../../target}")" "${PAGE:-docs/getting-started/kind.md}"
