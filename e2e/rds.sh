# shellcheck shell=bash disable=SC2154
# The API of Amazon RDS on Kubernetes, by boto3; sourced by run.sh.

# shellcheck source=e2e/aws/client.sh
. "$here/aws/client.sh"

boto3() { # STEP: of aws/kubernetes.py
  AWS_EC2_METADATA_DISABLED=true "$python/python" "$here/aws/kubernetes.py" "$1"
}
reach_api() { # through a forwarded port: sets what AWS's clients read
  local name
  for name in AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY; do
    export "$name=$(k get secret borealis-aws -o jsonpath="{.data.$name}" | base64 -d)"
  done
  kubectl -n "$system" port-forward deployment/borealis-aws :4566 >"$work/forwarded" 2>&1 &
  forwarding=$!
  forwarded() { grep -q '^Forwarding from' "$work/forwarded"; }
  wait_until 20 "a forwarded port" forwarded || return 1
  AWS_ENDPOINT_URL=http://$(grep -om1 '127.0.0.1:[0-9]*' "$work/forwarded")
  export AWS_ENDPOINT_URL
}
restarted() { # the API: what it knows is in Kubernetes
  kill "$forwarding"
  kubectl -n "$system" rollout restart deployment/borealis-aws && kubectl -n "$system" rollout status deployment/borealis-aws --timeout=60s \
    && reach_api
}
leads_to() { # ENDPOINT POD: of a custom endpoint
  from_pod shop ping "shop-custom-$1:3306" | grep "connected to $2 "
}
token() { # boto3 makes one, and pymysql uses it
  local passing
  kubectl -n "$namespace" port-forward "pod/$(field shop .status.writer)" :3306 >"$work/mysql" 2>&1 &
  passing=$!
  opened() { grep -q '^Forwarding from' "$work/mysql"; }
  wait_until 20 "a forwarded port" opened \
    && MYSQL_PORT=$(grep -om1 '127.0.0.1:[0-9]*' "$work/mysql" | cut -d : -f 2) boto3 token
  local ended=$?
  kill "$passing"
  return "$ended"
}
nothing_left() {
  gone() { [ -z "$(k get auroraclusters,pods,pvc,statefulsets -l app.kubernetes.io/instance=shop -o name)" ]; }
  wait_until 30 "nothing is left of shop, its volumes neither" gone
}

rds() {
  local python
  python=$(client_python "${target%/debug}")
  expect "the API of Amazon RDS is installed" install --set "aws.enabled=true,aws.namespace=$namespace,aws.template.storage.nodes=3,aws.template.storage.size=1Gi" || return
  reach_api
  expect "rds: strangers are refused" boto3 strangers
  expect "rds: a cluster and its instances" boto3 create || return
  expect "rds: a table is made, by the user that was asked for" from_pod shop setup shop-cluster:3306
  expect "rds: failover-db-cluster" failover shop shop-cluster boto3 failover
  expect "rds: it is told" boto3 told
  expect "rds: parameters, a restart, tags, SQL by HTTP" boto3 change
  expect "rds: a token in the place of a password" token
  expect "rds: a custom endpoint" boto3 endpoint && expect "rds: it leads to its member" leads_to reports shop-0
  expect "rds: a snapshot, and a cluster from it" boto3 snapshot
  restarted >/dev/null
  expect "rds: the API knows after a restart what it knew" boto3 again
  expect "rds: all of it is deleted" boto3 delete
  expect "rds: nothing is left" nothing_left
  kill "$forwarding"
  expect "the API of Amazon RDS goes as it came" install
}
