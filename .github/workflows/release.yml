# A tag such as v0.2.0 publishes the packages, the Python wheels and the Helm charts as a release, and the image as
# :0.2.0 for amd64 and arm64. The workflow needs only the repository's own token.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  version:
    runs-on: ubuntu-24.04
    outputs:
      version: ${{ steps.check.outputs.version }}
      image: ${{ steps.check.outputs.image }}
    steps:
      - uses: actions/checkout@v5
      - id: check
        name: Check that the tag, this repository, Cargo.toml, the charts and the changelog agree
        run: |
          packages/version.sh "${GITHUB_REF_NAME#v}"
          grep -qxF "repository = \"$GITHUB_SERVER_URL/$GITHUB_REPOSITORY\"" Cargo.toml \
            || { echo "Set repository in Cargo.toml to $GITHUB_SERVER_URL/$GITHUB_REPOSITORY" >&2; exit 1; }
          printf '%s\n' "version=${GITHUB_REF_NAME#v}" "image=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
  ci:
    needs: version
    uses: ./.github/workflows/ci.yml
  build:
    needs: [version, ci]
    permissions: {contents: read, packages: write}
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, architecture: amd64}
          - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      IMAGE: ${{ needs.version.outputs.image }}:${{ needs.version.outputs.version }}-${{ matrix.architecture }}
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v5
      - name: Build the packages against Debian 12's glibc
        run: |
          docker run --rm --volume "$PWD:/src" --workdir /src --env "SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)" \
            rust:1.100-bookworm make packages
          sudo mv target/packages/SHA256SUMS "target/packages/SHA256SUMS-$ARCHITECTURE"
      - uses: actions/upload-artifact@v4
        with: {name: "packages-${{ matrix.architecture }}", path: target/packages}
      - run: docker build --tag "$IMAGE" .
      - run: docker run --rm --entrypoint borealis-node "$IMAGE" --version
      - run: docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN" && docker push "$IMAGE"
        env: {TOKEN: "${{ github.token }}"}
  publish:
    needs: [version, build]
    permissions: {contents: write, packages: write}
    runs-on: ubuntu-24.04
    env:
      IMAGE: ${{ needs.version.outputs.image }}
      VERSION: ${{ needs.version.outputs.version }}
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with: {pattern: "packages-*", path: release, merge-multiple: true}
      - name: Package the CRDs and the charts, with this repository's image as the default
        run: |
          packages/charts.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "$IMAGE" release
          awk 'FNR == 1 { print "---" } 1' crds/yaml/*.yaml >release/borealis-crds.yaml
      - name: Publish the image, then the release
        run: |
          tags=(--tag "$IMAGE:$VERSION" --tag "$IMAGE:v$VERSION") options=()
          if [[ $VERSION = *-* ]]; then options+=(--prerelease); else tags+=(--tag "$IMAGE:latest"); fi
          docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create "${tags[@]}" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes "${options[@]}" release/*
