# The checks of .ci/run and all long checks of .ci/long_checks.toml as parallel jobs, and the tests that need Docker.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
env:
  CARGO_INCREMENTAL: "0"
jobs:
  plan:
    runs-on: ubuntu-24.04
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - id: list
        name: List the arguments of make for each job
        run: |
          {
            printf '%s\n' 'lint deny ADVISORIES=1' 'test stress-test suites SUITE=seeds' 'sim SEEDS=500' compat-check suites e2e
            # The job `image` builds the Dockerfile on its real base image.
            .ci/long_checks.py targets | grep -vx docker-test
          } | jq --raw-input --null-input --raw-output '"targets=\([inputs])"' >>"$GITHUB_OUTPUT"
  check:
    name: ${{ matrix.targets }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        targets: ${{ fromJSON(needs.plan.outputs.targets) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/setup-python@v7
        with: {python-version-file: .python-version}
      - uses: actions/setup-node@v6
        with: {node-version: 26}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", cache: false}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: 25}
      - name: Install Maven 3.10 and GCC 16, which no setup action offers
        working-directory: ${{ runner.temp }}
        run: |
          mvn --quiet --batch-mode dependency:unpack -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory=.
          micromamba create --quiet --yes --prefix "$PWD/gcc" --channel conda-forge gcc_impl_linux-64=16
          mkdir bin
          ln -s "$PWD/gcc/bin/x86_64-conda-linux-gnu-gcc" bin/gcc
          printf '%s\n' "$PWD/apache-maven-3.10.3/bin" "$PWD/bin" >>"$GITHUB_PATH"
      - uses: Swatinem/rust-cache@v2
        with: {shared-key: workspace}
      # Ubuntu's chromium package installs a snap, so the runner's Chrome takes its place.
      - run: sudo ln -sf /usr/bin/google-chrome /usr/bin/chromium
      - &remove-mysql
        name: Remove Oracle's MySQL, which conflicts with the MariaDB packages of .ci/setup
        run: sudo apt-get remove --yes mysql-client-core-8.0 mysql-server-core-8.0
      # These jobs need tests/local-kubernetes, which the tests use only if kind is missing.
      - run: sudo rm "$(command -v kind)"
        if: startsWith(matrix.targets, 'e2e') && matrix.targets != 'e2e'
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
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-python@v7
        with: {python-version-file: .python-version}
      - uses: actions/setup-node@v6
        with: {node-version: 26}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", cache: false}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: 25}
      - run: docker build --tag borealis:ci .
      - *remove-mysql
      - run: .ci/setup e2e && IMAGE=borealis:ci tests/packages/container.sh
      - name: Test the example on the real Python image
        run: |
          docker build --build-arg BOREALIS_IMAGE=borealis:ci --tag checkout-tests --file examples/checkout/Dockerfile examples
          docker run --rm checkout-tests borealis-node playground test --init schema.sql -- python corrected.py
  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-python@v7
        with: {python-version-file: .python-version}
      # The runner has Docker, kind, kubectl, Helm and the mysql client.
      - name: Build the image and start a cluster, as a new user does
        run: make kind BUILDER=container
      - run: make kind-down
      - name: Run the quickstart with that image
        run: IMAGE=localhost/borealis:dev tests/docs/quickstart.sh kind
