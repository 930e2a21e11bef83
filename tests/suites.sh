#!/usr/bin/env bash
# usage: make suites [SUITE="NAME..."]
# Runs the suites that need more than Cargo. Each installs what it needs. A failed suite does not stop the others.
# SUITE=list describes all of them.
set -euo pipefail
cd "$(dirname "$0")/.."
DEFAULT_SUITES=(container aws console store pools pytest checker docs charts)
target=$(mkdir -p "${CARGO_TARGET_DIR:-target}" && cd "$_" && pwd)
only=${ONLY:-}

stage() { .ci/stage.py "$suite$1" "${@:2}"; } # SUFFIX SECONDS COMMAND...

prepare() { # PACKAGE_GROUP...
  make workspace
  .ci/setup e2e "$@"
}

suite_container() { # The image as a replacement for mysql:8.0, with Docker or podman
  prepare image
  stage '' 900 tests/packages/container.sh --no-libraries
}

suite_testcontainers() { # The same, and Compose and the Testcontainers libraries
  prepare image
  stage '' 900 tests/packages/container.sh
}

suite_aws() { # The RDS API with boto3 and the AWS CLI; needs micromamba
  prepare
  stage -boto3 300 tests/playground/aws.sh
  stage -cli 600 tests/playground/aws.sh cli
}

suite_sdks() { # The Data API and IAM tokens with the AWS SDKs for Python, JavaScript, Go and Java
  prepare lint go:golang javac:default-jdk mvn:maven
  stage '' 900 tests/playground/aws.sh sdks
}

suite_terraform() { # The RDS API with Terraform (1.3 GB); ONLY=file selects one file; needs micromamba
  prepare
  tests/playground/aws.sh terraform "$only"
}

suite_console() { # The console in Chromium; PICTURE=docs/console.png saves a screenshot
  prepare browser
  npm install --silent --no-audit --no-fund --prefix node/control/console/tests
  PICTURE=${PICTURE:+$(realpath -m "$PICTURE")} \
    stage '' 900 node --test --test-concurrency=2 node/control/console/tests/*.test.mjs
}

suite_store() { # A restore from an object store (SeaweedFS) after all disks are lost; needs micromamba
  prepare
  stage '' 400 tests/playground/store.sh
}

suite_pools() { # Connection pools against a stale endpoint; ONLY="python go java" selects languages
  local languages
  read -ra languages <<<"${only:-python go}"
  prepare
  PYTHONPATH=$PWD/tests stage '' 900 tests/playground/pools/run.py "${languages[@]}"
}

suite_pytest() { # The pytest plugin; ONLY=words selects tests
  prepare
  stage '' 600 packages/python/tests/run.sh -k "$only"
}

suite_frameworks() { # The recipes for test frameworks, and two real projects' suites with the pytest plugin; needs root
  prepare lint go:golang javac:default-jdk mvn:maven ruby:ruby php:php-cli phpunit:phpunit
  ruby -W0 -ractive_record -rmysql2 -e '' 2>/dev/null || .ci/setup active_record:ruby-activerecord mysql2:ruby-mysql2
  php --ri pdo_mysql >/dev/null || .ci/setup pdo_mysql:php-mysql
  php -r 'require "Illuminate/autoload.php";' >/dev/null 2>&1 || .ci/setup Illuminate:php-laravel-framework
  stage -examples 600 tests/playground/test_suites.sh
  stage -projects 1200 tests/bench/real-suites.sh --binary "$target/debug/borealis-node" --servers borealis --rounds 1 --output -
}

suite_bugs() { # The verdicts of `playground test` on programs with known bugs; ONLY=names selects some, FULL=1 runs all scenarios
  local programs names
  read -ra names <<<"$only"
  prepare lint go:golang
  programs=$(.ci/venv buggy examples/clients/requirements.txt)
  npm install --silent --no-audit --no-fund --no-package-lock --prefix tests/playground/buggy
  go -C tests/playground/buggy vet .
  go -C tests/playground/buggy build -o "$target/buggy/bank" .
  PYTHONPATH=$PWD/tests:$PWD/examples/checkout \
    stage '' 2300 "$programs/python" -u tests/playground/buggy/check_verdicts.py "$target" "${names[@]}"
}

suite_bugs-tutorial() { # The commands of the pages about `playground test`, as they are written
  prepare
  stage '' 900 tests/docs/docs.sh docs/tutorials/finding-bugs.md docs/development/test-a-program.md
}

suite_checker() { # `make faults` for 30 seconds in each playground mode
  prepare
  stage -single-master 300 make faults MODE=single-master SECONDS=30 SEED=1 MYSQL_HOME=
  stage -multi-master 300 make faults MODE=multi-master SECONDS=30 SEED=1 MYSQL_HOME=
}

suite_restore() { # Clones and backtracks of a busy playground to N=100 random times; MODE=multi-master, SEED=x
  make workspace
  "$target/debug/e2e-check" restore --mode "${MODE:-single-master}" --count "${N:-100}" ${SEED:+--seed "$SEED"}
}

suite_docs() { # The commands of the README, the quickstart and the playground's tutorials, as they are written
  prepare
  make book
  stage '' 600 tests/docs/docs.sh
}

suite_quickstart() { # The kind quickstart, or PAGE, as it is written, on kind or (as root) on tests/local-kubernetes
  prepare image
  stage '' 1800 tests/docs/quickstart.sh
}

suite_charts() { # The Helm charts, the Argo CD health checks and the alerts; needs Helm or micromamba
  local helm promtool
  .ci/setup charts
  helm=$(.ci/conda helm kubernetes-helm=3)
  promtool=$(.ci/promtool)
  PATH=$helm:$promtool:$PATH stage '' 300 charts/check.sh
}

suite_packages() { # The output of `make packages`, on a Debian without Rust; needs root
  tests/packages/packages.sh target/packages
}

suite_arm64() { # Failovers and the released data with the packages for arm64, under QEMU; needs micromamba
  .ci/setup build e2e qemu-aarch64:qemu-user
  stage '' 3600 tests/packages/arm64.sh
}

suite_install() { # `cargo install --git` of the last commit; PROFILE=debug builds faster
  local options=()
  [ "${PROFILE:-}" != debug ] || options=(--debug)
  .ci/setup build e2e
  tests/packages/cargo_install.sh "${options[@]}"
}

suite_release() { # A release to a registry on loopback, and its installation on Kubernetes; needs root and micromamba
  .ci/setup build e2e htpasswd:apache2-utils
  PROFILE=${PROFILE:-debug} stage '' 3600 tests/packages/release.sh
}

suite_seeds() { # The seeds that have failed before, from .ci/seeds.txt
  make workspace
  .ci/seeds.py replay
}

[ $# -gt 0 ] || set -- "${DEFAULT_SUITES[@]}"
if [ "$1" = list ]; then
  sed -nE 's/^suite_([a-z0-9-]+)\(\) \{ # /\1\t/p' tests/suites.sh | expand -t 16
  exit
fi
for suite; do
  declare -F "suite_$suite" >/dev/null || {
    echo "There is no suite named $suite. \`make suites SUITE=list\` lists them." >&2
    exit 2
  }
done
if [ $# = 1 ]; then
  "suite_$suite"
  exit
fi
failed=()
trap 'exit 130' INT
# Bash ignores `set -e` in a function whose status is tested, so each suite gets its own process.
for suite; do tests/suites.sh "$suite" || failed+=("$suite"); done
[ ${#failed[@]} = 0 ] || {
  echo "These suites have failed: ${failed[*]}" >&2
  exit 1
}
