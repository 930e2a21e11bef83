#!/usr/bin/env bash
# usage: packages/release/publish.sh REPOSITORY_URL IMAGE_REPOSITORY BUILDS
# The last step of a release. BUILDS has the directories of build.sh; only that of macOS may be missing. Pushes the
# image and the Helm charts, and then creates the release with `gh`. After a failure, you can run it again. If the
# release exists, only its files and notes are replaced, which adds those of macOS.
# REGISTRY_USER and REGISTRY_TOKEN log in to the registry. It needs crane and Helm, or micromamba.
set -euo pipefail
url=${1:?name the address of the repository} image=${2:?name the repository of the image}
builds=$(realpath "${3:?name the directory of the builds}")
: "${REGISTRY_USER:?}" "${REGISTRY_TOKEN:?}"
cd "$(dirname "$0")/../.."
version=$(packages/version.sh)
downloads=$url/releases/download/v$version
architectures=(amd64 arm64)
crane=$(.ci/conda crane crane=0.21) helm=$(.ci/conda helm kubernetes-helm=3)
PATH=$crane:$helm:$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files

fail() {
  echo "$0: $*" >&2
  exit 1
}

collect_files() {
  local architecture build file
  for architecture in "${architectures[@]}"; do
    for file in image.tar "borealis-$version-linux-$architecture.tar.gz" "borealis_${version}_$architecture.deb"; do
      [ -f "$builds/linux-$architecture/$file" ] || fail "$builds/linux-$architecture/$file is missing"
    done
  done
  mkdir "$files"
  for build in "$builds"/*/; do
    (cd "$build" && sha256sum --quiet --check SHA256SUMS && cut -d ' ' -f 3 SHA256SUMS | xargs cp -t "$files")
  done
  packages/charts.sh "$url" "$image" "$files"
  awk 'FNR == 1 { print "---" } 1' crds/yaml/*.yaml >"$files/borealis-crds.yaml"
  sed "s|^default_url=.*|default_url='$downloads'|" packages/install.sh >"$files/install.sh"
  (cd "$files" && sha256sum -- *) >"$work/SHA256SUMS"
  mv "$work/SHA256SUMS" "$files"
}

# The images of the two architectures get no tags of their own.
push_image() {
  local architecture archive digest manifests=()
  for architecture in "${architectures[@]}"; do
    archive=$builds/linux-$architecture/image.tar
    digest=$(crane digest --tarball "$archive")
    crane push "$archive" "$image@$digest"
    [[ $(crane config "$image@$digest") = *"\"architecture\": \"$architecture\""* ]] \
      || fail "$archive is not an image for $architecture"
    manifests+=(--manifest "$image@$digest")
  done
  crane index append --docker-empty-base "${manifests[@]}" --tag "$image:$version"
  crane tag "$image:$version" "v$version"
  [[ $version = *-* ]] || crane tag "$image:$version" latest
}

print_notes() {
  local wheel
  cat <<X
Before you upgrade, read the [changelog]($url/blob/v$version/CHANGELOG.md).

| To install | Run |
|---|---|
| The operator | \`helm install borealis oci://$image/charts/borealis-operator --version $version -n borealis-system --create-namespace --wait\` |
| A cluster | \`helm install shop oci://$image/charts/aurora-cluster --version $version --wait\` |
| The image | \`docker pull $image:$version\` |
| \`borealis-node\` and \`kubectl aurora\` | \`curl -fsSL $downloads/install.sh \\| sh\` |
| The same in GitHub Actions | \`uses: ${url#*://*/}@v$version\` |
X
  for wheel in "$files"/*.whl; do
    wheel=${wheel##*/}
    echo "| The pytest plugin for $(basename "${wheel##*-}" .whl) | \`pip install $downloads/$wheel\` |"
  done
  [ -d "$builds/darwin-arm64" ] || printf '\n%s\n' "This release has no files for macOS, because their build or tests failed."
}

collect_files
print_notes >"$work/notes.md"
if gh release view "v$version" --repo "$url" >/dev/null 2>&1; then
  gh release upload "v$version" --repo "$url" --clobber "$files"/*
  gh release edit "v$version" --repo "$url" --notes-file "$work/notes.md"
  exit
fi
# The credentials are deleted with the other temporary files.
export DOCKER_CONFIG=$work/docker HELM_REGISTRY_CONFIG=$work/docker/config.json
crane auth login "${image%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_TOKEN"
push_image
for chart in "$files"/*.tgz; do helm push "$chart" "oci://$image/charts"; done
options=(--repo "$url" --verify-tag --title "Borealis $version" --notes-file "$work/notes.md")
[[ $version != *-* ]] || options+=(--prerelease)
gh release create "v$version" "${options[@]}" "$files"/*
