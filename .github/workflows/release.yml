# A tag such as v0.5.0 publishes the image, the Helm charts and the packages. A run that you start manually builds and
# tests the same files, and publishes nothing. The steps are the scripts in packages/release, which `make suites SUITE=release`
# also runs. The workflow needs only the repository's own token.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run: {shell: bash}
env:
  CARGO_INCREMENTAL: "0"
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - &checkout
        uses: actions/checkout@v7
        with: {persist-credentials: false}
      - run: packages/release/check.sh "${TAG:-v$(packages/version.sh)}" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        env: {TAG: "${{ github.ref_type == 'tag' && github.ref_name || '' }}"}
  test:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: &debian
      image: rust:1.100-bookworm
      # The tests need an init process that reaps stopped clusters, mounts of their own, and clusters in /dev/shm.
      options: --init --privileged --shm-size 4g
    steps:
      - *checkout
      - &micromamba
        uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      # The Python of actions/setup-python is built for Ubuntu's glibc. The other programs of conda-forge's environment
      # stay off the PATH, because the image is made of Debian's.
      - &prepare-debian
        name: Install Rust and Python
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup toolchain install --no-self-update
          micromamba create --quiet --yes --prefix /opt/python --channel conda-forge "python=$(<.python-version)"
          ln -s /opt/python/bin/python3 /usr/local/bin/python3
      - run: make test
  linux:
    needs: check
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container: *debian
    steps:
      - *checkout
      - *micromamba
      - *prepare-debian
      - run: packages/release/build.sh target/builds
      - &upload
        uses: actions/upload-artifact@v7
        with: {name: "build-${{ runner.os }}-${{ runner.arch }}", path: target/builds, if-no-files-found: error, overwrite: true}
  macos:
    needs: check
    runs-on: macos-26
    timeout-minutes: 120
    steps:
      - *checkout
      - uses: actions/setup-python@v7
        with: {python-version-file: .python-version}
      - name: Install Rust and the mysql client
        run: |
          rustup toolchain install --no-self-update
          brew install mysql-client
          echo "$(brew --prefix mysql-client)/bin" >>"$GITHUB_PATH"
      - run: packages/release/build.sh target/builds
      - *upload
  publish:
    # This job waits for macos, but does not need it to pass. A Mac whose tests have failed has uploaded nothing.
    needs: [test, linux, macos]
    if: ${{ !cancelled() && github.event_name == 'push' && needs.test.result == 'success' && needs.linux.result == 'success' }}
    permissions: {contents: write, packages: write}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - *checkout
      - *micromamba
      - uses: actions/download-artifact@v8
        with: {pattern: "build-*", path: target/builds, merge-multiple: true}
      - run: packages/release/publish.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "ghcr.io/${GITHUB_REPOSITORY,,}" target/builds
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_TOKEN: ${{ github.token }}
  action:
    needs: publish
    # Without this condition, a failure of macos would skip this job too.
    if: ${{ !cancelled() && needs.publish.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - *checkout
      - uses: ./
      - run: packages/smoke_test.sh
