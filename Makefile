# Everything here works on a fresh checkout; `make help` lists it.
SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
TARGET := $(or $(CARGO_TARGET_DIR),target)
NODE := $(TARGET)/debug/borealis-node
MANIFEST ?= examples/single-master.yaml
SEED ?=
SEEDS ?=
MODE ?= single-master
SECONDS ?= 60
FULL ?=
ONLY ?=
N ?=
stage := .ci/stage
# Always the whole workspace, and of it the tests that are named: cargo builds most of it again for every other choice of
# packages.
tests := cargo test --workspace --quiet
units := --lib --bins --test engine --test nodes

help: ## Lists the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## Installs the packages that building and testing need, where they are missing
	@.ci/setup

build: ## Builds both programs
	cargo build -p node -p operator --bins

demo: setup ## Both modes in turn: up, load, kill an instance under load, the longest gap between two writes
	@cargo build -p node --bin borealis-node --example demo
	@timeout --kill-after=10 300 $(TARGET)/debug/examples/demo examples/single-master.yaml examples/multi-master.yaml

playground: setup ## Runs the cluster of MANIFEST (default: examples/single-master.yaml) until Ctrl-C
	@cargo build -p node --bin borealis-node
	@$(NODE) playground up -f $(MANIFEST)

# The limits are for a machine with two cores and nothing built yet.
test: setup ## Everything that continuous integration checks
	@$(stage) format 120 cargo fmt --all --check
	@$(stage) scripts 900 .ci/lint/run
	@$(stage) lint 2400 cargo clippy --workspace --all-targets --quiet -- -D warnings
# As `make playground` and `cargo install` build it: without the features that other crates ask dependencies for.
	@$(stage) playground-alone 900 cargo check --quiet -p node --bins
	@$(stage) build 2400 cargo build --workspace --quiet --bins --tests
	@$(stage) unit-tests 900 $(tests) $(units)
	@$(stage) simulation-tests 600 $(tests) --test scenarios --test injected_bugs --test checkpoints --test archive
	@$(stage) simulation 600 $(MAKE) sim SEEDS=2000
	@$(stage) model 600 $(MAKE) model
	@$(stage) integration-tests 1500 $(tests) --test it -- --show-output
	@$(stage) containers 600 e2e/container.sh
	@$(stage) aws 300 e2e/aws.sh
	@$(stage) aws-cli 600 e2e/aws.sh cli
	@$(stage) store 300 e2e/store.sh
	@$(stage) pools 300 e2e/pools/run.py python go
	@$(stage) console 600 $(MAKE) console-test
	@$(stage) compatibility 900 $(MAKE) compat-check
	@$(stage) checker 600 $(MAKE) checker
	@$(stage) generated-files 300 $(MAKE) check-gen
	@$(stage) kubernetes-tools 2700 e2e/run.sh build
	@$(stage) charts 300 charts/check.sh
	@$(stage) kubernetes 2400 e2e/run.sh
	@$(stage) kubernetes-versions 1200 e2e/run.sh versions

scripts: setup ## Format, lints and types of Python, shell and JavaScript, the format of Java and Go, links between pages
	@.ci/lint/run

check: ## The part of `make test` that needs no processes: format, lints, unit tests, generated files, dependencies
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --quiet -- -D warnings
	$(MAKE) scripts
	$(tests) $(units) --test scenarios --test injected_bugs --test checkpoints --test archive
	$(MAKE) check-gen
	@if cargo deny --version >/dev/null 2>&1; then cargo deny check; else echo "cargo-deny is not installed: licences and advisories are not checked"; fi

fix: setup ## Formats the code and applies what its linters can
	.ci/lint/run fix
	cargo clippy --workspace --all-targets --quiet --fix --allow-dirty --allow-staged
	cargo fmt --all

gen: ## Writes the generated files: the resource definition, also into the chart
	@cargo build --quiet --workspace --bins --tests
	@$(TARGET)/debug/crdgen > crds/yaml/auroraclusters.yaml.new
	@mv crds/yaml/auroraclusters.yaml.new crds/yaml/auroraclusters.yaml
	@charts/gen.sh

check-gen: ## Fails if the generated files are not what `make gen` writes
	@cargo build --quiet --workspace --bins --tests
	@$(TARGET)/debug/crdgen | diff -u crds/yaml/auroraclusters.yaml - \
	  || { echo "crds/yaml is out of date: run make gen" >&2; exit 1; }

