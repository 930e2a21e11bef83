#!/usr/bin/env bash
# usage: tests/packages/cargo_install.sh [OPTION...]
# Installs borealis-node from this checkout's last commit with `cargo install --git`, and runs a cluster through a
# failover outside the checkout. Options such as --debug go to `cargo install`.
#
# Cargo builds from scratch in a temporary directory. Set CARGO_TARGET_DIR to reuse the dependencies of an earlier build.
set -euo pipefail
checkout=$(cd "$(dirname "$0")/../.." && pwd)
command -v mysql >/dev/null || {
  echo "The mysql client is missing. Install default-mysql-client." >&2
  exit 1
}
prefix=$(mktemp -d)
trap 'rm -rf "$prefix"' EXIT
if [ -n "${CARGO_TARGET_DIR:-}" ]; then CARGO_TARGET_DIR=$(realpath -m "$CARGO_TARGET_DIR"); fi

# In the checkout, rustup selects the toolchain of rust-toolchain.toml. Cargo still ignores .cargo/config.toml, as it
# does for every installation from Git.
(cd "$checkout" && PATH=$prefix/bin:$PATH cargo install --locked --git "file://$checkout" --root "$prefix" "$@" node)

installed=$("$prefix/bin/borealis-node" --version)
expected="borealis-node $("$checkout/packages/version.sh")"
[ "$installed" = "$expected" ] || {
  echo "FAIL  Cargo installed $installed instead of $expected. Is the version committed?" >&2
  exit 1
}
PATH=$prefix/bin:$PATH "$checkout/packages/smoke_test.sh"
