#!/usr/bin/env bash
# Writes the chart's copies of the CRDs in crds/yaml. A copy is optional, is kept on uninstall, and has a fingerprint by
# which another release of the chart recognizes it. The AuroraCluster CRD also includes the deletion protection policy.
# With `--check`, fails if a copy is out of date instead.
#
# Neither place can be a symbolic link to the other. Helm follows links, but Flux omits them when it fetches a Git
# repository, so it would see a chart without CRDs or an empty crds/yaml.
set -euo pipefail
charts=$(cd "$(dirname "$0")" && pwd)
template() { # FILE
  local plural fingerprint
  plural=$(basename "$1" .yaml) fingerprint=$(sha256sum <"$1" | cut -c 1-16)
  echo "{{- if and .Values.crds.create (include \"operator.definition.ours\" (list . \"$fingerprint\" \"$plural.borealis.dev\")) }}"
  awk -v fingerprint="$fingerprint" '{ print } /^metadata:/ {
    print "  annotations:\n    helm.sh/resource-policy: keep\n    borealis.dev/fingerprint: \"" fingerprint "\"" }' "$1"
  [ "$plural" != auroraclusters ] || echo '{{- include "operator.protection" . }}'
  echo '{{- end }}'
}
for file in "$charts"/../crds/yaml/*.yaml; do
  copy=$charts/borealis-operator/templates/crds/$(basename "$file")
  if [ "${1:-}" = --check ]; then template "$file" | diff -u "$copy" -; else template "$file" >"$copy"; fi
done
