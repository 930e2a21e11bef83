#!/usr/bin/env bash
# usage: packages/version.sh
# Prints the version in Cargo.toml. Fails if the version or appVersion of a chart differs from it: the operator chart's
# appVersion is the default image tag. Also fails if CHANGELOG.md has no section for the version.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)
for chart in charts/*/Chart.yaml; do
  for key in version appVersion; do
    grep -qxF "$key: $version" "$chart" || {
      echo "$chart must have '$key: $version', as in Cargo.toml" >&2
      exit 1
    }
  done
done
grep -qxF "## $version" CHANGELOG.md || {
  echo "CHANGELOG.md must have a section '## $version' that says what a user must know or do to upgrade" >&2
  exit 1
}
echo "$version"
