#!/usr/bin/env bash
# usage: programs.sh COMMIT
# Prints the directory with both programs of a former release. They are built from its commit where they are not there yet,
# and are kept for all that runs on this machine.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
place=${XDG_CACHE_HOME:-$HOME/.cache}/borealis/releases/$1
built=${CARGO_TARGET_DIR:-$root/target}/debug
if [ ! -x "$place/borealis-node" ]; then
  git -C "$root" cat-file -e "$1^{commit}" || {
    echo "This checkout lacks the commit $1. Run \`git fetch --unshallow\`." >&2
    exit 1
  }
  echo "building $1" >&2
  rm -rf "$place"
  mkdir -p "$place/source" "$place/target/debug"
  # With new modification times, Cargo cannot mistake today's workspace crates for the release's.
  git -C "$root" archive "$1" | tar --touch -xC "$place/source"
  # Today's build settings let the release reuse the dependencies that are already compiled.
  sed -i '/^\[profile\./,$d' "$place/source/Cargo.toml"
  sed -n '/^\[profile\./,$p' "$root/Cargo.toml" >>"$place/source/Cargo.toml"
  cp -R "$root"/{.cargo,rust-toolchain.toml} "$place/source"
  [ ! -d "$built" ] || cp -a "$built/build" "$place/target/debug"
  (cd "$place/source" && CARGO_INCREMENTAL=0 CARGO_TARGET_DIR=$place/target \
    cargo build --quiet --workspace --bins)
  mv "$place"/target/debug/borealis-{operator,node} "$place/"
  rm -rf "$place/source" "$place/target"
fi
echo "$place"
