# Each target installs only the packages that it needs. `make help` lists the targets.
SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
TARGET := $(or $(CARGO_TARGET_DIR),target)
NODE := $(TARGET)/debug/borealis-node
MANIFEST ?= examples/single-master.yaml
SEED ?=
SEEDS ?=
MODE ?= single-master
ROW_LOCKS ?=
WORKLOAD ?=
SECONDS ?= 60
FULL ?=
ONLY ?=
N ?=
SKIP ?=
COUNT ?=
MINUTES ?=
SINCE ?=
PROFILE ?=
PAGE ?=
SUITE ?=
$(if $(filter-out debug release,$(PROFILE)),$(error PROFILE is "$(PROFILE)"; use debug or release))
stage := .ci/stage.py
# $(call build,DEFAULT_PROFILE) starts a Cargo command. With workspace-features, development builds share their dependencies.
build = cargo build --locked $(if $(filter release,$(or $(PROFILE),$(1))),--release --config .cargo/optimized.toml,-p workspace-features)
# $(call prebuilt,DEFAULT_PROFILE,BINARY...) fails if PREBUILT=1 is set and one of the binaries is missing.
prebuilt = $(if $(PREBUILT),$(foreach file,$(addprefix $(TARGET)/$(or $(PROFILE),$(1))/,$(2)),$(if $(wildcard $(file)),,\
  $(error PREBUILT=1 needs $(file), which does not exist. Put the binary there, or leave out PREBUILT=1 to build it))))
tests := cargo test --workspace --quiet --no-fail-fast
# The test targets come from the file names, so that no new one is left out. Those named `it` start servers.
crates := $(wildcard */Cargo.toml */*/Cargo.toml node/*/*/Cargo.toml)
test_directories := $(crates:/Cargo.toml=/tests)
test_files := $(wildcard $(test_directories:=/*.rs) $(test_directories:=/*/main.rs))
test_targets := $(sort $(basename $(notdir $(test_files:/main.rs=))))
unit_tests := $(tests) --lib --bins $(addprefix --test ,$(filter-out it simulation,$(test_targets)))
# `make sim` and `make model` run the two modules that are skipped here.
simulation_scenarios := $(tests) --test simulation -- --skip random:: --skip model::
# `make sim-full` runs the same tests with all seeds, and the long searches for injected bugs.
simulation_tests := env MOMENTS=30 CUTS=20 LOCK_SEEDS=5 $(simulation_scenarios) --skip injected_bugs:: --skip locks_under_faults::injected

##@ Run

help: ## List the targets
	@awk -F ':.*## ' '/^##@/ { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# PREBUILT=1 uses the binary that is already in the target directory, and needs no Rust.
playground: playground-build ## Build borealis-node and run the cluster of MANIFEST until Ctrl-C; PROFILE=release builds for load tests
	@$(TARGET)/$(or $(PROFILE),debug)/borealis-node playground up -f $(MANIFEST)

playground-build:
	$(call prebuilt,debug,borealis-node)
	@$(if $(PREBUILT),,.ci/setup build)
	@$(if $(PREBUILT),true,$(call build,debug) -p node --bin borealis-node)

# Building the image's binary on the host reuses the build of `make playground`, but needs Debian's packages and the
# Cargo of rustup, which is a link to rustup itself. A distribution's own Cargo is too old.
BUILDER ?= $(shell [ -e /etc/debian_version ] && [ "$$(command -v cargo)" -ef "$$(command -v rustup)" ] && echo host || echo container)
kind_binary = $(if $(IMAGE),,$(if $(PREBUILT)$(filter host,$(BUILDER)),$(TARGET)/$(or $(PROFILE),debug)/borealis))
kind: ## Create a three-zone kind cluster, install the operator and apply MANIFEST; PROFILE=release builds for load tests
	$(if $(filter-out host container,$(BUILDER)),$(error BUILDER is "$(BUILDER)"; use host or container))
	$(if $(IMAGE),,$(call prebuilt,debug,borealis))
	@BINARY=$(kind_binary) examples/kind/kind.sh check
	@$(if $(IMAGE)$(PREBUILT)$(filter release,$(PROFILE)),,echo "The first build takes several minutes on two cores, and needs 4 GB of memory.")
	@$(if $(kind_binary),.ci/setup $(if $(PREBUILT),,build) image)
	@$(if $(kind_binary),$(if $(PREBUILT),,$(call build,debug) -p packages --bins))
	@BINARY=$(kind_binary) examples/kind/kind.sh up $(MANIFEST)

