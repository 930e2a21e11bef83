#!/usr/bin/env bash
# Tests against a real Kubernetes: installs the operator's chart, applies every example, connects from a pod and
# from outside, breaks clusters under load and deletes them. Ends with `N passed, N failed`.
#
# The Kubernetes: KUBECONFIG if it is set; else kind, where Docker works; else e2e/cluster, as root, of the minor version
# that KUBERNETES names. The images:
# BOREALIS_IMAGE and BOREALIS_CLIENT_IMAGE, if set, are used as they are; otherwise both are made of the programs
# in ${CARGO_TARGET_DIR:-target}/debug, into the folder E2E_IMAGES if they are not there, and loaded. E2E_KEEP=1 leaves everything
# up.
# `run.sh NAME...` runs only the named groups, or sets of groups, of groups.txt. The default is the set `always`.
# `run.sh versions` runs the kind quickstart (quickstart.sh) on the most used Kubernetes, and small on the oldest and the newest
# and on one without IPv4. `run.sh build` only fetches or builds what all of them will run on (once per machine).
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$here/..
target=${CARGO_TARGET_DIR:-$root/target}/debug
# shellcheck source=e2e/cluster/version.sh
. "$here/cluster/version.sh"
# shellcheck source=e2e/skip.sh
. "$root/e2e/skip.sh"
namespace=borealis-e2e system=borealis-system
image=${BOREALIS_IMAGE:-localhost/borealis:e2e} client_image=${BOREALIS_CLIENT_IMAGE:-localhost/borealis-client:e2e}
groups=()
declare -A is_last_of_set
for name in "${@:-always}"; do
  case $name in
    build | versions) selected=$name ;;
    *) selected=$(awk -v name="$name" '!/^#/ && ($1 == name || $2 == name) { print $1 }' "$here/groups.txt") ;;
  esac
  [ -n "$selected" ] || {
    echo "$0: there is no group or set named '$name'; see e2e/groups.txt" >&2
    exit 2
  }
  mapfile -t -O ${#groups[@]} groups <<<"$selected"
  is_last_of_set[${groups[-1]}]=1
done
passed=0 failed=0 failures='' kind_name='' own='' outside=nodeport
work=$(mktemp -d)
ln -s "$target/borealis-operator" "$work/kubectl-aurora"
# kubectl and Kubernetes spend much of their CPU time in garbage collection.
export GOGC=400

say() { printf '%s %s\n' "$(date +%T)" "$*"; }
pass() {
  passed=$((passed + 1))
  say "ok    $*"
}
flunk() { # NAME [OUTPUT]
  failed=$((failed + 1))
  failures="FAIL  $1"$'\n'${2:+$2$'\n'}$failures
  say "FAIL  $1${2:+$'\n'$2}"
}
# The first lines, where causes stand, and the last ones.
excerpt() { awk '{ line[NR] = $0 } END { for (i = 1; i <= NR; i++) if (i <= 20 || i > NR - 40) print line[i]; else if (i == 21) print "[…]" }'; }
# expect NAME COMMAND...: a test. Its output is shown where it fails.
expect() {
  local name=$1 output
  shift
  if output=$("$@" 2>&1); then
    pass "$name${output:+: $(tail -n 1 <<<"$output" | cut -c 1-200)}"
  else
    flunk "$name" "$(excerpt <<<"$output" | sed 's/^/        /')"
    return 1
  fi
}
finish() { # [skipped]: what failed once more, the first one last, since logs are read from their end; the closing line
  printf '%s' "$failures"
  say "$passed passed, $failed failed${1:+, $1 skipped}" | cut -d ' ' -f 2-
  [ "$failed" = 0 ]
  exit
}
skip() {
  skipped "$@" || failed=$((failed + 1))
  finish 1
}
cleanup() {
  if [ -n "${E2E_KEEP:-}" ]; then
    say "left up: KUBECONFIG=${KUBECONFIG:-}"
  else
    if [ -n "$kind_name" ]; then
      kind delete cluster --name "$kind_name" >/dev/null 2>&1
    elif [ -n "$own" ]; then
      "$here/cluster/cluster.sh" down >/dev/null 2>&1
    elif [ -n "${installed:-}" ]; then
      kubectl delete namespace "$namespace" --wait=false >/dev/null 2>&1
      "$helm" uninstall borealis -n "$system" >/dev/null 2>&1
    fi
  fi
  rm -rf "$work"
}
trap cleanup EXIT

# --- a Kubernetes -----------------------------------------------------------------------------------------
three_zones() { # a kind cluster of three workers, each its own zone
  cat <<X
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
$(for zone in 1 2 3; do printf -- '- role: worker\n  labels: {topology.kubernetes.io/zone: zone-%s}\n' $zone; done)
X
}
which_kubernetes() {
  if [ -n "${KUBECONFIG:-}" ]; then
    echo given
  elif command -v kind >/dev/null && docker info >/dev/null 2>&1; then
    echo kind
  elif [ "$(id -u)" = 0 ] && command -v go >/dev/null && command -v dpkg >/dev/null; then
    echo own
  else echo none; fi
}
find_kubernetes() {
  command -v kubectl >/dev/null || skip "kubectl is not installed"
  local which
  which=$(which_kubernetes)
  if [ "$which" = given ]; then
    kubectl get nodes >/dev/null 2>&1 || {
      flunk "KUBECONFIG=$KUBECONFIG reaches a Kubernetes"
      finish
    }
    say "using KUBECONFIG=$KUBECONFIG"
    [ "$KUBECONFIG" != "$("$here/cluster/cluster.sh" kubeconfig)" ] || outside=service
  elif [ "$which" = kind ]; then
    kind_name=borealis-e2e
    export KUBECONFIG=$work/kubeconfig
    say "creating a kind cluster"
    three_zones | kind create cluster --name $kind_name --wait 120s --config - >"$work/kind.log" 2>&1 \
      || {
        cat "$work/kind.log"
        flunk "kind creates a cluster"
        finish
      }
  elif [ "$which" = own ]; then
    say "no Docker: bringing up e2e/cluster with Kubernetes $KUBERNETES"
    "$here/cluster/build.sh" >"$work/build.log" 2>&1 || {
      tail -n 20 "$work/build.log"
      flunk "e2e/cluster builds"
      finish
    }
    own=1 outside=service
    "$here/cluster/cluster.sh" up 3 >"$work/up.log" 2>&1 || {
      tail -n 20 "$work/up.log"
      KUBECONFIG=$("$here/cluster/cluster.sh" kubeconfig) timeout 20 kubectl get nodes,pods,events -A -o wide | excerpt
      flunk "e2e/cluster comes up"
      finish
    }
    KUBECONFIG=$("$here/cluster/cluster.sh" kubeconfig)
    export KUBECONFIG
  else
    skip "no KUBECONFIG, no kind with a working Docker, and e2e/cluster needs root, Go and Debian"
  fi
  helm=$(command -v helm || echo "$bin/helm")
  [ -x "$helm" ] || skip "helm is not installed"
}

case ${groups[*]} in build | versions)
  [ "$(which_kubernetes)" = own ] || {
    [ "${groups[*]}" = build ] || skip "other Kubernetes versions run only on e2e/cluster"
    exit 0
  }
  others=()
  ! can_install || others=("$oldest" "$most_used")
  # The newest one too, where somebody has built it.
  [ ! -x "$cache/kubernetes/$built/bin/kube" ] || [ "$KUBERNETES" = "$built" ] || others+=("$built")
  if [ "${groups[*]}" = build ]; then
    for version in "$KUBERNETES" "${others[@]}"; do KUBERNETES=$version "$here/cluster/build.sh" || exit; done
  else
    [ ${#others[@]} -gt 0 ] || skipped "installing other Kubernetes versions needs micromamba" || failed=1
    # The same images for all of them.
    export E2E_IMAGES=$work
    for version in "${others[@]}"; do [ "$version" = "$most_used" ] || KUBERNETES=$version "$0" small || failed=1; done
    if can_install; then version=$most_used; else version=$KUBERNETES; fi
    say "the kind quickstart on Kubernetes $version"
    KUBERNETES=$version "$here/quickstart.sh" stand-in || failed=1
    say "without IPv4"
    FAMILY=ipv6 "$0" small || failed=1
  fi
  exit "$failed"
  ;;
esac

# --- images -----------------------------------------------------------------------------------------------
# make_image OUT NAME PROGRAM...: an image with the programs and Debian's libraries for them.
make_image() {
  local out=$1 name=$2 program files=() library
  shift 2
  for program; do
    strip -o "$work/$(basename "$program")" "$program" 2>/dev/null || cp "$program" "$work/"
    files+=("$work/$(basename "$program"):/bin/$(basename "$program")")
    while read -r library; do
      files+=("$library:$library")
    done < <(LD_LIBRARY_PATH=/lib/$(uname -m)-linux-gnu ldd "$program" | grep -o '/[^ ]*')
  done
  mapfile -t files < <(printf '%s\n' "${files[@]}" | sort -u)
  python3 "$root/packages/mkimage.py" "$out" "$name" "/bin/$(basename "$1")" "${files[@]}"
}
# release_image OUT NAME PROGRAM...: the image that people build, of these programs.
release_image() {
  "$root/packages/files.sh" "$work/files" "${@:3}" && python3 "$root/packages/archive.py" "$work/files" "$1" "$2"
}
load_image() { # TAR...: into every machine
  if [ -n "$kind_name" ]; then
    kind load image-archive --name "$kind_name" "$@" >/dev/null 2>&1
  elif [ "$outside" = service ]; then
    "$here/cluster/cluster.sh" load "$@"
  else return 1; fi
}
load_images() {
  local made=${E2E_IMAGES:-$work}
  if [ -z "${BOREALIS_IMAGE:-}" ] || [ -z "${BOREALIS_CLIENT_IMAGE:-}" ]; then
    [ -e "$made/client.tar" ] || make_images "$made"
    say "image of $(($(stat -c %s "$made/borealis.tar") / 1000000)) MB, uncompressed, of debug builds"
    load_image "$made/borealis.tar" "$made/client.tar" \
      || skip "images cannot be loaded into this Kubernetes: set BOREALIS_IMAGE and BOREALIS_CLIENT_IMAGE"
  fi
}
make_images() { # FOLDER
  # Up to date after `make build`; otherwise this builds what is missing.
  (cd "$root" && cargo build --quiet --workspace --bins --tests) || {
    flunk "the programs build"
    finish
  }
  release_image "$1/borealis.tar" "$image" "$target/borealis" || {
    flunk "there is an image"
    finish
  }
  make_image "$1/client.tar" "$client_image" "$target/e2e-client"
}

# --- what the tests are made of ---------------------------------------------------------------------------
k() { kubectl -n "$namespace" "$@"; }
now_ms() { date +%s%3N; }
field() { k get auroracluster "$1" -o jsonpath="{$2}"; }
# wait_until SECONDS WHAT COMMAND...: until the command succeeds; says what it waited for where it never does.
wait_until() {
  local end=$((SECONDS + $1)) what=$2 tenths=1
  shift 2
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || {
      echo "timed out waiting until $what"
      k get auroraclusters,pods -o wide | grep -v Completed
      k get pods --field-selector status.phase=Pending -o jsonpath='{range .items[*]}{.metadata.name}: {.status.conditions[*].message}{"\n"}{end}'
      k get events --field-selector type=Warning --sort-by .lastTimestamp | tail -n 8
      return 1
    }
    # Each kubectl command takes a tenth of a second of CPU time, so frequent polls would delay what they wait for.
    sleep "0.$tenths"
    [ "$tenths" = 5 ] || tenths=$((tenths + 1))
  done
}
ready() {
  local generation observed
  read -r generation observed < <(field "$1" '.metadata.generation} {.status.observedGeneration} {.status.conditions[?(@.type=="Ready")].status')
  [ "$observed" = "$generation True" ]
}
becomes_ready() { # cluster
  local began
  began=$(now_ms)
  wait_until 120 "$1 is Ready" ready "$1" || return 1
  echo "after $(($(now_ms) - began)) ms"
}
# Only the group small keeps an example's archive. The other groups do not use it, and it takes CPU time.
apply_example() { sed '/^  backtrackWindow:/d' "$root/examples/$1.yaml" | k apply -f - && becomes_ready "$2"; }
apply_small() { k apply -f "$root/examples/small.yaml" && becomes_ready small; }
credentials() { # cluster: variables for the client
  k get secret "$1-admin" -o go-template='BOREALIS_USER={{base64decode .data.username}}
BOREALIS_PASSWORD={{base64decode .data.password}}
BOREALIS_DATABASE={{with .data.database}}{{base64decode .}}{{end}}
'
}
# in_pod NAME CLUSTER ARGUMENTS...: starts the client in a pod that meets the restricted security standard.
in_pod() {
  local name=$1 cluster=$2 variables='' line arguments
  shift 2
  while read -r line; do variables+="{name: ${line%%=*}, value: \"${line#*=}\"},"; done < <(credentials "$cluster")
  arguments=$(printf '"%s",' "$@")
  k delete pod "$name" --ignore-not-found --now >/dev/null 2>&1
  k create --validate=false -f - >/dev/null <<X
apiVersion: v1
kind: Pod
metadata: {name: $name}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: client
    image: $client_image
    imagePullPolicy: IfNotPresent
    command: [e2e-client, $arguments]
    env: [$variables]
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
X
}
finished() { [[ $(k get pod "$1" -o jsonpath='{.status.phase}') =~ Succeeded|Failed ]]; }
pod_result() { # name: its output; fails if it failed
  wait_until 90 "the pod $1 ends" finished "$1" || return 1
  wait_until 10 "the log of the pod $1" k logs "$1"
  k logs "$1"
  [ "$(k get pod "$1" -o jsonpath='{.status.phase}')" = Succeeded ]
}
from_pod() { # cluster arguments...
  local name=client-$RANDOM$RANDOM
  in_pod "$name" "$@" && pod_result "$name"
}
outside_address() { # service
  if [ "$outside" = service ]; then
    k get service "$1" -o jsonpath='{.spec.clusterIP}:3306' | sed -E 's/^(.*:.*):/[\1]:/'
  else
    local node
    node=$(kubectl get nodes -o jsonpath='{.items[0].status.addresses[?(@.type=="InternalIP")].address}')
    echo "$node:$(k get service "$1" -o jsonpath='{.spec.ports[0].nodePort}')"
  fi
}
from_outside() { # cluster service command [arguments]
  local cluster=$1 address command=$3
  address=$(outside_address "$2")
  shift 3
  (
    while read -r line; do export "${line?}"; done < <(credentials "$cluster")
    exec "$target/e2e-client" "$command" "$address" "$@"
  )
}
mysql_at() { # SERVICE PASSWORD [arguments]: the command line client, from outside
  local address host
  address=$(outside_address "$1") host=${address%:*} host=${host#[}
  MYSQL_PWD=$2 mysql --protocol=tcp -h "${host%]}" -P "${address##*:}" -u admin "${@:3}"
}
open_to_outside() { [ "$outside" = service ] || k patch auroracluster "$1" --type merge -p '{"spec":{"service":{"type":"NodePort"}}}' >/dev/null; }
pods_of() { k get pods -l "app.kubernetes.io/instance=$1,app.kubernetes.io/component=instance" --sort-by=.metadata.name -o jsonpath='{range .items[*]}{.metadata.name}/{.metadata.uid}{"\n"}{end}'; }
events() { k get events.events.k8s.io -o jsonpath='{range .items[?(@.regarding.kind=="AuroraCluster")]}{.reason}{" "}{.note}{"\n"}{end}'; }
delete_cluster() { # leaves nothing but the volumes and what Kubernetes itself keeps
  local left
  k delete auroracluster "$1" --ignore-not-found --timeout=60s >/dev/null || return 1
  gone() {
    left=$(k get all,endpointslices,secrets,configmaps,poddisruptionbudgets,networkpolicies,controllerrevisions -l "app.kubernetes.io/instance=$1" -o name)
    [ -z "$left" ]
  }
  wait_until 90 "everything of $1 is deleted" gone "$1" || {
    echo "$left"
    return 1
  }
  local volumes
  volumes=$(k get pvc -l "app.kubernetes.io/instance=$1" -o name | wc -l)
  [ "$volumes" -gt 0 ] || {
    echo "the volumes are gone too"
    return 1
  }
  echo "$volumes volumes stay"
}
free_volumes() { # another cluster of the same name would go on with them, or refuse them
  k delete pvc --all --timeout=60s >/dev/null
  [ "$outside" = nodeport ] || "$here/cluster/cluster.sh" empty
}
refused() { # sentence manifest-text
  local said
  said=$(k apply -f - <<<"$2" 2>&1) && {
    echo "it was accepted"
    return 1
  }
  grep -oF -m 1 -- "$1" <<<"$said" || {
    echo "$said"
    return 1
  }
}
manifest() { printf 'apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata: {name: %s}\nspec: %s\n' "$1" "$2"; }
no_errors() { # what the operator logged
  local said
  said=$(kubectl -n "$system" logs -l app.kubernetes.io/name=borealis-operator --tail=-1 | grep '"level":"ERROR"')
  [ -z "$said" ] || {
    echo "$said"
    return 1
  }
}

# load_while CLUSTER ENDPOINT COMMAND...: runs the command while a pod writes through the endpoint. Sets `output`,
# and `began`, when the command began; the figures of the load's last line are there as `value NAME`.
load_while() {
  local cluster=$1 endpoint=$2
  shift 2
  in_pod writer "$cluster" load "$endpoint:3306" 10 "$(now_ms)"
  warm() { grep -q '^warm' < <(k logs writer 2>/dev/null); }
  wait_until 30 "some hundred writes" warm || return 1
  began=$(now_ms)
  "$@" >/dev/null 2>&1 || {
    echo "could not $*"
    return 1
  }
  output=$(pod_result writer) || {
    echo "$output"
    return 1
  }
  value() { tail -n 1 <<<"$output" | grep -o "$1 [0-9]*" | cut -d ' ' -f 2; }
  [ "$(value acknowledged)" -gt 200 ] || {
    echo "$output"
    return 1
  }
}
# failover CLUSTER ENDPOINT COMMAND...: how long no write was committed, and how long after the command began the
# first one was. Fails if one was lost, or if there was no interruption: then nothing was tested.
failover() {
  local output began
  load_while "$@" || return 1
  [ "$(value break_ended_unix_ms)" -ge "$began" ] || {
    echo "$output"
    echo "nothing broke"
    return 1
  }
  echo "no write for $(value break_ms) ms; next one $(($(value break_ended_unix_ms) - began)) ms after the command; $(value acknowledged) acknowledged, $(value lost) lost"
}
# switchover CLUSTER ENDPOINT COMMAND...: like failover, and no new connection may reach the former writer. The client
# reconnects after every error, so only the connection that was already open may get error 1290.
switchover() {
  local summary
  summary=$(failover "$@") && [ "$(k logs writer | grep -c '^refused [0-9]* 1290 ')" -le 1 ] || {
    echo "$summary"
    k logs writer
    return 1
  }
  echo "$summary"
}
# survivor CLUSTER ENDPOINT COMMAND...: no write through the endpoint may fail meanwhile.
survivor() {
  local output began
  load_while "$@" || return 1
  [ $(($(value refused) + $(value unknown))) = 0 ] || {
    echo "$output"
    echo "a write failed"
    return 1
  }
  echo "no write failed; longest gap between two $(value longest_gap_ms) ms; $(value acknowledged) acknowledged, $(value lost) lost"
}
# new_writer CLUSTER OLD REASON: another instance writes, and the old one is back as a reader.
new_writer() {
  local writer reason
  moved() {
    writer=$(field "$1" .status.writer)
    [ -n "$writer" ] && [ "$writer" != "$2" ] && ready "$1"
  }
  wait_until 60 "another writer than $2, and Ready" moved "$1" "$2" || return 1
  [ "$(field "$1" ".status.instances[?(@.name==\"$2\")].role")" = reader ] || {
    field "$1" .status.instances
    return 1
  }
  reason=$(field "$1" .status.lastFailover.reason)
  [[ $reason =~ ^($3)$ ]] || {
    echo "the reason is given as $reason, not $3"
    return 1
  }
  echo "$writer, epoch $(field "$1" .status.epoch), $reason in $(field "$1" .status.lastFailover.milliseconds) ms"
}

# --- the tests --------------------------------------------------------------------------------------------
install() { # [arguments of Helm]
  kubectl create namespace "$namespace" --dry-run=client -o yaml | kubectl apply -f - >/dev/null
  kubectl label --overwrite namespace "$namespace" pod-security.kubernetes.io/enforce=restricted >/dev/null
  installed=1
  "$helm" upgrade --install borealis "$root/charts/borealis-operator" -n "$system" --create-namespace --wait --timeout 120s \
    --set image.repository="${image%:*}" --set image.tag="${image##*:}" --set image.pullPolicy=IfNotPresent "$@" >/dev/null
}
one_leader() {
  held() { [ -n "$(kubectl -n "$system" get lease borealis-operator -o jsonpath='{.spec.holderIdentity}')" ]; }
  wait_until 30 "the lease is held" held && kubectl -n "$system" get lease borealis-operator -o jsonpath='{.spec.holderIdentity}'
}
# Every rule four times in one: it still fits the API server's budget, which differs a little between versions.
room_for_rules() {
  kubectl get customresourcedefinition auroraclusters.borealis.dev -o json | python3 -c '
import json, sys
def fourfold(part):
    if isinstance(part, list): return [fourfold(inner) for inner in part]
    if not isinstance(part, dict): return part
    if "rule" in part: return {**part, "rule": " && ".join(["(%s)" % part["rule"]] * 4)}
    return {name: fourfold(inner) for name, inner in part.items()}
definition = json.load(sys.stdin)
definition["spec"] = fourfold(definition["spec"])
definition["spec"]["group"] = "room.borealis.dev"
definition["metadata"] = {"name": "auroraclusters.room.borealis.dev"}
json.dump(definition, sys.stdout)' | kubectl create --dry-run=server -f -
}
chart_cluster() { # the chart gives the same resource as a manifest
  "$helm" template --kube-version 1.29.0 chart "$root/charts/aurora-cluster" -n "$namespace" | k apply --dry-run=server -f -
}

name_conflict() { # an application's Service has a name that the cluster needs
  local version
  k create service clusterip taken-storage --clusterip=None >/dev/null || return 1
  version=$(k get service taken-storage -o jsonpath='{.metadata.resourceVersion}')
  k apply -f - <<<"$(manifest taken '{instances: 1, storage: {nodes: 3, size: 1Gi}}')" >/dev/null
  named() { [[ $(condition_of taken Ready message) == *"Service taken-storage"* ]]; }
  wait_until 30 "the condition Ready names the Service" named || return 1
  [ -z "$(k get statefulsets,secrets -l app.kubernetes.io/instance=taken -o name)" ] || return 1
  k delete auroracluster taken --timeout=60s >/dev/null
  [ "$(k get service taken-storage -o jsonpath='{.metadata.resourceVersion}')" = "$version" ] && k delete service taken-storage
}

manifests() {
  k apply -f - <<<"$(manifest fixed '{instances: 1, storage: {nodes: 3, size: 1Gi}}')" >/dev/null
  expect "no instances are refused" refused "instances must be between 1 and 16" "$(manifest wrong '{instances: 0}')"
  expect "17 instances are refused" refused "instances must be between 1 and 16" "$(manifest wrong '{instances: 17}')"
  expect "4 storage nodes are refused" refused "storage.nodes must be 3 or 6" "$(manifest wrong '{storage: {nodes: 4}}')"
  expect "tier 16 is refused" refused "promotionTiers values must be between 0 (promoted first) and 15" "$(manifest wrong '{promotionTiers: {wrong-1: 16}}')"
  expect "tiers of strangers are refused" refused "promotionTiers keys must be instance names" "$(manifest wrong '{promotionTiers: {other-1: 1}}')"
  expect "a change of mode is refused" refused "mode cannot change" "$(manifest fixed '{mode: MultiMaster, instances: 1, storage: {nodes: 3, size: 1Gi}}')"
  expect "a change of storage nodes is refused" refused "storage.nodes cannot change" "$(manifest fixed '{instances: 1, storage: {nodes: 6, size: 1Gi}}')"
  expect "an unknown field is refused" refused 'unknown field "spec.replicas"' "$(manifest wrong '{replicas: 3}')"
  expect "an unknown mode is refused" refused 'supported values: "SingleMaster", "MultiMaster"' "$(manifest wrong '{mode: Multi}')"
  expect "the cluster's chart is accepted" chart_cluster
  expect "another application's object is left alone" name_conflict
  expect "a missing StorageClass is reported" blocked_missing_class
  k delete auroracluster fixed --timeout=60s >/dev/null
}

releases() { # of the operator's chart: what the API server and Helm say to a second one
  local definition=auroraclusters.borealis.dev
  second() { # namespace [arguments]
    "$helm" install second "$root/charts/borealis-operator" -n "$1" --dry-run=server --set image.repository="${image%:*}" "${@:2}" >/dev/null
  }
  refused_with() {
    local said
    said=$("${@:2}" 2>&1) && {
      echo "it was accepted"
      return 1
    }
    grep -oF -- "$1" <<<"$said" || {
      echo "$said"
      return 1
    }
  }
  describe() { kubectl label --overwrite crd "$definition" app.kubernetes.io/managed-by=Helm && kubectl annotate --overwrite crd "$definition" "$@"; }
  expect "a second operator in one namespace is refused" refused_with "the release borealis already runs an operator in the namespace $system" second "$system"
  expect "one in another namespace shares the resource definition" second "$namespace" --set watchNamespace="$namespace"
  describe borealis.dev/fingerprint=another >/dev/null
  expect "another version's resource definition is not shared" refused_with "belongs to the release borealis in the namespace $system" second "$namespace"
  describe meta.helm.sh/release-name=second meta.helm.sh/release-namespace="$namespace" >/dev/null
  expect "it can be handed over" second "$namespace" --set watchNamespace="$namespace"
  describe meta.helm.sh/release-name=borealis meta.helm.sh/release-namespace="$system" >/dev/null
  expect "the first release upgrades it" install
  expect "and then it is shared again" second "$namespace" --set watchNamespace="$namespace"
}

small() {
  expect "small is Ready" apply_small || {
    flunk "small: the rest needs it"
    return
  }
  expect "small: a client in a pod connects through the cluster endpoint" from_pod small ping small-cluster:3306
  open_to_outside small
  expect "small: a client outside connects through the cluster endpoint" from_outside small small-cluster ping
  expect "small: server-side apply, as in Helm 4, can change the image" server_side_apply_sets_the_defaults small
  expect "small: an AuroraSnapshot completes" example_takes_snapshot small
  again() { # deleted and applied again before Kubernetes has deleted what it owned
    k delete auroracluster small --timeout=60s >/dev/null && apply_small && from_pod small ping small-cluster:3306
  }
  expect "small: deleted and at once applied again it is Ready, with the password of its new Secret" again
  claim_annotated() { [[ $(k get pvc data-small-storage-0 -o jsonpath='{.metadata.annotations}') == *Prune=false* ]]; }
  expect "small: its claims are protected from pruning" wait_until 20 "the claim is annotated" claim_annotated
  expect "small: deletion leaves only the volumes" delete_cluster small
}

multi_master() {
  local n
  expect "orders is Ready" apply_example multi-master orders || {
    flunk "orders: the rest needs it"
    return
  }
  open_to_outside orders
  for n in 0 1 2; do
    expect "orders-$n: a client in a pod connects" from_pod orders ping "orders-$n:3306"
    expect "orders-$n: a client outside connects" from_outside orders "orders-$n" ping
  done
  no_cluster_endpoint() { ! k get service orders-cluster; }
  expect "orders has no cluster endpoint" no_cluster_endpoint
  expect "orders: a table is made" from_pod orders setup orders-0:3306
  expect "orders: an instance is deleted and a survivor writes on" \
    survivor orders orders-0 k delete pod orders-1 --wait=false
  expect "orders: an instance is force-deleted and a survivor writes on" \
    survivor orders orders-0 k delete pod orders-2 --grace-period=0 --force
  expect "orders: an instance is kept down and a survivor writes on" fault_holds 4 true keep-down orders-0
  expect "orders: kubectl aurora watch continues on another writer after a crash" watched_crash orders orders-2 orders-0
  [ "$outside" != service ] || expect "orders: watch connects directly only to a verified server" watch_verifies_server orders
  expect "orders: deletion leaves only the volumes" delete_cluster orders
}

single_master() {
  local writer began kept
  expect "shop is Ready" apply_example single-master shop || {
    flunk "shop: the rest needs it"
    return
  }
  open_to_outside shop
  expect "shop: a client in a pod connects through the cluster endpoint" from_pod shop ping shop-cluster:3306
  expect "shop: a client in a pod connects through the reader endpoint" from_pod shop ping shop-cluster-ro:3306
  expect "shop: a client in a pod connects to an instance" from_pod shop ping shop-1:3306
  expect "shop: a client outside connects through the cluster endpoint" from_outside shop shop-cluster ping
  expect "shop: a client outside connects through the reader endpoint" from_outside shop shop-cluster-ro ping
  expect "shop: a table is made" from_pod shop setup shop-cluster:3306

  writer=$(field shop .status.writer)
  expect "shop: kubectl delete pod of the writer" failover shop shop-cluster k delete pod "$writer" --wait=false
  expect "shop: there is a new writer, the old one is a reader" new_writer shop "$writer" Resigned
  writer=$(field shop .status.writer)
  expect "shop: kubectl delete pod --grace-period=0 --force of the writer" \
    failover shop shop-cluster k delete pod "$writer" --grace-period=0 --force
  expect "shop: there is a new writer, the old one is a reader" new_writer shop "$writer" "Resigned|Disconnected|Silent"
  writer=$(field shop .status.writer)
  expect "shop: a failover asked for by annotation" \
    switchover shop shop-cluster k annotate auroracluster shop borealis.dev/failover-to=
  expect "shop: there is a new writer, the old one is a reader" new_writer shop "$writer" Resigned
  told() { grep -q "^$1 " <<<"$(events)"; }
  for began in WriterPromoted EndpointSwitched FailoverRequested BecameReady; do
    expect "shop: an Event tells $began" told "$began"
  done

  expect "shop: kubectl aurora watch and port-forward follow a deleted writer" \
    watched_failover shop Resigned aurora break delete shop
  watch_option=--port-forward expect "shop: kubectl aurora watch follows a deleted writer through a tunnel" \
    watched_failover shop Resigned aurora break delete shop
  expect "shop: kubectl aurora watch and port-forward follow a crashed writer" \
    watched_failover shop "Disconnected|Silent" aurora break kill shop

  tools shop

  kept=$(pods_of shop)
  expect "shop is scaled to 4" k scale auroracluster shop --replicas=4
  expect "shop is Ready with 4" becomes_ready shop
  expect "shop: the new instance is reached" from_pod shop ping shop-3:3306
  expect "shop is scaled to 2" k scale auroracluster shop --replicas=2
  expect "shop is Ready with 2" becomes_ready shop
  instance_gone() { ! k get service shop-3 && ! k get pod shop-3; }
  expect "shop: the removed instance's endpoint is gone" wait_until 60 "shop-3 is gone" instance_gone
  same_pods() { [ "$(pods_of shop)" = "${kept%$'\n'*}" ]; }
  expect "shop: scaling restarted no instance that stays" wait_until 30 "the pods ${kept%$'\n'*}" same_pods
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}

# under_faults CLUSTER: breaks it at random while clients outside use it, and judges what they saw.
under_faults() {
  "$target/e2e-check" kubernetes --namespace "$namespace" --cluster "$1" --through "$outside" \
    --seconds "${FAULT_SECONDS:-30}" ${FAULT_SEED:+--seed "$FAULT_SEED"} | tee >(cat >&3)
  [ "${PIPESTATUS[0]}" = 0 ]
}
faults() {
  local pair
  exec 3>&1 # What `expect` takes as a test's output is shown as it comes, too: long runs say how far they are.
  for pair in single-master:shop multi-master:orders; do
    expect "${pair#*:} is Ready" apply_example "${pair%:*}" "${pair#*:}" || continue
    open_to_outside "${pair#*:}"
    expect "${pair#*:}: nothing is lost or wrong under random faults" under_faults "${pair#*:}"
    expect "${pair#*:}: deletion leaves only the volumes" delete_cluster "${pair#*:}"
  done
}

# shellcheck source=e2e/failovers.sh
. "$here/failovers.sh"
# shellcheck source=e2e/tools.sh
. "$here/tools.sh"
# shellcheck source=e2e/timed_faults.sh
. "$here/timed_faults.sh"
# shellcheck source=e2e/watch.sh
. "$here/watch.sh"
# shellcheck source=e2e/life.sh
. "$here/life.sh"
# shellcheck source=e2e/back.sh
. "$here/back.sh"
# shellcheck source=e2e/operations.sh
. "$here/operations.sh"
# shellcheck source=e2e/blue_green.sh
. "$here/blue_green.sh"
# shellcheck source=e2e/blocked.sh
. "$here/blocked.sh"
# shellcheck source=e2e/setup.sh
. "$here/setup.sh"
# shellcheck source=e2e/import.sh
. "$here/import.sh"
# shellcheck source=e2e/seaweedfs.sh
. "$here/seaweedfs.sh"
# shellcheck source=e2e/lost.sh
. "$here/lost.sh"
# shellcheck source=e2e/volumes.sh
. "$here/volumes.sh"
# shellcheck source=e2e/rds.sh
. "$here/rds.sh"
# shellcheck source=e2e/settings.sh
. "$here/settings.sh"
# shellcheck source=e2e/waiting.sh
. "$here/waiting.sh"
# shellcheck source=e2e/upgrades.sh
. "$here/upgrades.sh"
# shellcheck source=e2e/former.sh
. "$here/former.sh"
# shellcheck source=e2e/stored.sh
. "$here/stored.sh"
# shellcheck source=e2e/memory.sh
. "$here/memory.sh"
# shellcheck source=e2e/pause.sh
. "$here/pause.sh"
# shellcheck source=e2e/policy.sh
. "$here/policy.sh"
# shellcheck source=e2e/monitoring.sh
. "$here/monitoring.sh"
# shellcheck source=e2e/application.sh
. "$here/application.sh"

find_kubernetes
load_images
expect "the operator is installed by its chart" install || finish
expect "one replica of the operator leads" one_leader
expect "the rules of the resource definition cost a quarter of what they may, at most" room_for_rules
for group in "${groups[@]}"; do
  say "--- $group"
  "$group"
  # What a failure has left would make the next group fail as well.
  [ -n "${E2E_KEEP:-}" ] || k delete auroraclusters,aurorasnapshots,aurorabacktracks,aurorabluegreens --all --timeout=60s >/dev/null
  free_volumes
  # The next set may replace the operator's pods, and with them their logs.
  [ -z "${is_last_of_set[$group]:-}" ] || expect "the operator logged no error" no_errors
done
finish
