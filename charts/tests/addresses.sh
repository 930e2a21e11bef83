# shellcheck shell=bash disable=SC2154
# Checks that the charts pull and link to nothing that is not published; sourced by check.sh.

# Helm knows this resource only when it talks to a cluster.
render_for_cluster() { render borealis "$@" --api-versions batch/v1/Job --set aws.enabled=true; }
check "an installation without an image is refused" fails_with "image.repository is not set" render_for_cluster "$operator"
check "helm template without an image names no real registry" holds "image: set-image-repository.invalid/borealis:" \
  render borealis "$operator"
check "all pods use the given image" occurs 3 "image: registry.example.com/borealis:dev" \
  render_for_cluster "$operator" --set image.repository=registry.example.com/borealis,image.tag=dev
check "all pods use the given pull policy" occurs 3 "imagePullPolicy: Always" \
  render_for_cluster "$operator" --set image.repository=registry.example.com/borealis,image.pullPolicy=Always

former_values=$charts/released/borealis-operator-2027-01-02.yaml
check "the former default image is never pulled" occurs 3 "imagePullPolicy: Never" \
  render_for_cluster "$operator" --values "$former_values"
check "a tag alone selects the former default, which is never pulled" occurs 3 "imagePullPolicy: Never" \
  render_for_cluster "$operator" --set image.tag=dev
check "the former default image keeps the clusters' pull policy" holds "BOREALIS_IMAGE_PULL_POLICY, value: IfNotPresent" \
  render_for_cluster "$operator" --values "$former_values"
check "the alerts have no links" refused holds runbook_url rendered_rules

render_published() { # repository-url image-repository
  local directory code=0
  directory=$(mktemp -d)
  PATH=$(dirname "$helm"):$PATH "$charts/../packages/charts.sh" "$1" "$2" "$directory" >/dev/null \
    && render_for_cluster "$directory"/borealis-operator-*.tgz --set prometheusRule.enabled=true || code=1
  rm -r "$directory"
  return $code
}
published=(render_published https://example.com/borealis registry.example.com/borealis)
check "a published chart has its image as the default" occurs 3 "image: registry.example.com/borealis:" "${published[@]}"
check "a published chart links the alerts to its repository" \
  holds "runbook_url: https://example.com/borealis/blob/main/docs/troubleshooting.md#borealisnowriter" "${published[@]}"
former_image=$(sed -n 's/^  repository: //p' "$former_values")
check "a chart published under the former name pulls its image" occurs 3 "imagePullPolicy: IfNotPresent" \
  render_published "https://github.com/${former_image#*/}" "$former_image"
