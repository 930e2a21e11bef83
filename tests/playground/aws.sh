#!/usr/bin/env bash
# usage: aws.sh [boto3 | cli [FILE] | terraform [FILE] | sdks]
# Tests the AWS APIs with real clients: boto3, version 2 of the AWS CLI, Terraform and its provider (1.3 GB), or the SDKs for
# Python, JavaScript, Go and Java. The clients are installed first. The tests then run in a network namespace that has only
# a loopback interface, so that no request can reach Amazon.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
target=$(realpath "${CARGO_TARGET_DIR:-$root/target}")
work=$(mktemp -d)
cleanup() {
  # The playground is still running only if the tests were interrupted.
  "$target/debug/borealis-node" playground --data-dir "$work/data" down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT

# shellcheck source=tests/fixtures/skip.sh
. "$root/tests/fixtures/skip.sh"
# shellcheck source=tests/fixtures/alone.sh
. "$root/tests/fixtures/alone.sh"

# shellcheck source=tests/playground/aws/client.sh
. "$root/tests/playground/aws/client.sh"
python=$(client_python "$target")
installed() { # FOLDER PACKAGE...
  [ -d "$1/bin" ] || command -v micromamba >/dev/null || {
    skipped "installing ${*:2} needs micromamba"
    exit
  }
  [ -d "$1/bin" ] || micromamba create --yes --quiet --prefix "$1" --channel conda-forge "${@:2}"
  PATH=$1/bin:$PATH
}
options=()
case ${1:-boto3} in
  boto3) tests=(test_errors.py test_data_api.py test_contract.py) ;;
  cli)
    tests=(test_cli.py test_blue_green.py)
    [ -z "${2:-}" ] || tests=("$2")
    installed "$target/awscli" awscli=2
    ;;
  terraform)
    tests=(test_terraform.py test_terraform_secrets.py)
    [ -z "${2:-}" ] || tests=("$2")
    installed "$target/terraform" terraform=1.15.5 terraform-provider-aws=6.46.0
    export TERRAFORM_PLUGINS=$target/terraform/plugins
    ;;
  sdks)
    for program in node npm go mvn javac; do
      command -v "$program" >/dev/null || {
        skipped "the tests of the AWS SDKs, because $program is not installed"
        exit
      }
    done
    tests=(sdks/test_sdks.py) options=(--noconftest)
    export SDK_BUILD_DIR=$target/aws-sdks PYTHONPATH=$root/tests/playground/aws
    "$root/tests/playground/aws/sdks/build.sh" "$SDK_BUILD_DIR"
    ;;
  *)
    echo "usage: $0 [boto3 | cli [FILE] | terraform [FILE] | sdks]" >&2
    exit 2
    ;;
esac
export AWS_ENDPOINT_URL=http://127.0.0.1:4566 AWS_REGION=eu-west-1 AWS_DEFAULT_REGION=eu-west-1 \
  AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_EC2_METADATA_DISABLED=true \
  BOREALIS_PLAYGROUND_DIR=$work/data PATH=$target/debug:$PATH
alone "$python/pytest" -q -p no:cacheprovider --capture=tee-sys "${options[@]}" "${tests[@]/#/$root/tests/playground/aws/}"
