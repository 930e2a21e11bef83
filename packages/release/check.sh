#!/usr/bin/env bash
# usage: packages/release/check.sh TAG REPOSITORY_URL
# The first step of a release. Fails unless the tag, the repository, Cargo.toml, the charts and the changelog agree.
set -euo pipefail
tag=${1:?name the tag} url=${2:?name the address of the repository}
cd "$(dirname "$0")/../.."
version=$(packages/version.sh)
[ "$tag" = "v$version" ] || {
  echo "The tag is $tag, but Cargo.toml has version $version. Delete the tag, and push v$version." >&2
  exit 1
}
# action.yml downloads from this address.
grep -qxF "repository = \"$url\"" Cargo.toml || {
  echo "Set repository in Cargo.toml to $url" >&2
  exit 1
}