kind-down: ## Delete the kind cluster and all its data
	@examples/kind/kind.sh down

demo: ## Kill an instance under load in each mode, and print the longest gap between two writes
	@.ci/setup build
	@cargo build -p workspace-features -p node --bin borealis-node --example demo
	@timeout --kill-after=10 300 $(TARGET)/debug/examples/demo examples/single-master.yaml examples/multi-master.yaml

##@ Build

build: ## Build borealis-node and borealis-operator
	@.ci/setup build
	$(call build,debug) -p node -p operator --bins

image: ## Build a container image without Docker into target/image.tar; PROFILE=debug builds faster
	$(call prebuilt,release,borealis)
	@.ci/setup $(if $(PREBUILT),,build) image
	$(if $(PREBUILT),,$(call build,release) -p packages --bins)
	@packages/files.sh target/image $(TARGET)/$(or $(PROFILE),release)/borealis
	@python3 packages/archive.py target/image target/image.tar $(or $(IMAGE),borealis:dev)

packages: ## Build a .tar.gz, a Python wheel, on Linux a .deb, and their checksums into target/packages; PROFILE=debug builds faster
	@.ci/setup build python3:python3
	@python3 packages/make.py --profile $(or $(PROFILE),release) target/packages

book: ## Build the manual with mdBook into target/book
	@docs/build.sh

setup: ## Install the packages for all tests and lints at once
	@.ci/setup test stress lint browser image e2e charts

# All binaries and tests, with the same selection of packages as `make test`.
workspace:
	@.ci/setup build
	@cargo build --quiet --workspace --bins --tests

##@ Develop

test: ## Run the Rust tests, except the stress tests
	@.ci/setup test
	@$(stage) build 3000 $(MAKE) workspace
	@echo "The unit, simulation and integration tests run at once. Each group prints its output when it ends."
	@$(MAKE) --jobs --keep-going --output-sync unit-tests simulation-tests integration-tests

unit-tests:
	@$(stage) $@ 1800 $(unit_tests)

simulation-tests:
	@$(stage) $@ 1800 $(simulation_tests)

# These tests spend much of their time waiting, so they get more threads than a small host has cores.
integration-tests:
	@$(stage) $@ 1800 $(tests) --test it -- --skip stress:: --test-threads 3

test-crate: ## Run the tests of CRATE whose names contain ONLY, without building the other crates' tests
	$(if $(CRATE),,$(error name a crate, such as CRATE=node-sql))
	@cargo test --quiet -p workspace-features -p $(CRATE) --tests -- $(ONLY)

lint: ## Check formatting, lints, types, terminology, links, generated files and released interfaces
	@$(MAKE) lint-rust scripts check-gen

lint-rust: ## The part of lint that runs rustfmt and Clippy
	cargo fmt --all --check
	packages/workspace-features/check.sh
	cargo clippy --workspace --all-targets --quiet -- -D warnings
# `cargo install` builds this package alone, without the features that other packages enable.
	cargo check --quiet -p node --bins

check: lint ## Run lint and the unit and simulation tests, and record the results of long checks; use it before each commit
	@.ci/long_checks.py record
	$(unit_tests)
	$(simulation_tests)
	@! command -v cargo-deny >/dev/null || $(MAKE) deny ADVISORIES=1

# Clippy does not link, so `true` stands in for the tools that build the C dependencies, which would need Apple's SDK.
macos-check: ## Compile and lint the workspace for macOS on Apple silicon; nothing is linked or run
	@.ci/setup build
	rustup target add aarch64-apple-darwin
	env $(addsuffix _aarch64_apple_darwin=true,CC CXX AR) cargo clippy --locked --workspace --all-targets --quiet \
	  --target aarch64-apple-darwin --target-dir $(TARGET)/macos -- -D warnings

deny: ## Check the dependencies' licences and sources; ADVISORIES=1 also downloads and checks security advisories
	@tools=$$(.ci/conda cargo-deny cargo-deny=0.19) \
	  && $$tools/cargo-deny check bans licenses sources $(if $(ADVISORIES),advisories)

scripts: ## The part of lint that needs no Rust build: Python, shell, JavaScript, Java, Go, workflows and docs
	@.ci/setup lint
	@.ci/lint/run

