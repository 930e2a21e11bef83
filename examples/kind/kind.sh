#!/usr/bin/env bash
# usage: examples/kind/kind.sh up MANIFEST | down | check
# Implements `make kind` and `make kind-down`; see docs/getting-started/kind.md. Run it in the checkout's top directory.
#
# `up` keeps whatever already exists, so it can be repeated after an interruption or with another manifest. Every
# command names the kind cluster's context, so no other Kubernetes cluster is changed. `check` only looks for the tools.
#
# BINARY      Make the image from this `borealis` binary, instead of building the Dockerfile.
# IMAGE       Use this image of the container engine, instead of building the Dockerfile.
# PROFILE     Build the Dockerfile with this profile: debug (the default) or release.
# NODE_IMAGE  The image of the kind nodes, which selects the Kubernetes version.
#
# This script also runs on the Bash 3.2 of macOS.
set -euo pipefail
cluster=borealis
context=kind-$cluster
config=examples/kind/three-zones.yaml
state=target/kind
plugin=$state/bin/kubectl-aurora
# The nodes also have the newest image under this name, which manifests can use.
plain_image=localhost/borealis:dev

step() { printf '\n==> %s\n' "$*"; }
fail() {
  echo "error: $*" >&2
  exit 1
}
kube() { kubectl --context "$context" "$@"; }
has_command() { command -v "$1" >/dev/null; }

require_tools() { # TOOL...
  local tool missing=''
  for tool; do
    has_command "$tool" || case $tool in
      kind) missing+=$'\n  kind: https://kind.sigs.k8s.io/docs/user/quick-start/#installation' ;;
      kubectl) missing+=$'\n  kubectl: https://kubernetes.io/docs/tasks/tools/' ;;
      helm) missing+=$'\n  helm: https://helm.sh/docs/intro/install/' ;;
    esac
  done
  has_command docker || has_command podman || missing+=$'\n  docker or podman: https://docs.docker.com/get-docker/'
  [ -z "$missing" ] || fail "install these tools, then run the command again:$missing"
}

# Sets `engine`, and makes kind use the same one.
select_engine() {
  local problem problems=''
  for engine in ${KIND_EXPERIMENTAL_PROVIDER:-docker podman}; do
    has_command "$engine" || continue
    # The podman-docker package installs podman under the name docker.
    [[ $engine != docker || $(docker --version 2>/dev/null) != podman* ]] || engine=podman
    if problem=$("$engine" info 2>&1 >/dev/null); then
      export KIND_EXPERIMENTAL_PROVIDER=$engine
      return
    fi
    problems+=$'\n'"  $engine info: $problem"
  done
  fail "no container engine is running. Start Docker or podman, and check that your user can use it.${problems:-
  KIND_EXPERIMENTAL_PROVIDER is \"${KIND_EXPERIMENTAL_PROVIDER:-}\", which is not installed.}"
}

# The Dockerfile's cache mounts need BuildKit. Since version 23, Docker's client needs a plugin for that.
require_buildkit() {
  [ "$engine" = docker ] && [ -z "${BINARY:-}${IMAGE:-}" ] || return 0
  [[ $(docker --version) =~ version\ (1[89]|20)\. ]] || docker buildx version >/dev/null 2>&1 \
    || fail "building the image needs Docker's buildx plugin. Install the package docker-buildx or docker-buildx-plugin."
}

check_tools() {
  require_tools kind kubectl helm
  select_engine
  require_buildkit
}

# All kind nodes share the host's inotify limits. The values are those that kind recommends.
warn_about_inotify_limits() {
  local setting file low=''
  for setting in max_user_instances=512 max_user_watches=524288; do
    file=/proc/sys/fs/inotify/${setting%=*}
    [ ! -r "$file" ] || [ "$(cat "$file")" -ge "${setting#*=}" ] || low+=" fs.inotify.$setting"
  done
  [ -z "$low" ] || echo "warning: if a node or pod fails with \"too many open files\", run: sudo sysctl$low" >&2
}

