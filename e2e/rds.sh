# shellcheck shell=bash disable=SC2154
# Runs the contract suite of the RDS API (aws/test_contract.py) on Kubernetes; sourced by run.sh.

# shellcheck source=e2e/aws/client.sh
. "$here/aws/client.sh"

rds_contract() { # PYTEST-ARGUMENTS...
  local python
  python=$(client_python "${target%/debug}")
  expect "the RDS API is installed" install \
    --set "aws.enabled=true,aws.namespace=$namespace,aws.template.storage.nodes=3,aws.template.storage.size=1Gi" || return
  expect "rds: the contract suite passes" env AWS_EC2_METADATA_DISABLED=true \
    BOREALIS_API_NAMESPACE="$system" BOREALIS_CLUSTER_NAMESPACE="$namespace" \
    "$python/pytest" -q -x --tb=short -p no:cacheprovider "$here/aws/test_contract.py" "$@" \
    || k patch auroracluster shop --type merge -p '{"spec":{"deletionProtection":false}}' >/dev/null
  expect "the RDS API is uninstalled" install
}

rds() { rds_contract -m "not slow_on_kubernetes"; }
rds_full() { rds_contract; }
