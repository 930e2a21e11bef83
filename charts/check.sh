#!/usr/bin/env bash
# Lints and renders both charts, with defaults and with everything switched on, and compares the chart's
# CRDs with the generated ones (`gen.sh` writes them). Also tests the Argo CD health checks.
set -uo pipefail
charts=$(cd "$(dirname "$0")" && pwd)
passed=0 failed=0

helm=$(command -v helm || echo "${XDG_CACHE_HOME:-$HOME/.cache}/borealis/bin/helm")
if [ ! -x "$helm" ]; then
  echo "Helm is not installed. Install it, or run 'make suites SUITE=charts'." >&2
  exit 1
fi
check() { # name command...
  local name=$1 output
  shift
  if output=$("$@" 2>&1); then
    passed=$((passed + 1))
    echo "ok    $name"
  else
    failed=$((failed + 1))
    echo "FAIL  $name"
    sed 's/^/      /' <<<"$output"
  fi
}
# Helm renders for the version it was built with unless told one.
render() { "$helm" template --kube-version 1.29.0 "$@"; }
refused() { ! "$@"; }
fails_with() { # text command...
  local output
  ! output=$("${@:2}" 2>&1) && grep -F -- "$1" <<<"$output"
}
holds() { # text command...
  local text=$1
  shift
  # To the end: who writes must not be cut off.
  "$@" | grep -F -- "$text" >/dev/null
}
operator=$charts/borealis-operator cluster=$charts/aurora-cluster
everything=(--set serviceMonitor.enabled=true)
everything_of_operator=("${everything[@]}" --set aws.enabled=true)
check "the chart's CRDs match the generated CRDs" "$charts/gen.sh" --check
check "the Argo CD health checks rate sample statuses correctly" \
  lua5.1 "$charts/argocd_health_test.lua" "$charts/../examples/gitops/argocd-health-checks.yaml"
check "the operator's chart lints" "$helm" lint --strict --quiet "$operator"
check "the cluster's chart lints" "$helm" lint --strict --quiet "$cluster"
check "the operator's chart renders" render borealis "$operator"
check "the operator's chart renders for one namespace" \
  render borealis "$operator" --set watchNamespace=shop "${everything_of_operator[@]}"
check "for one namespace there is no ClusterRole" refused holds ClusterRole \
  render borealis "$operator" --set watchNamespace=shop
verbs_of_pods() { render borealis "$operator" "$@" | grep -A2 'resources: \[pods\]'; }
check "the default console may delete pods" holds '[delete]' verbs_of_pods
check "a read-only console may not delete pods" refused holds '[delete]' verbs_of_pods --set console.readOnly=true
check "without a console there is no Service for it" refused holds -console render borealis "$operator" --set console.enabled=false
check "the RDS API is disabled by default" refused holds borealis-aws render borealis "$operator"
check "the RDS API gets permissions in one namespace" holds "namespace: shop" \
  render borealis "$operator" --set aws.enabled=true,aws.namespace=shop,aws.template.storage.nodes=3
check "the RDS API cannot use a namespace that the operator does not watch" refused \
  render borealis "$operator" --set aws.enabled=true,aws.namespace=shop,watchNamespace=other
for plural in auroraclusters aurorasnapshots aurorabacktracks aurorabluegreens; do
  check "the CRD $plural is kept on uninstall" holds 'helm.sh/resource-policy: keep' \
    render borealis "$operator" --show-only "templates/crds/$plural.yaml"
done
check "the deletion policy is installed if Kubernetes supports it" holds 'kind: ValidatingAdmissionPolicyBinding' \
  render borealis "$operator" --api-versions admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy
check "the deletion policy is omitted otherwise" refused holds ValidatingAdmissionPolicyBinding render borealis "$operator"
check "the CRDs can be left out" refused holds CustomResourceDefinition \
  render borealis "$operator" --set crds.create=false
check "an unknown value is refused" refused render borealis "$operator" --set replica=1
check "the cluster's chart renders" render shop "$cluster"
# shellcheck source=charts/tests/settings.sh
. "$charts/tests/settings.sh"
check "the cluster's chart renders with everything" render shop "$cluster" "${everything[@]}" \
  --set networkPolicy.enabled=true,mode=MultiMaster,parameters.max_connections=200,storage.nodes=3