# kind announces the provider on every call.
run_kind() { kind "$@" 2> >(grep --line-buffered -vE 'KIND_EXPERIMENTAL_PROVIDER|experimental podman provider' >&2); }
cluster_exists() { grep -qx "$cluster" <<<"$(kind get clusters 2>/dev/null)"; }

# Sets `image` to a name that depends on the contents, so that Kubernetes replaces the operator only after a change.
prepare_image() {
  if [ -n "${BINARY:-}" ]; then
    [ -x "$BINARY" ] || fail "$BINARY does not exist. Run the command without PREBUILT=1 to build it."
    image=$plain_image-$(cksum <"$BINARY" | cut -d ' ' -f 1)
    return
  fi
  source_image=${IMAGE:-$plain_image}
  if [ -z "${IMAGE:-}" ]; then
    step "Building the image with $engine"
    # podman's default image format has no HEALTHCHECK.
    DOCKER_BUILDKIT=1 BUILDAH_FORMAT=docker "$engine" build --build-arg "PROFILE=${PROFILE:-debug}" --tag "$source_image" .
  fi
  local layers
  layers=$("$engine" image inspect --format '{{.RootFS.Layers}}' "$source_image") \
    || fail "$engine has no image $source_image. Build or pull the image first."
  image=$plain_image-$(cksum <<<"$layers" | cut -d ' ' -f 1)
}

# Writes the image to image.tar and its binary to `borealis`, unless they are up to date.
export_image() {
  [ "$(cat "$state/image-name" 2>/dev/null)" != "$image" ] || return 0
  step "Exporting the image $image"
  has_new_image=true
  mkdir -p "$state/bin"
  rm -f "$state"/{image-name,image.tar,borealis}
  if [ -n "${BINARY:-}" ]; then
    packages/files.sh "$state/files" "$BINARY"
    python3 packages/archive.py "$state/files" "$state/image.tar" "$image" "$plain_image"
    mv "$state/files/usr/bin/borealis-node" "$state/borealis"
    rm -rf "$state/files"
  else
    local container platform
    "$engine" tag "$source_image" "$image"
    "$engine" tag "$image" "$plain_image"
    # kind cannot load an archive that lists platforms whose layers were never pulled. Only Docker 28 and later have the option.
    platform=$("$engine" image inspect --format '{{.Os}}/{{.Architecture}}' "$image")
    "$engine" save --platform "$platform" --output "$state/image.tar" "$image" "$plain_image" 2>/dev/null \
      || "$engine" save --output "$state/image.tar" "$image" "$plain_image"
    container=$("$engine" create "$image")
    "$engine" cp "$container:/usr/bin/borealis-node" "$state/borealis"
    "$engine" rm --volumes "$container" >/dev/null
    "$engine" rmi "$image" >/dev/null
  fi
  echo "$image" >"$state/image-name"
}

create_cluster() {
  if ! cluster_exists; then
    step "Creating the kind cluster $cluster"
    warn_about_inotify_limits
    run_kind create cluster --name "$cluster" --config "$config" ${NODE_IMAGE:+--image "$NODE_IMAGE"} \
      || fail "kind could not create the cluster. If a port is in use, change its hostPort in $config."
    return
  fi
  step "Using the existing kind cluster $cluster"
  # The nodes are stopped after a reboot of the host.
  kind get nodes --name "$cluster" 2>/dev/null | xargs "$engine" start >/dev/null
  local deadline=$((SECONDS + 120))
  until kind export kubeconfig --name "$cluster" 2>/dev/null && kube get nodes --request-timeout=5s >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "the kind cluster $cluster does not respond. Run \`make kind-down\`, then try again."
    sleep 1
  done
}

load_image() {
  local nodes
  nodes=$(kube get nodes -o jsonpath='{range .items[*]}{.metadata.name} {.status.images[*].names[*]} {"\n"}{end}')
  # The nodes may have this image from an earlier run, while the plain name belongs to a later one.
  [ -n "${has_new_image:-}" ] || grep -qvF " $image " <<<"$nodes" || return 0
  step "Loading the image into the nodes"
  run_kind load image-archive --name "$cluster" "$state/image.tar"
}

