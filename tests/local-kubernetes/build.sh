#!/usr/bin/env bash
# Installs the node packages and puts Kubernetes, etcd, Helm, CoreDNS and the local-path provisioner into the cache,
# once per machine: Kubernetes from conda-forge where there is micromamba (seconds), else built from its Go modules (a quarter of an hour on two cores).
# KUBERNETES=1.29 chooses the minor version. A second run takes no time.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/local-kubernetes/version.sh
. "$here/version.sh"
[ "$(id -u)" = 0 ] || {
  echo "$0: needs root to install packages" >&2
  exit 1
}
for tool in go gcc python3 openssl kubectl; do
  command -v $tool >/dev/null || {
    echo "$0: needs $tool on the PATH" >&2
    exit 1
  }
done
need=()
# Docker's package containerd.io has both programs, and conflicts with the distribution's packages.
for p in containerd runc; do PATH=$PATH:/usr/sbin command -v $p >/dev/null || need+=("$p"); done
for p in containernetworking-plugins nftables iptables conntrack iproute2 busybox-static; do
  dpkg -s $p >/dev/null 2>&1 || need+=("$p")
done
[ ${#need[@]} -eq 0 ] || {
  apt-get update -qq
  apt-get install -y -qq --no-install-recommends "${need[@]}" >/dev/null
}
mkdir -p "$bin"
export CGO_ENABLED=0
# All of one module: what they share is built once. $1: the program, $2: how long it takes, $3: its package, $4: flags
# for the linker.
make_one() {
  [ -x "$1" ] && return
  echo "building $(basename "$1") ($2)"
  # Without what a debugger needs: that takes a sixth of the time.
  (cd "$here/kube" && go build -trimpath -gcflags=all=-dwarf=false -ldflags "-s -w ${4:-}" -o "$1" "$3")
}
build_kubernetes() {
  [ "$KUBERNETES" = $built ] \
    || {
      echo "$0: Kubernetes $KUBERNETES comes from conda-forge, which needs micromamba; $built can be built" >&2
      exit 1
    }
  local version v=k8s.io/component-base/version program
  version=$(cd "$here/kube" && go list -m -f '{{.Version}}' k8s.io/kubernetes)
  make_one "$programs/kube" "Kubernetes: about fifteen minutes" . \
    "-X $v.gitVersion=$version -X $v.gitMajor=1 -X $v.gitMinor=${built#*.}"
  for program in kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy; do
    ln -sf kube "$programs/$program"
  done
}
if [ ! -x "$programs/kube-proxy" ]; then
  if can_install && [ "$KUBERNETES" != $built ]; then
    echo "installing Kubernetes $KUBERNETES from conda-forge"
    micromamba create --quiet --yes --prefix "${programs%/bin}" --channel conda-forge "kubernetes-server=$KUBERNETES" >/dev/null
  else build_kubernetes; fi
fi
if [ ! -x "$bin/helm" ] && can_install; then ln -sf "$("$here/../../.ci/conda" helm kubernetes-helm=3)/helm" "$bin/helm"; fi
for package in etcd=3.4 coredns=1.8; do
  program=${package%=*}
  if [ ! -x "$bin/$program" ] && can_install && [ "$KUBERNETES" != $built ]; then
    micromamba create --quiet --yes --prefix "$cache/conda/$program" --channel conda-forge "$package" >/dev/null
    cp "$cache/conda/$program/bin/$program" "$bin"
  fi
done
make_one "$bin/helm" "two minutes" helm.sh/helm/v3/cmd/helm
make_one "$bin/etcd" "a minute" ./etcd
make_one "$bin/coredns" "half a minute" ./coredns
make_one "$bin/local-path-provisioner" "a minute" github.com/rancher/local-path-provisioner
[ -x "$bin/pause" ] || gcc -std=c23 -static -O2 -o "$bin/pause" "$here/pause.c"
python3 "$here/../../packages/mkimage.py" "$bin/pause.tar" localhost/pause:dev /bin/pause "$bin/pause:/bin/pause"
python3 "$here/../../packages/mkimage.py" "$bin/coredns.tar" localhost/coredns:dev /bin/coredns "$bin/coredns:/bin/coredns"
python3 "$here/../../packages/mkimage.py" "$bin/local-path.tar" localhost/local-path-provisioner:dev /bin/provisioner \
  "$bin/local-path-provisioner:/bin/provisioner"
python3 "$here/../../packages/mkimage.py" "$bin/busybox.tar" localhost/busybox:dev /bin/busybox /bin/busybox:/bin/busybox /bin/busybox:/bin/sh