fix: ## Format the code and apply the linters' safe fixes
	@.ci/setup lint
	.ci/lint/run fix
	cargo clippy --workspace --all-targets --quiet --fix --allow-dirty --allow-staged
	cargo fmt --all

gen: workspace ## Regenerate the CRDs, their copies in the chart, the chart's schema and the reference pages
	@for file in crds/yaml/*.yaml; do \
	  $(TARGET)/debug/crdgen $$(basename $$file .yaml) > $$file.new && mv $$file.new $$file || exit; done
	@charts/gen.sh
	@PYTHONPATH=tests python3 tests/interfaces/reference.py

check-gen: workspace ## Fail if a generated file is out of date, or if a flag, CRD field, metric or JSON key of the last release's manual is gone
	@for file in crds/yaml/*.yaml; do $(TARGET)/debug/crdgen $$(basename $$file .yaml) | diff -u $$file - \
	  || { echo "$$file is out of date: run make gen" >&2; exit 1; }; done
	@PYTHONPATH=tests python3 tests/interfaces/reference.py --check
	@PYTHONPATH=tests python3 tests/interfaces/released.py

long-checks: ## Print each long check's last result, its age and duration, and whether it is due; SINCE as for release-check
	@.ci/long_checks.py status --only "$(ONLY)" --since "$(SINCE)"

release-check: workspace ## Run the long checks that are due, oldest first; SINCE=commit repeats earlier passes, ONLY=names selects some, and MINUTES=N limits the time
	@.ci/long_checks.py release --only "$(ONLY)" --since "$(SINCE)" $(if $(MINUTES),--seconds $$((60 * $(MINUTES))))

explore: workspace ## Run the simulation, the fuzzers and the generators on fresh seeds for MINUTES=10; ONLY=names selects some
	@.ci/seeds.py explore --only "$(ONLY)" --seconds $$((60 * $(or $(MINUTES),10)))

volume: workspace ## Save a volume of this build, with queries and results, for the tests of later releases
	@node/tests/released/make.sh $(NODE)

##@ Longer Rust tests

stress-test: ## Run the integration tests that keep every core busy, move a lot of data or need sysbench; ONLY and SKIP filter by name
	@.ci/setup test stress
	$(tests) --test it -- $(or $(ONLY),stress::) $(addprefix --skip ,$(SKIP))

sim: ## Simulate random faults for SEEDS=N seeds; SEED=x replays one, and SIM_TRACE=1 traces it
	SEED=$(SEED) SEEDS=$(SEEDS) $(tests) --test simulation -- --nocapture random::

sim-full: ## Run the simulation's scenarios with all seeds, and check that it finds each injected bug
	$(simulation_scenarios)

model: ## Model-check the commit protocol; FULL=1 adds the large cases, and ONLY=words selects cases and prints traces
	MODEL=$(if $(FULL),full,standard) ONLY="$(ONLY)" $(tests) --test simulation -- --nocapture model::

fuzz: ## Fuzz the SQL engine and the MySQL protocol for SECONDS=N each; SEED=x repeats a run
	@last=$$(mktemp); FUZZ_LAST=$$last FUZZ_SECONDS=$(SECONDS) SEED=$(SEED) $(tests) --lib --test it -- --nocapture fuzz \
	  || { echo "the last statement:"; cat $$last; rm $$last; exit 1; }; rm $$last

properties-test: ## Run the unit tests of the crates that have property tests; SEED=x selects other cases
	PROPTEST_RNG_SEED=$(or $(SEED),1) cargo test --quiet --lib -p workspace-features \
	  $(shell grep -l '^proptest' $(crates) | xargs sed -n 's/^name = "\(node-.*\)"/-p \1/p')

slow-test: ## Run the integration tests with the full number of rounds; ONLY=words selects tests
	@.ci/setup test stress
	RUN_SLOW_TESTS=1 $(tests) --test it -- --nocapture $(ONLY)

##@ End-to-end tests

suites: ## Test playgrounds, the manual, the charts and the packages with real clients; SUITE=names selects suites, and SUITE=list lists them
	@tests/suites.sh $(SUITE)

docker-test: ## Build the root Dockerfile on a Docker engine without a network, and test that image; needs root on Debian
	@.ci/setup e2e image
	@$(stage) $@ 5400 tests/packages/docker.sh

compat-check: workspace ## Fail if a sample differs from MySQL 8.0 in an unknown way; ONLY=names selects comparisons, and SEED=x and COUNT=N generate other cases; needs MYSQL_HOME or micromamba
	@.ci/setup e2e
	@if [ -n "$(ONLY)" ]; then \
	  tests/compat/run.sh --check --comparisons $(ONLY) $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)); \
	  elif [ -n "$$MYSQL_HOME" ] || command -v micromamba >/dev/null; then \
	  $(stage) $@ 900 tests/compat/run.sh --comparisons statements --only '^main/(func_|union|subselect\.|view\.|trigger\.)' --check \
	  && $(stage) $@-cases 600 tests/compat/run.sh --comparisons cases --check \
	  && $(stage) $@-workloads 900 tests/compat/run.sh --comparisons parameters,repreparation,values,side-effects,stored-programs,changes,refusals,transaction-control,forwarding,schedules,cluster-schedules --check \
	  && $(stage) $@-binary-log 600 tests/compat/run.sh --comparisons binary-log,replication --check; \
	  else echo "skipped: MySQL 8.0 is not available"; [ -z "$$CI" ]; fi

journeys-test: workspace ## Check the findings of `playground test` on four real servers; ONLY=names selects them, REPEATS=N repeats each
	@.ci/setup e2e
	@BOREALIS_NODE=$(abspath $(TARGET))/$(or $(PROFILE),debug)/borealis-node \
	  $(stage) $@ 7200 python3 tests/compat/journeys/check.py $(or $(REPEATS),1) $(ONLY)

faults: workspace ## Inject random faults under load and check consistency: MODE=single-master|multi-master|kubernetes, ROW_LOCKS=INSTANCE|CLUSTER, WORKLOAD=transactions|random-ddl, SECONDS=N, SEED=x; MYSQL_HOME attaches a MySQL replica
	@if [ "$(MODE)" = kubernetes ] && [ -n "$(ROW_LOCKS)$(WORKLOAD)" ]; then echo "ROW_LOCKS and WORKLOAD need a playground; use MODE=multi-master" >&2; exit 2; fi
	@if [ "$(MODE)" = kubernetes ]; then FAULT_SECONDS=$(SECONDS) FAULT_SEED=$(SEED) $(MAKE) e2e ONLY=failures/test_random_faults.py; else \
	  $(TARGET)/debug/e2e-check playground --mode $(MODE) --seconds $(SECONDS) $(if $(SEED),--seed $(SEED)) \
	    $(if $(ROW_LOCKS),--row-locks $(ROW_LOCKS)) $(if $(WORKLOAD),--workload $(WORKLOAD)) \
	    $(if $(MYSQL_HOME),--mysql-home "$(MYSQL_HOME)"); fi

compat: compat-tools ## Run other projects' test suites on Borealis and MySQL 8.0: ONLY=statements,random,cases,django,sqlalchemy,go-sql-driver,programs,answers,applications,tools,privileges,drivers,migrations,migration-histories,replicated-migrations,replication,blue-green
	@tests/compat/run.sh $(if $(ONLY),--comparisons $(ONLY))

compat-tools: workspace
	@.ci/setup e2e lint mariadb_config:libmariadb-dev go:golang php:php-cli javac:default-jdk mvn:maven unzip:unzip
	@php --ri mysqli >/dev/null || .ci/setup mysqli:php-mysql

e2e: workspace ## Test the operator on the cluster of KUBECONFIG, on kind, or (as root) on tests/local-kubernetes; ONLY=paths selects from tests/kubernetes
	@.ci/setup e2e image browser
	@programs=$$(.ci/venv tests tests/requirements.txt) && $$programs/pytest $(addprefix tests/kubernetes/,$(or $(ONLY),core))

failovers: ## Measure N=100 failovers for each kind of fault on three zones; needs root
	@FAILOVERS=$(or $(N),100) FAILOVER_DOCS=docs/internals $(MAKE) e2e ONLY=failures/test_failover_times.py

##@ Benchmarks

bench: ## Write the report tests/bench/ONLY.md; the default, results, compares throughput and latency with MySQL, MariaDB and Galera
	@tests/bench/report.sh $(or $(ONLY),results)

# No target creates a file of its own name.
.PHONY: $(shell grep -oE '^[a-z0-9-]+:' $(MAKEFILE_LIST) | tr -d :)
