#!/usr/bin/env bash
# usage: tests/packages/release.sh
# Runs the scripts of the release workflow, from the tag to a registry on loopback. Then it installs the release as a
# user does, outside the checkout: the binaries from the release's files, and the operator and a cluster on tests/local-kubernetes
# from the registry. It needs root on Debian, and micromamba.
#
# GitHub is replaced by a directory behind an HTTP server. The other architecture's files are empty stand-ins, and
# those of macOS are missing at first, as after a failure there.
set -euo pipefail
checkout=$(cd "$(dirname "$0")/../.." && pwd)
cluster=$checkout/tests/local-kubernetes/cluster.sh
work=$(mktemp -d)
servers=() has_cluster=''
clean_up() {
  [ ${#servers[@]} = 0 ] || kill "${servers[@]}" 2>/dev/null || true
  [ -z "$has_cluster" ] || "$cluster" down >/dev/null
  rm -rf "$work"
}
trap clean_up EXIT
cd "$work"

fail() {
  echo "FAIL  $*" >&2
  [ -z "$has_cluster" ] || kubectl get auroraclusters,pods,events --all-namespaces | tail -n 60
  exit 1
}
require_equal() { # FOUND EXPECTED SUBJECT
  [ "$1" = "$2" ] || fail "$3: expected '$2', found '$1'"
  echo "ok    $3"
}
wait_for() { # COMMAND...
  local deadline=$((SECONDS + 120))
  until "$@" >wait.log 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out: $*: $(<wait.log)"
    sleep 0.5
  done
}
free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

version=$("$checkout/packages/version.sh")
registry=127.0.0.1:$(free_port) web_port=$(free_port)
image=$registry/owner/borealis url=http://127.0.0.1:$web_port/owner/borealis
crane=$("$checkout/.ci/conda" crane crane=0.21) helm=$("$checkout/.ci/conda" helm kubernetes-helm=3)
PATH=$work/stand-ins:$work/debian/usr/bin:$crane:$helm:$PATH

add_other_architecture() {
  local other=arm64 machine=aarch64
  [ ! -d builds/linux-arm64 ] || other=amd64 machine=x86_64
  mkdir builds/linux-$other
  (
    cd builds/linux-$other
    touch "borealis-$version-linux-$other.tar.gz" "borealis_${version}_$other.deb"
    sha256sum borealis* >SHA256SUMS
    PYTHONPATH=$checkout/packages python3 -c "import image, platform
platform.machine = lambda: '$machine'
image.save('image.tar', ['borealis:release'], bytes(10240), {})"
  )
}

# start_registry SETTINGS [COMMAND...]: the registry runs under the command, if there is one.
start_registry() {
  local file=registry-${#servers[@]}
  printf '%s\n' 'version: 0.1' "storage: {filesystem: {rootdirectory: $work/registry}}" "$1" >"$file.yaml"
  "${@:2}" docker-registry serve "$file.yaml" >"$file.log" 2>&1 &
  servers+=($!)
  wait_for grep -q "listening on $registry" "$file.log"
}

start_servers() {
  # The package is only unpacked, because its installation would start a registry on all interfaces.
  apt-get update -qq
  apt-get download -qq -o APT::Sandbox::User=root docker-registry
  dpkg-deb --extract docker-registry_*.deb debian
  openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=registry \
    -addext subjectAltName=IP:127.0.0.1 2>/dev/null
  htpasswd -Bbc users owner "$token" 2>/dev/null
  mkdir site stand-ins
  python3 -m http.server --bind 127.0.0.1 --directory site "$web_port" >web.log 2>&1 &
  servers+=($!)
  wait_for curl --fail "http://127.0.0.1:$web_port"
  start_registry "$with_tls"$'\n'"auth: {htpasswd: {realm: release, path: $work/users}}"
  cat >stand-ins/gh <<X
#!/bin/bash -e
directory=$work/site/owner/borealis/releases/download/\$3
case "\$1 \$2" in
  "release create") [ ! -e "\$directory" ] ;;
  "release view" | "release upload" | "release edit") [ -e "\$directory" ] ;;
  *) false ;;
esac
mkdir -p "\$directory"
for argument; do
  case \$argument in */notes.md) cp "\$argument" "$work" ;; /*) cp "\$argument" "\$directory" ;; esac
done
X
  chmod +x stand-ins/gh
}

publish() { # TOKEN
  REGISTRY_USER=owner REGISTRY_TOKEN=$1 "$checkout/packages/release/publish.sh" "$url" "$image" builds
}

check_publication() {
  if publish wrong >refused.log 2>&1 || ! grep -qi unauthorized refused.log; then fail "a wrong token: $(<refused.log)"; fi
  require_equal "$(ls site)" "" "there is no release if the registry refuses the image"
  publish "$token"
  # Making the packages public is the owner's manual step.
  kill "${servers[-1]}"
  wait "${servers[-1]}" || true
  start_registry "$with_tls"

  local tags="$version latest v$version"
  [[ $version != *-* ]] || tags="$version v$version"
  require_equal "$(crane ls "$image" | LC_ALL=C sort | xargs)" "$tags" "the image has the tags of the release"
  require_equal "$(crane manifest "$image:$version" | grep -oP '"architecture": ?"\K\w+' | xargs)" "amd64 arm64" \
    "the image has both architectures"
  local files=site/owner/borealis/releases/download/v$version
  require_equal "$(cd "$files" && sha256sum --check SHA256SUMS | grep -c OK)" "$(($(find "$files" -type f | wc -l) - 1))" \
    "each file of the release has its checksum"
  require_equal "$(grep -c 'no files for macOS' notes.md)" 1 "the notes say that macOS is missing"

  local digest mac=borealis-$version-darwin-arm64.tar.gz
  digest=$(crane digest "$image/charts/aurora-cluster:$version")
  mkdir builds/darwin-arm64
  (cd builds/darwin-arm64 && touch "$mac" && sha256sum "$mac" >SHA256SUMS)
  publish "$token"
  require_equal "$(cd "$files" && sha256sum --check SHA256SUMS | grep -c "$mac: OK") $(grep -c 'no files for macOS' notes.md)" \
    "1 0" "a second run adds the files for macOS"
  require_equal "$(crane digest "$image/charts/aurora-cluster:$version")" "$digest" "it leaves the registry as it is"
}

# Runs the command that the release notes give for a subject.
run_from_notes() {
  local command
  # shellcheck disable=SC2016 # The backticks are Markdown.
  command=$(grep -F "| $1" notes.md | sed -E 's/.*\| `(.*)` \|$/\1/; s/\\\|/|/')
  echo "\$ $command"
  bash -o pipefail -c "$command" >command.log 2>&1 || fail "$(<command.log)"
}

check_binaries() {
  # shellcheck disable=SC2016 # The backticks are Markdown.
  HOME=$work/home run_from_notes '`borealis-node`'
  require_equal "$(home/.local/bin/borealis-node --version)" "borealis-node $version" "install.sh installs the binary"

  mkdir action
  cp -R "$checkout"/{CHANGELOG.md,charts,packages} action
  sed "s|^repository = .*|repository = \"$url\"|" "$checkout/Cargo.toml" >action/Cargo.toml
  sed '1,/run: |/d' "$checkout/action.yml" \
    | GITHUB_ACTION_PATH=$work/action RUNNER_TEMP=$work/runner GITHUB_PATH=$work/path bash -eo pipefail
  require_equal "$("$(<path)/borealis-node" --version)" "borealis-node $version" "the action installs the binary"
}

query() { # SQL
  MYSQL_PWD=$password mariadb --no-defaults --connect-timeout=5 -h "$address" -u admin -NBe "$1" app
}

check_kubernetes() {
  local node writer
  KUBECONFIG=$("$cluster" kubeconfig)
  export KUBECONFIG
  [ ! -e "$KUBECONFIG" ] || fail "another test cluster is up"
  has_cluster=1
  "$cluster" up 3
  # Each node has its own loopback interface, on which containerd uses plain HTTP.
  for node in 1 2 3; do start_registry "http: {addr: '$registry'}" nsenter "--net=/run/netns/bnode$node"; done

  run_from_notes "The operator"
  run_from_notes "A cluster"
  require_equal "$(kubectl get pods -A -l 'app.kubernetes.io/name in (borealis, borealis-operator)' \
    -o jsonpath='{.items[*].spec.containers[*].image}' | xargs -n 1 | sort -u)" "$image:$version" "all pods run the released image"
  address=$(kubectl get service shop-cluster -o jsonpath='{.spec.clusterIP}')
  password=$(kubectl get secret shop-admin -o go-template='{{base64decode .data.password}}')
  wait_for query 'DO 0'
  writer=$(query "CREATE TABLE t (id INT PRIMARY KEY); $(printf 'INSERT INTO t VALUES (%d);' {1..100}) SELECT @@aurora_server_id")
  kubectl delete pod "$writer"
  wait_for query 'REPLACE INTO t VALUES (101)'
  require_equal "$(query "SELECT @@aurora_server_id <> '$writer', COUNT(*), SUM(id) FROM t" | xargs)" "1 101 5151" \
    "another writer has all rows after $writer is deleted"
  wait_for kubectl wait "pod/$writer" auroracluster/shop --for=condition=Ready
  PATH=$work/home/.local/bin:$PATH wait_for kubectl aurora status shop
  echo "ok    $writer returns, and the installed plugin shows the cluster"
}

"$checkout/packages/release/check.sh" "v$version" "$(sed -n 's/^repository = "\(.*\)"/\1/p' "$checkout/Cargo.toml")"
"$checkout/packages/release/build.sh" builds
add_other_architecture
token=$RANDOM$RANDOM$RANDOM
with_tls="http: {addr: '$registry', tls: {certificate: $work/tls.crt, key: $work/tls.key}}"
start_servers
"$checkout/tests/local-kubernetes/build.sh"
# From here on, only the registry on loopback is trusted.
export SSL_CERT_FILE=$work/tls.crt SSL_CERT_DIR=$work/none
check_publication
check_binaries
check_kubernetes
