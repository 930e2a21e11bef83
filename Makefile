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
SECONDS ?= 60
FULL ?=
ONLY ?=
N ?=
stage := .ci/stage
build_image_binary := cargo build --locked -p packages --bins $(if $(filter debug,$(PROFILE)),,--release)
# Tests always select the whole workspace. Another selection of packages changes the features of the dependencies, and
# Cargo then rebuilds most of them.
tests := cargo test --workspace --quiet
# The test targets come from the file names, so that no new test file is left out.
test_targets = $(addprefix --test ,$(basename $(notdir $(1))))
unit_tests := --lib --bins --test engine --test nodes $(call test_targets,$(wildcard crds/tests/*.rs node/api/tests/*.rs))
simulation_tests := $(call test_targets,$(filter-out %/model.rs %/random.rs,$(wildcard node/sim/tests/*.rs)))

##@ Run

help: ## List the targets
	@awk -F ':.*## ' '/^##@/ { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# PREBUILT=1 uses the binary that is already in the target directory.
playground: ## Build borealis-node and run the cluster of MANIFEST (default: examples/single-master.yaml) until Ctrl-C
	@.ci/setup build
	@$(if $(PREBUILT),true,cargo build -p node --bin borealis-node)
	@$(NODE) playground up -f $(MANIFEST)

# By default, the container engine builds the image, and the host needs no Rust. With PROFILE=debug or PROFILE=release,
# Cargo builds the binary on the host. PREBUILT=1 uses the binary that is already in the target directory.
kind_binary := $(if $(IMAGE),,$(if $(PROFILE)$(PREBUILT),$(TARGET)/$(or $(PROFILE),debug)/borealis))
kind: ## Create a three-zone kind cluster, install the operator and apply MANIFEST; PROFILE=debug builds faster
	$(if $(filter-out debug release,$(PROFILE)),$(error PROFILE is "$(PROFILE)"; use debug or release))
	@examples/kind/kind.sh check
	@$(if $(kind_binary),.ci/setup image)
	@$(if $(kind_binary),$(if $(PREBUILT),,$(build_image_binary)))
	@BINARY=$(kind_binary) examples/kind/kind.sh up $(MANIFEST)

kind-down: ## Delete the kind cluster and all its data
	@examples/kind/kind.sh down

demo: ## Kill an instance under load in each mode, and print the longest gap between two writes
	@.ci/setup build
	@cargo build -p node --bin borealis-node --example demo
	@timeout --kill-after=10 300 $(TARGET)/debug/examples/demo examples/single-master.yaml examples/multi-master.yaml

##@ Build

build: ## Build borealis-node and borealis-operator
	@.ci/setup build
	cargo build -p node -p operator --bins

image: ## Build a container image without Docker into target/image.tar; PROFILE=debug builds faster
	@.ci/setup image
	$(build_image_binary)
	@packages/files.sh target/image $(TARGET)/$(or $(PROFILE),release)/borealis
	@python3 packages/archive.py target/image target/image.tar $(or $(IMAGE),borealis:dev)

packages: ## Build a .tar.gz, a .deb and their checksums into target/packages
	@.ci/setup build python3:python3
	cargo build --release --locked -p node -p operator --bins
	@packages/make.sh $(TARGET)/release target/packages

book: ## Build the manual with mdBook into target/book
	@docs/build.sh

setup: ## Install the packages for all tests and lints at once
	@.ci/setup test lint browser image e2e charts

# All binaries and tests, with the same selection of packages as `make test`.
workspace:
	@.ci/setup build
	@cargo build --quiet --workspace --bins --tests

##@ Develop

test: ## Run the Rust tests: unit, simulation and integration
	@.ci/setup test
	@$(stage) build 3000 $(MAKE) workspace
	@$(stage) unit-tests 900 $(tests) $(unit_tests)
	@$(stage) simulation-tests 600 $(tests) $(simulation_tests)
	@$(stage) integration-tests 1500 $(tests) --test it

lint: ## Check formatting, lints, types, terminology, links, generated files and released interfaces
	@$(MAKE) lint-rust scripts check-gen check-interfaces

lint-rust: ## The part of lint that runs rustfmt and Clippy
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --quiet -- -D warnings
# `make playground` and `cargo install` build this package alone, without the features that other packages enable.
	cargo check --quiet -p node --bins

check: lint ## Run lint and the unit and simulation tests; use it before each commit
	$(tests) $(unit_tests) $(simulation_tests)
	@if cargo deny --version >/dev/null 2>&1; then cargo deny check; else echo "cargo-deny is not installed: licences and advisories are not checked"; fi

scripts: ## The part of lint that needs no Rust build: Python, shell, JavaScript, Java, Go, workflows and docs
	@.ci/setup lint
	@.ci/lint/run

fix: ## Format the code and apply the linters' safe fixes
	@.ci/setup lint
	.ci/lint/run fix
	cargo clippy --workspace --all-targets --quiet --fix --allow-dirty --allow-staged
	cargo fmt --all

gen: workspace ## Regenerate the CRDs, their copies in the chart, and the reference pages
	@for file in crds/yaml/*.yaml; do \
	  $(TARGET)/debug/crdgen $$(basename $$file .yaml) > $$file.new && mv $$file.new $$file || exit; done
	@charts/gen.sh
	@python3 e2e/interfaces/reference.py

check-gen: workspace ## Fail if a generated file is out of date
	@for file in crds/yaml/*.yaml; do $(TARGET)/debug/crdgen $$(basename $$file .yaml) | diff -u $$file - \
	  || { echo "$$file is out of date: run make gen" >&2; exit 1; }; done
	@python3 e2e/interfaces/reference.py --check

check-interfaces: workspace ## Fail if a released flag, CRD field, metric or JSON key is gone
	@python3 e2e/interfaces/released.py

volume: workspace ## Save a volume of this build, with queries and results, for the tests of later releases
	@node/tests/released/make.sh $(NODE)

##@ Longer Rust tests

sim: ## Simulate random faults for SEEDS=N seeds; SEED=x replays one, and SIM_TRACE=1 traces it
	SEED=$(SEED) SEEDS=$(SEEDS) $(tests) --test random -- --nocapture

model: ## Model-check the commit protocol; FULL=1 adds the large cases, and ONLY=words selects cases and prints traces
	MODEL=$(if $(FULL),full,standard) ONLY="$(ONLY)" $(tests) --test model -- --nocapture

fuzz: ## Fuzz the SQL engine and the MySQL protocol for SECONDS=N each; SEED=x repeats a run
	@last=$$(mktemp); FUZZ_LAST=$$last FUZZ_SECONDS=$(SECONDS) SEED=$(SEED) $(tests) --lib --test it -- --nocapture fuzz \
	  || { echo "the last statement:"; cat $$last; rm $$last; exit 1; }; rm $$last

slow-test: ## Run the integration tests with the full number of rounds
	@.ci/setup test
	RUN_SLOW_TESTS=1 $(tests) --test it -- --nocapture

##@ End-to-end tests without Kubernetes

suites: container-test compat-check aws-test console-test store-test pools-test checker docs-test charts-test ## Run the suites that CI runs in this group

suite-tools: workspace
	@.ci/setup e2e

container-test: suite-tools ## Test the image as a replacement for mysql:8.0, with Docker or podman and Testcontainers
	@.ci/setup image
	@$(stage) $@ 900 e2e/container.sh

compat-check: suite-tools ## Compare a sample of results with MySQL 8.0; needs MYSQL_HOME or micromamba
	@if [ -n "$$MYSQL_HOME" ] || command -v micromamba >/dev/null; then \
	  $(stage) $@ 900 python3 compat --parts statements --only '^main/(func_|union|subselect\.|view\.|trigger\.)' --check \
	  && $(stage) $@-cases 600 python3 compat --parts cases --check; \
	  else echo "skipped: MySQL 8.0 is not available"; [ -z "$$CI" ]; fi

aws-test: suite-tools ## Test the RDS API with boto3 and the AWS CLI, in a network namespace; needs micromamba
	@$(stage) $@-boto3 300 e2e/aws.sh
	@$(stage) $@-cli 600 e2e/aws.sh cli

console-test: suite-tools ## Test the console in Chromium; PICTURE=docs/console.png saves a screenshot
	@.ci/setup browser
	@npm install --silent --no-audit --no-fund --prefix console/tests
	@PICTURE=$(abspath $(PICTURE)) $(stage) $@ 600 node --test console/tests/page.test.mjs

store-test: suite-tools ## Restore a cluster from an object store (SeaweedFS) after all disks are lost; needs micromamba
	@$(stage) $@ 400 e2e/store.sh

pools-test: suite-tools ## Test connection pools against a stale endpoint; POOLS="python go java" selects languages
	@$(stage) $@ 900 e2e/pools/run.py $(or $(POOLS),python go)

checker: suite-tools ## Run `make faults` for 30 seconds in each playground mode
	@$(stage) $@-single-master 300 $(MAKE) faults MODE=single-master SECONDS=30
	@$(stage) $@-multi-master 300 $(MAKE) faults MODE=multi-master SECONDS=30

docs-test: suite-tools book ## Run the commands of the README, the quickstart and the tutorials as they are written
	@$(stage) $@ 600 e2e/docs.sh

charts-test: ## Lint and render the Helm charts, and test the Argo CD health checks and the alerts; needs Helm or micromamba
	@.ci/setup charts
	@helm=$$(.ci/conda helm kubernetes-helm=3) && promtool=$$(.ci/promtool) \
	  && PATH=$$helm:$$promtool:$$PATH $(stage) $@ 300 charts/check.sh

sdks-test: suite-tools ## Test the Data API and IAM tokens with the AWS SDKs for Python, JavaScript, Go and Java
	@.ci/setup lint go:golang javac:default-jdk mvn:maven
	@$(stage) $@ 900 e2e/aws.sh sdks

terraform-test: suite-tools ## Test the RDS API with Terraform (1.3 GB, about fifteen minutes); needs micromamba
	@e2e/aws.sh terraform

packages-test: ## Install the output of `make packages` on a Debian without Rust and run a cluster; needs root
	@e2e/packages.sh target/packages

faults: workspace ## Inject random faults under load and check consistency: MODE=single-master|multi-master|kubernetes, ROW_LOCKS=INSTANCE|CLUSTER, SECONDS=N, SEED=x
	@if [ "$(MODE)" = kubernetes ] && [ -n "$(ROW_LOCKS)" ]; then echo "ROW_LOCKS needs a playground; use MODE=multi-master" >&2; exit 2; fi
	@if [ "$(MODE)" = kubernetes ]; then FAULT_SECONDS=$(SECONDS) FAULT_SEED=$(SEED) e2e/run.sh faults; else \
	  $(TARGET)/debug/e2e-check playground --mode $(MODE) --seconds $(SECONDS) $(if $(SEED),--seed $(SEED)) \
	    $(if $(ROW_LOCKS),--row-locks $(ROW_LOCKS)); fi

restore-test: workspace ## Clone and backtrack a busy cluster to N random points in time (100; 10 on Kubernetes); MODE and SEED as for faults
	@if [ "$(MODE)" = kubernetes ]; then MOMENTS=$(N) MOMENT_SEED=$(SEED) e2e/run.sh moments; else \
	  $(TARGET)/debug/e2e-check restore --mode $(MODE) --count $(or $(N),100) $(if $(SEED),--seed $(SEED)); fi

# The released name of restore-test.
moments: restore-test

compat: suite-tools ## Run other projects' test suites on Borealis and MySQL 8.0: PARTS=statements,random,cases,django,sqlalchemy,go-sql-driver,programs,answers,applications,tools,privileges,drivers,migrations
	@.ci/setup lint mariadb_config:libmariadb-dev go:golang php:php-cli javac:default-jdk mvn:maven unzip:unzip
	@python3 compat $(if $(PARTS),--parts $(PARTS))

##@ End-to-end tests on Kubernetes

kubernetes-tools: workspace
	@.ci/setup e2e image browser
	@$(stage) $@ 2700 e2e/run.sh build

e2e: kubernetes-tools ## Test the operator on the cluster of KUBECONFIG, on kind, or (as root) on e2e/cluster; ONLY=names selects groups
	@e2e/run.sh $(ONLY)

e2e-versions: kubernetes-tools ## Run the kind quickstart and a smoke test on older Kubernetes versions and on IPv6; needs root
	@e2e/run.sh versions

quickstart-test: workspace ## Run the kind quickstart as it is written, on kind or (as root) on e2e/cluster
	@.ci/setup e2e image
	@$(stage) $@ 1800 e2e/quickstart.sh

failovers: kubernetes-tools ## Measure N=100 failovers for each kind of fault on three zones; needs root
	@FAILOVERS=$(or $(N),100) FAILOVER_DOCS=docs/internals e2e/run.sh failovers

# Kubernetes versions before 1.37 reject the CRD of the previous release.
upgrades: kubernetes-tools ## Upgrade from the previous release N=20 times under load; needs root
	@KUBERNETES=1.37 UPGRADES=$(or $(N),20) e2e/run.sh former

##@ Benchmarks

bench: ## Compare throughput and latency with MySQL, MariaDB and Galera
	@bench/run.sh
	@bench/run.sh --threads 64 --rounds 1 --subjects single,multi,galera,sync \
	  --tests oltp_update_index,oltp_write_only,oltp_read_write,oltp_insert --output bench/results-64.md

bench-tpcc: ## Compare TPC-C through three writers with Galera and MySQL
	@bench/run.sh --tests tpcc --warehouses 2 --seconds 20 --rounds 1 --subjects multi,multi-locks,sync,mysql --output bench/tpcc.md

bench-zones: ## Compare with Galera when the three zones have a network delay between them; needs root
	@bench/run.sh --network zones --subjects single,multi,galera,sync \
	  --tests oltp_update_index,oltp_read_write,one_client,hot_row --output bench/zones.md

bench-options: ## Measure the cost of TLS between nodes and of a backtrack window
	@bench/options.sh

bench-bounds: ## Plot memory and disk use while the same rows are updated ten million times
	@bench/bounds.sh

bench-purge: ## Measure scan time and disk use while ROWS (ten million) pass through a queue table
	@bench/purge.sh --rows $(or $(ROWS),10000000)

bench-growth: ## Plot throughput by rows, instances, transactions and restarts, and compare an import with MariaDB
	@bench/growth.sh

bench-outdated: ## Measure the migration of 200,000 string keys that an earlier release stored
	@bench/outdated.sh

bench-analytics: ## Compare the 22 queries of CH-benCHmark with MySQL 8.0
	@bench/analytics.sh

bench-translation: workspace ## Measure the cost of statements that miss the statement cache; BESIDE=FILE compares with another borealis-node
	@python3 bench/translation.py $(BESIDE) $(NODE)

bench-readmission: ## Measure the time to rebuild two lost disks under load
	@bench/readmission.sh

bench-failover: ## Compare failover time after SIGKILL, SIGTERM and SIGSTOP with Galera
	@bench/failover.sh

bench-resume: ## Compare the time to resume from auto-pause with a cold start of MariaDB
	@bench/resume.sh

bench-console: ## Measure the console's overhead on a cluster under full load
	@bench/console.sh

bench-snapshots: ## Measure snapshots and clones of a cluster under write load
	@bench/snapshots.sh

# No target creates a file of its own name.
.PHONY: $(shell grep -oE '^[a-z0-9-]+:' $(MAKEFILE_LIST) | tr -d :)