sim: ## Random faults in a simulated cluster: SEEDS=N of them; SEED=x replays one, with SIM_TRACE=1 in full
	SEED=$(SEED) SEEDS=$(SEEDS) $(tests) --test random -- --nocapture

fuzz: ## Statements and packets made at random, for SECONDS=N each: none may panic, hang or take all memory; SEED=x
	@last=$$(mktemp); FUZZ_LAST=$$last FUZZ_SECONDS=$(SECONDS) SEED=$(SEED) $(tests) --lib --test it -- --nocapture fuzz \
	  || { echo "the last statement:"; cat $$last; rm $$last; exit 1; }; rm $$last

# The same choice of packages as `make build` and `make test` have, so that nothing is built twice.
faults: ## Random faults under load, and a verdict about what clients saw: MODE=single-master|multi-master|kubernetes, SECONDS=N, SEED=x
	@if [ "$(MODE)" = kubernetes ]; then FAULT_SECONDS=$(SECONDS) FAULT_SEED=$(SEED) e2e/run.sh faults; else \
	  cargo build --quiet --workspace --bins --tests && \
	  $(TARGET)/debug/e2e-check playground --mode $(MODE) --seconds $(SECONDS) $(if $(SEED),--seed $(SEED)); fi

checker: ## A short `make faults` in each mode of the playground
	@$(MAKE) faults MODE=single-master SECONDS=30
	@$(MAKE) faults MODE=multi-master SECONDS=30

pools-test: setup ## SQLAlchemy's, Go's and Java's pools on an endpoint that is as slow as Aurora's
	@cargo build --quiet --workspace --bins --tests
	@e2e/pools/run.py

console-test: setup ## The console in a real browser, every fault and every lesson; PICTURE=docs/console.png paints README's picture
	@cargo build --quiet --workspace --bins --tests
	@npm install --silent --no-audit --no-fund --prefix console/tests
	@PICTURE=$(abspath $(PICTURE)) node --test console/tests/page.test.mjs

model: ## Visits every state of the protocol's model; FULL=1: larger ones too; ONLY=words: some, with traces
	MODEL=$(if $(FULL),full,standard) ONLY="$(ONLY)" $(tests) --test model -- --nocapture the_rules

e2e: ## The tests on a real Kubernetes: a KUBECONFIG, kind, or one of its own
	@$(stage) kubernetes 2400 e2e/run.sh

failovers: ## Measures N=100 failovers by each fault on a three-zone Kubernetes, as root, and writes docs/failover.md
	@FAILOVERS=$(or $(N),100) FAILOVER_DOCS=docs e2e/run.sh failovers

upgrades: ## N=20 upgrades of the last release under load, on a three-zone Kubernetes, as root
	@KUBERNETES=1.37 UPGRADES=$(or $(N),20) e2e/run.sh former # Older ones refuse that release's resource definition.

bench: ## Measures Borealis next to MariaDB and Galera on this machine
	@bench/run.sh
	@bench/run.sh --threads 64 --rounds 1 --subjects single,mariadb,galera --output bench/results-64.md

bench-options: ## Measures what TLS between the nodes and a backtrackWindow cost writes
	@bench/options.sh

bench-bounds: ## Updates the same rows ten million times and draws memory and disk
	@bench/bounds.sh

bench-purge: ## Passes ROWS (ten million) through a queue table, and drops a gigabyte: scans stay quick, disk space comes back
	@bench/purge.sh --rows $(or $(ROWS),10000000)

bench-growth: ## Draws speed over rows, instances, transactions and restarts, and loads a dump next to MariaDB
	@bench/growth.sh

bench-outdated: ## Opens 200,000 rows of an earlier release, whose text keys have to be stored anew, and asks meanwhile
	@bench/outdated.sh

bench-analytics: ## Measures the 22 queries of CH-benCHmark next to MySQL 8.0
	@bench/analytics.sh

bench-translation: ## Measures what statements cost that are new to a session; BESIDE=FILE: next to that borealis-node
	@cargo build --quiet --workspace --bins --tests
	@python3 bench/translation.py $(BESIDE) $(NODE)

bench-readmission: ## Measures how long two lost disks take to be copied back, under load
	@bench/readmission.sh

