#!/usr/bin/env bash
# usage: packages/charts.sh REPOSITORY_URL IMAGE_REPOSITORY OUT
# Packages the Helm charts of a release. The charts in the checkout name no repository and no image, so this adds both.
set -euo pipefail
url=$1 image=$2 out=$3
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R "$root"/charts/{borealis-operator,aurora-cluster} "$work"
for chart in "$work"/*/Chart.yaml; do
  printf '%s\n' "home: $url" "sources: [$url]" >>"$chart"
done
sed -i "s|^  repository: .*|  repository: $image|" "$work/borealis-operator/values.yaml"
helm package "$work"/* --destination "$out"
