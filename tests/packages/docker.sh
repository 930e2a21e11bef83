#!/usr/bin/env bash
# usage: tests/packages/docker.sh [build | test]
# Builds the root Dockerfile on a real Docker engine that has no network, and runs a failover, the manual's Compose files
# and the other checks of container.sh in that image. An argument selects one of the two steps. Needs root on Debian.
#
# PROFILE and JOBS are the Dockerfile's arguments; the default profile here is debug. The engine keeps its images and its
# build cache in target/docker. Only `build` reuses that cache, so that a whole run builds as a new user does.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
directory=${CARGO_TARGET_DIR:-$root/target}/docker
image=borealis:dev
cd "$root"
# shellcheck source=tests/fixtures/skip.sh
. tests/fixtures/skip.sh

build_image() {
  local base archive=$directory/rust.tar
  base=$(awk '$1 == "FROM" { print $2; exit }' Dockerfile)
  if [ ! -e "$archive" ] || [ -n "$(find Cargo.lock Dockerfile rust-toolchain.toml tests/packages/docker/rust_image.sh -newer "$archive")" ]; then
    mkdir -p "$directory"
    tests/packages/docker/rust_image.sh "$archive"
  fi
  tests/packages/docker/engine.sh "$directory" docker import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' "$archive" "$base"
  tests/packages/docker/engine.sh "$directory" docker build --progress plain --build-arg "PROFILE=${PROFILE:-debug}" \
    ${JOBS:+--build-arg "JOBS=$JOBS"} --tag "$image" .
  tests/packages/docker/engine.sh "$directory" docker image prune --force >/dev/null
}

test_image() {
  local tools
  tools=$(.ci/conda docker-compose docker-compose=5)
  COMPOSE=$tools/docker-compose IMAGE=$image tests/packages/docker/engine.sh "$directory" tests/packages/container.sh --only-compose
}

if [ "$(id -u)" != 0 ] || ! grep -qx ID=debian /etc/os-release; then
  skipped "this suite needs root on Debian"
  exit
fi
case ${1:-} in
  build) build_image ;;
  test) test_image ;;
  '')
    tests/packages/docker/engine.sh "$directory" docker builder prune --all --force >/dev/null
    build_image
    test_image
    ;;
  *)
    echo "usage: $0 [build | test]" >&2
    exit 2
    ;;
esac
