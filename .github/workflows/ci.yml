# The checks of .ci/run as parallel jobs, and the tests that need more time or real kind. The release workflow calls this one.
name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
env:
  CARGO_INCREMENTAL: "0"
jobs:
  check:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: lint, targets: lint}
          - {name: test, targets: test}
          - {name: simulation, targets: sim model SEEDS=2000}
          - {name: suites, targets: suites}
          - {name: kubernetes, targets: e2e}
          - {name: kubernetes-versions, targets: e2e-versions}
          - {name: helm-upgrade, targets: e2e ONLY=helm_upgrade}
          - {name: monitoring, targets: e2e ONLY=monitoring}
          - {name: settings, targets: "e2e ONLY='settings rds_full blocked'"}
          - {name: auto-pause, targets: e2e ONLY=pause}
          - {name: aws-sdks, targets: sdks-test}
          - {name: bootstrap, targets: "e2e ONLY='setup_faults import_mysql'"}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
      - uses: Swatinem/rust-cache@v2
        with: {key: "${{ matrix.name }}"}
      # Ubuntu's chromium package installs a snap, so the runner's Chrome takes its place.
      - run: sudo ln -sf /usr/bin/google-chrome /usr/bin/chromium
      # These jobs need e2e/cluster, which e2e/run.sh uses only if kind is missing.
      - run: sudo rm "$(command -v kind)"
        if: matrix.name == 'monitoring' || matrix.name == 'kubernetes-versions'
      # Build without root, so that the cache can be saved.
      - run: make workspace
      # The tests mount file systems and create network namespaces.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" sh -c "make $TARGETS"
        env: {TARGETS: "${{ matrix.targets }}"}
      - run: sudo chown -R "$USER" target ~/.cargo
        if: always()
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: docker build --tag borealis:ci .
      - run: .ci/setup e2e && IMAGE=borealis:ci e2e/container.sh
  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      # The runner has Docker, kind, kubectl, Helm and the mysql client.
      - name: Build the image and start a cluster, as a new user does
        run: make kind
      - run: make kind-down
      - name: Run the quickstart with that image
        run: IMAGE=localhost/borealis:dev e2e/quickstart.sh kind
