# shellcheck shell=bash disable=SC2154
# Runs the contract suite of the RDS API (aws/test_contract.py) on Kubernetes; sourced by run.sh.

# shellcheck source=e2e/aws/client.sh
. "$here/aws/client.sh"

# Runs a command in a network namespace that reaches nothing but the Kubernetes API server, so that no mistake of an AWS
# client reaches Amazon.
alone_with_kubernetes() { # COMMAND...
  # shellcheck source=e2e/alone.sh
  . "$here/alone.sh"
  local dir server host name inside=127.0.0.1:6443
  dir=$(mktemp -d -p "$work")
  kubectl config view --minify --flatten >"$dir/kubeconfig"
  setting() { kubectl --kubeconfig "$dir/kubeconfig" config view -o jsonpath="{.clusters[0].$1}"; }
  server=$(setting cluster.server | cut -d / -f 3)
  [[ $server =~ :[0-9]+$ ]] || server+=:443
  host=${server%:*} name=$(setting cluster.tls-server-name)
  kubectl --kubeconfig "$dir/kubeconfig" config set-cluster "$(setting name)" --server "https://$inside" \
    --tls-server-name "${name:-${host//[][]/}}" >/dev/null
  # shellcheck disable=SC2016 # The inner shell expands it.
  KUBECONFIG=$dir/kubeconfig python3 "$here/aws/bridge.py" "$dir/socket" "$server" \
    "${alone[@]}" bash -ec 'ip link set lo up; exec "$@"' bash python3 "$here/aws/bridge.py" "$inside" "$dir/socket" "$@"
}

rds_contract() { # PYTEST-ARGUMENTS...
  local python
  python=$(client_python "${target%/debug}")
  expect "the RDS API is installed" install \
    --set "aws.enabled=true,aws.namespace=$namespace,aws.template.storage.nodes=3,aws.template.storage.size=1Gi" || return
  expect "rds: the contract suite passes" alone_with_kubernetes env AWS_EC2_METADATA_DISABLED=true \
    BOREALIS_API_NAMESPACE="$system" BOREALIS_CLUSTER_NAMESPACE="$namespace" \
    "$python/pytest" -q -x --tb=short -p no:cacheprovider "$here/aws/test_contract.py" "$@" \
    || k patch auroracluster shop --type merge -p '{"spec":{"deletionProtection":false}}' >/dev/null
  expect "the RDS API is uninstalled" install
}

rds() { rds_contract -m "not slow_on_kubernetes"; }
rds_full() { rds_contract; }