bench-failover: ## Measures failover: SIGKILL, SIGTERM and SIGSTOP of the writer, and a writer of several; next to Galera
	@bench/failover.sh

bench-console: ## Measures what the console costs a cluster under full load, and whether its page stays smooth
	@bench/console.sh

bench-snapshots: ## Measures snapshots and clones of a cluster that is written to
	@bench/snapshots.sh

moments: ## Clones and backtracks a busy cluster to N random moments (100, on Kubernetes 10), each judged by what was acknowledged: MODE as for faults, SEED=x
	@if [ "$(MODE)" = kubernetes ]; then MOMENTS=$(N) MOMENT_SEED=$(SEED) e2e/run.sh moments; else \
	  cargo build --quiet --workspace --bins --tests && \
	  $(TARGET)/debug/e2e-check moments --mode $(MODE) --count $(or $(N),100) $(if $(SEED),--seed $(SEED)); fi

packages: ## Builds both programs for others: .tar.gz, .deb and checksums, into target/packages
	cargo build --release --locked -p node -p operator --bins
	@packages/make.sh $(TARGET)/release target/packages

# Who pulls the image notices megabytes; a release has to stay under 60.
image: setup ## Makes a container image of this checkout without Docker: target/image.tar, for `docker load` or `podman load`; PROFILE=debug has it soon
	cargo build --locked -p packages --bins $(if $(filter debug,$(PROFILE)),,--release)
	@packages/files.sh target/image $(addprefix $(TARGET)/$(or $(PROFILE),release)/,borealis borealis-unpack)
	@python3 packages/archive.py target/image target/image.tar $(or $(IMAGE),borealis:dev) $(if $(filter debug,$(PROFILE)),,60)

packages-test: ## Installs what `make packages` has made on a Debian without Rust, and runs a cluster there; as root
	@e2e/packages.sh target/packages

container-test: setup ## The image in the place of mysql:8.0, with podman and Testcontainers
	@e2e/container.sh

aws-test: setup ## The API of Amazon RDS by boto3 and by `aws`, which micromamba installs, where no network is
	@cargo build --quiet --workspace --bins --tests
	@e2e/aws.sh
	@e2e/aws.sh cli

terraform-test: setup ## The same by Terraform, which micromamba installs: 1.3 GB, and seven minutes
	@cargo build --quiet --workspace --bins --tests
	@e2e/aws.sh terraform

store-test: setup ## All disks are lost, and a cluster comes back from an object store: SeaweedFS, which micromamba installs
	@cargo build --quiet --workspace --bins --tests
	@e2e/store.sh

compat: setup ## Plays other projects' test suites and applications on Borealis and on MySQL 8.0: PARTS=statements,random,cases,django,sqlalchemy,go-sql-driver,programs,answers,applications,tools,privileges,drivers
	@.ci/setup mariadb_config:libmariadb-dev go:golang php:php-cli javac:default-jdk mvn:maven unzip:unzip
	@cargo build --quiet --workspace --bins --tests
	@python3 compat $(if $(PARTS),--parts $(PARTS))

compat-check: setup ## The part of `make compat` that `make test` has; it needs MySQL 8.0 (MYSQL_HOME, or micromamba)
	@cargo build --quiet --workspace --bins --tests
	@if [ -n "$$MYSQL_HOME" ] || command -v micromamba >/dev/null; then python3 compat --parts statements --only '^main/(func_|union|subselect\.|view\.|trigger\.)' --check \
	  && python3 compat --parts cases --check; \
	  else echo "there is no MySQL 8.0: answers are not compared"; fi

volume: ## Keeps a volume of this build, with questions and answers, for the tests of later ones
	@cargo build --quiet --workspace --bins --tests
	@node/tests/released/make.sh $(NODE)

slow-test: ## The integration tests with the full number of rounds
	RUN_SLOW_TESTS=1 $(tests) --test it -- --nocapture

.PHONY: aws-test bench bench-analytics bench-bounds bench-console bench-failover bench-growth bench-options bench-outdated bench-purge bench-readmission bench-snapshots bench-translation build check check-gen checker compat compat-check console-test container-test demo e2e failovers faults fix fuzz gen help image model moments packages packages-test playground pools-test scripts setup sim slow-test store-test terraform-test test upgrades volume