# The image's binary is also the plugin. If the host cannot run that binary, as on macOS or with an older glibc, the
# plugin runs in the control plane's container.
install_plugin() {
  local node=$cluster-control-plane
  rm -f "$plugin"
  ln -s ../borealis "$plugin"
  ! "$plugin" --help >/dev/null 2>&1 || return 0
  echo "This host cannot run the image's binary, so \`kubectl aurora\` will run in the container $node."
  "$engine" cp "$state/borealis" "$node:/usr/local/bin/kubectl-aurora"
  rm "$plugin"
  cat >"$plugin" <<X
#!/bin/sh
exec "$PWD/examples/kind/plugin-in-node.sh" $engine $cluster "\$@"
X
  chmod +x "$plugin"
}

install_operator() {
  step "Installing the operator"
  # An interrupted Helm command leaves a pending revision, which blocks every later one.
  kube --namespace borealis-system delete secret --ignore-not-found \
    --selector 'owner=helm,name=borealis,status in (pending-install,pending-upgrade)' >/dev/null
  helm upgrade --install borealis charts/borealis-operator --kube-context "$context" --namespace borealis-system \
    --create-namespace --reuse-values --set image.repository="${image%:*}" --set image.tag="${image##*:}" \
    --wait --timeout 5m >/dev/null \
    || fail "the operator did not start. Run \`kubectl --namespace borealis-system describe pods\` for the reason."
  kube wait customresourcedefinitions --all --for=condition=Established >/dev/null
}

# The following functions act on the AuroraCluster $name in $namespace.
in_namespace() { kube --namespace "$namespace" "$@"; }
field() { in_namespace get auroracluster "$name" --ignore-not-found -o jsonpath="{$1}" | sed 's/^null$//'; }

wait_until_ready() {
  local deadline=$((SECONDS + 300)) ready='.status.conditions[?(@.type=="Ready")]' generation observed status
  step "Waiting for the database cluster $name"
  while :; do
    read -r generation observed status <<<"$(field ".metadata.generation} {.status.observedGeneration} {$ready.status")"
    [ "$observed $status" != "$generation True" ] || break
    [ "$SECONDS" -lt "$deadline" ] || fail "$name is not ready after five minutes: $(field "$ready.message")"
    sleep 1
  done
  in_namespace get auroracluster "$name"
}

# Prints "NODE_PORT HOST_PORT" for each port that the kind cluster forwards from the host.
port_mappings() { sed -n 's/.*containerPort: \([0-9]*\), hostPort: \([0-9]*\).*/\1 \2/p' "$config"; }
host_port() { port_mappings | awk -v port="$1" '$1 == port { print $2 }'; }

# Prints the Service of each endpoint, starting with the cluster and reader endpoints.
list_endpoints() {
  [ "$(field .spec.mode)" = MultiMaster ] || printf '%s\n' "$name-cluster" "$name-cluster-ro"
  seq -f "$name-%g" 0 $(($(field .spec.instances) - 1))
  # shellcheck disable=SC2016 # The variables belong to the template.
  in_namespace get auroracluster "$name" \
    -o go-template='{{range $endpoint, $_ := .spec.endpoints}}{{$.metadata.name}}-custom-{{$endpoint}}{{"\n"}}{{end}}'
}
node_port() { in_namespace get service "$1" --ignore-not-found -o jsonpath='{.spec.ports[0].nodePort}'; }