# `helm upgrade --reuse-values` renders today's templates with the values of the installed release alone: released/ has
# those of each release that changed them; the next release adds its own. What is new since has its default in the
# templates, the same as in values.yaml.
reused() { # chart file arguments...
  local chart=$1 file=$2 old code=1
  shift 2
  old=$(mktemp -d) && cp -R "$charts/$chart" "$old/" && cp "$file" "$old/$chart/values.yaml"
  render shop "$old/$chart" "$@" >"$old/reused" && render shop "$charts/$chart" --values "$file" "$@" >"$old/merged" \
    && diff "$old/reused" "$old/merged" && code=0
  rm -r "$old"
  return $code
}
for file in "$charts"/released/*.yaml; do
  chart=$(basename "${file%-????-??-??.yaml}") more=("${everything_of_operator[@]}")
  [ "$chart" = borealis-operator ] || more=("${everything[@]}" --set networkPolicy.enabled=true)
  check "values of $(basename "${file%.yaml}") still work" reused "$chart" "$file"
  check "values of $(basename "${file%.yaml}") still work with everything" reused "$chart" "$file" "${more[@]}"
done
policy() { # a NetworkPolicy that lets one application in, in one line without spaces
  render shop "$cluster" --set 'networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=web' | tr -d ' \n'
}
check "a NetworkPolicy allows write forwarding" holds \
  "instance:shopports:-{port:7400,protocol:TCP}-{port:3306,protocol:TCP}" policy
check "a NetworkPolicy allows the console's SQL" holds \
  "{matchLabels:{app.kubernetes.io/name:borealis-operator}}ports:-{port:3306,protocol:TCP}" policy
check "the engine version is passed on" holds 'engineVersion: "8.4"' render shop "$cluster" --set engineVersion=8.4
check "numeric parameters become strings" holds 'max_connections: "200"' \
  render shop "$cluster" --set parameters.max_connections=200
check "realism is passed on" holds "preset: Aurora" \
  render shop "$cluster" --set realism.preset=Aurora
check "a cluster can be bootstrapped from another cluster" holds "cluster: shop" \
  render copy "$cluster" --set bootstrap.pointInTime.cluster=shop
check "an S3 backup can be configured" holds "secretName: keys" \
  render shop "$cluster" --set backup.store.s3.bucket=backups,backup.store.s3.secretName=keys
check "a cluster can be bootstrapped from S3" holds "bucket: backups" \
  render shop "$cluster" --set bootstrap.store.s3.bucket=backups
check "the archive size can be set" holds "archiveSize: 5Gi" \
  render shop "$cluster" --set backtrackWindow=24h,storage.archiveSize=5Gi
check "custom endpoints can be configured" holds "onlyReaders: true" \
  render shop "$cluster" --set endpoints.reports.onlyReaders=true
# `helm template` omits NOTES.txt, so a copy of the chart renders the notes into a YAML block.
notes() { # chart arguments...
  local copy code=0
  copy=$(mktemp -d) && cp -R "$1" "$copy/chart"
  echo 'notes: |{{ include (print .Template.BasePath "/NOTES.txt") . | trim | nindent 2 }}' >"$copy/chart/templates/notes.yaml"
  render shop "$copy/chart" --show-only templates/notes.yaml "${@:2}" | sed -n 's/^  //p' || code=1
  rm -r "$copy"
  return $code
}
# Runs the indented lines of the notes in bash, as if pasted, and prints what a stub kubectl receives.
paste_notes() { # chart arguments...
  local stub='kubectl() { echo "kubectl $*" >&2; case "$*" in *"-f -") cat >&2 ;; esac; }'
  bash -euo pipefail -c "$stub"$'\n'"$(notes "$@" | grep '^  ')" 2>&1
}
check "the operator's notes create a cluster when pasted" holds "kind: AuroraCluster" paste_notes "$operator"
check "the operator's notes run to their last command" holds "port-forward service/" \
  paste_notes "$operator" "${everything_of_operator[@]}"
check "the operator's notes use the watched namespace" holds "kubectl -n prod wait" \
  paste_notes "$operator" --set watchNamespace=prod
check "the cluster's notes run to their last command" holds "delete pvc" \
  paste_notes "$cluster" "${everything[@]}" --set networkPolicy.enabled=true
check "no instances are refused" refused render shop "$cluster" --set instances=0
check "four storage nodes are refused" refused render shop "$cluster" --set storage.nodes=4
check "tier 16 is refused" refused render shop "$cluster" --set promotionTiers.shop-1=16
check "a clone without a source cluster is refused" fails_with "missing property 'cluster'" \
  render shop "$cluster" --set bootstrap.pointInTime.time=2026-12-24T08:30:00Z
for list in databases users bootstrap.initSQL; do
  check "a string in $list is refused" fails_with "want object" render shop "$cluster" --set "$list={app}"
done
# shellcheck source=charts/tests/monitoring.sh
. "$charts/tests/monitoring.sh"
# shellcheck source=charts/tests/addresses.sh
. "$charts/tests/addresses.sh"
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
