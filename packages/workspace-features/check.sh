#!/usr/bin/env bash
# Fails if `make test` would compile a dependency of `make playground` again because its features differ.
set -euo pipefail
cd "$(dirname "$0")/../.."
features() { cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed -e 's/ (\*)//' -e '/^crds /d' | sort -u; }
playground=$(features -p workspace-features --edges normal,build)
workspace=$(features --workspace --edges normal,build,dev)
different=$(comm -23 <(echo "$playground") <(echo "$workspace") | cut -d ' ' -f 1,2)
[ -z "$different" ] || {
  echo "Enable these features in packages/workspace-features/Cargo.toml:"
  grep -F "$different" <<<"$workspace"
  exit 1
} >&2