# Gives each endpoint a node port that the host can reach, unless the spec already has one for it.
assign_node_ports() {
  local service port used fixed type ports=''
  used=$(kube get services,auroraclusters --all-namespaces \
    -o jsonpath='{.items[*].spec.ports[*].nodePort} {.items[*].spec.service.nodePorts.*}')
  fixed=$(field .spec.service.nodePorts)
  for service in $(list_endpoints); do
    [[ $fixed != *\""$service"\"* ]] || continue
    port=$(node_port "$service")
    [ -n "$(host_port "$port")" ] \
      || port=$(port_mappings | awk -v used=" $used " '!found && !index(used, " " $1 " ") { print $1; found = 1 }')
    [ -z "$port" ] || ports+=", \"$service\": $port" used+=" $port"
  done
  type=$(field .spec.service.type)
  [ "$type" = LoadBalancer ] || type=NodePort
  in_namespace patch auroracluster "$name" --type merge \
    --patch "{\"spec\": {\"service\": {\"type\": \"$type\", \"nodePorts\": {${ports#,}}}}}" >/dev/null
}

# A manifest that sets the type ClusterIP would be rejected together with the node ports of an earlier run.
forget_node_ports() { # MANIFEST
  local clusters
  clusters=$(kube create --dry-run=client --filename "$1" \
    -o jsonpath='{.kind}/{.spec.service.type} {.metadata.name} {.metadata.namespace}{"\n"}')
  while read -r name namespace; do
    [ -z "$(field .spec.service.nodePorts)" ] \
      || in_namespace patch auroracluster "$name" --type merge --patch '{"spec": {"service": {"nodePorts": null}}}' >/dev/null
  done < <(sed -n 's|^AuroraCluster/ClusterIP ||p' <<<"$clusters")
}

print_endpoints() {
  local service port address
  printf '\n%-24s %s\n' ENDPOINT ADDRESS
  first_port=''
  for service in $(list_endpoints); do
    port=$(host_port "$(node_port "$service")")
    first_port=${first_port:-$port}
    address=${port:+127.0.0.1:$port}
    printf '%-24s %s\n' "$service" "${address:-no free port: use kubectl aurora port-forward}"
  done
}

print_instructions() {
  local secret user database scope=''
  [ "$namespace" = default ] || scope=" -n $namespace"
  secret=$(field .spec.credentials.secretName)
  secret=${secret:-$name-admin}
  user=$(in_namespace get secret "$secret" -o go-template='{{with .data.username}}{{base64decode .}}{{end}}')
  database=$(field .spec.database)
  [ -z "$first_port" ] || cat <<X

Connect:
  export MYSQL_PWD=\$(kubectl$scope get secret $secret -o jsonpath='{.data.password}' | base64 -d)
  mysql -h 127.0.0.1 -P $first_port -u ${user:-admin} $database
X
  cat <<X

Watch a failover:
  export PATH="\$PWD/$state/bin:\$PATH"
  kubectl aurora$scope watch $name
X
  [ "$(field .status.upgradeAvailable)" != "$image" ] || cat <<X

$name still runs an earlier image. To replace its pods:
  kubectl aurora$scope upgrade $name
X
}

start_database_cluster() {
  if [ "$(field .spec.hibernated)" = true ]; then
    echo "$name is hibernated, so it has no endpoints."
    return
  fi
  assign_node_ports
  wait_until_ready
  print_endpoints
  print_instructions
}

up() { # MANIFEST
  local applied kind
  [ -e "$1" ] || fail "the manifest $1 does not exist"
  check_tools
  prepare_image
  export_image
  create_cluster
  load_image
  install_plugin
  install_operator
  step "Applying $1"
  forget_node_ports "$1"
  kube apply --filename "$1"
  applied=$(kube get --filename "$1" --no-headers -o custom-columns=:.kind,:.metadata.namespace,:.metadata.name)
  while read -r kind namespace name <&3; do
    [ "$kind" != AuroraCluster ] || start_database_cluster
  done 3<<<"$applied"
  printf "\nkubectl now uses the context %s. To delete the kind cluster and its data, run \`make kind-down\`.\n" "$context"
}

down() {
  require_tools kind
  select_engine
  if cluster_exists; then
    run_kind delete cluster --name "$cluster"
  else
    echo "There is no kind cluster named $cluster."
  fi
  rm -rf "$state"
}

case "${1:-} $#" in
  "up 2") up "$2" ;;
  "down 1") down ;;
  "check 1") check_tools ;;
  *) fail "usage: $0 up MANIFEST | down | check" ;;
esac
