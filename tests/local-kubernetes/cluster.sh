#!/usr/bin/env bash
# A real multi-node Kubernetes on one Linux machine, without Docker: every node is a network
# namespace with its own containerd, kubelet and kube-proxy; the control plane runs on the host.
# Node i is bnode$i in zone-$i at 10.91.0.1$i. See README.md.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/local-kubernetes/version.sh
. "$here/version.sh"
DIR=${BOREALIS_KUBE_DIR:-/tmp/borealis-kube}
BR=borealis0
K=$DIR/bin # The programs of the version that is up, whatever KUBERNETES says later.
# With FAMILY=ipv6 nothing has an IPv4 address but each machine's own loopback.
FAMILY=$(cat "$DIR/family" 2>/dev/null || echo "${FAMILY:-ipv4}")
if [ "$FAMILY" = ipv6 ]; then
  NET=fd00:91:: BITS=64 HOST='[fd00:91::1]' SVC=fd00:97::/112 SVC1=fd00:97::1 DNS=fd00:97::a PODS=fd00:246::/48
  ANY=:: ALL=::/0 LOOPBACK=::1/128 nodad=(nodad)
  pods_of() { echo "fd00:246:0:$1::/64"; }
else
  NET=10.91.0. BITS=24 HOST=10.91.0.1 SVC=10.97.0.0/16 SVC1=10.97.0.1 DNS=10.97.0.10 PODS=10.246.0.0/16
  ANY=0.0.0.0 ALL=0.0.0.0/0 LOOPBACK=127.0.0.0/8 nodad=()
  pods_of() { echo "10.246.$1.0/24"; }
fi
usage() {
  cat >&2 <<X
usage: $0 COMMAND
  up [NODES]        bring a Kubernetes up, 3 nodes in 3 zones unless told otherwise (1 to 9)
  up kind           the same with kind's defaults: one node, no zone, the local-path provisioner, a 30 s DNS cache
  load IMAGE.tar... put images into every node
  cut I | heal I    disconnect node I from the network, and reconnect it
  kill I            node I loses its power: nobody hears from it, and everything on it is gone
  start I           start it again
  policies          enforce NetworkPolicies
  empty             empty the volumes that no claim has any more, so that the next one can have them
  kubeconfig        print where the administrator's kubeconfig is
  down              remove it all
KUBERNETES=1.29 chooses the minor version of \`up\`, FAMILY=ipv6 its addresses.
X
  exit 2
}
fail() {
  echo "$0: $*" >&2
  exit 1
}
export KUBECONFIG=$DIR/admin.conf
bg() {
  local name=$1
  shift
  setsid nohup "$@" >"$DIR/log/$name.log" 2>&1 </dev/null &
  echo $! >"$DIR/pid/$name"
}
cert() { # name subject [san]
  openssl req -newkey rsa:2048 -nodes -keyout "pki/$1.key" -out "pki/$1.csr" -subj "$2" 2>/dev/null
  openssl x509 -req -in "pki/$1.csr" -CA pki/ca.crt -CAkey pki/ca.key -CAcreateserial -days 365 -out "pki/$1.crt" \
    -extfile <(printf 'subjectAltName=%s\n' "${3:-DNS:$1}") 2>/dev/null
}
conf() { # user file
  kubectl config --kubeconfig="$2" set-cluster lab --server="https://$HOST:6443" --certificate-authority=pki/ca.crt --embed-certs >/dev/null
  kubectl config --kubeconfig="$2" set-credentials u --client-certificate="pki/$1.crt" --client-key="pki/$1.key" --embed-certs >/dev/null
  kubectl config --kubeconfig="$2" set-context lab --cluster=lab --user=u >/dev/null
  kubectl config --kubeconfig="$2" use-context lab >/dev/null
}
wait_for() {
  for _ in $(seq 480); do
    "$@" >/dev/null 2>&1 && return 0
    sleep .25
  done
  echo "timed out: $*" >&2
  return 1
}

up() {
  local n=${1:-3} like_kind='' corefile=''
  [ "$n" != kind ] || like_kind=1 n=1
  [[ $n =~ ^[1-9]$ ]] || usage
  [ "$(id -u)" = 0 ] || fail "needs root: nodes are network namespaces"
  [ -x "$programs/kubelet" ] && [ -e "$bin/coredns.tar" ] || fail "there is no Kubernetes $KUBERNETES: run $here/build.sh first"
  [ ! -e "$DIR" ] || fail "$DIR exists: run '$0 down' first"
  ! ip link show $BR >/dev/null 2>&1 || fail "the bridge $BR exists: another cluster of this kind is up"
  # Without this module, a reply from a pod on the same node bypasses kube-proxy's rules, so DNS fails.
  [ -d /proc/sys/net/bridge ] || modprobe br_netfilter || fail "needs the kernel module br_netfilter"
  mkdir -p "$DIR"/{pki,log,pid}
  cd "$DIR"
  ln -s "$programs" bin
  echo "$FAMILY" >family
  [ -z "$like_kind" ] || touch like-kind
  sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
  ip link show $BR >/dev/null 2>&1 || ip link add $BR type bridge
  ip link set $BR up
  ip addr replace ${NET}1/$BITS dev $BR "${nodad[@]}"
  # service addresses that nothing translates end here, and never leave the machine
  ip link add borealis-svc type bridge 2>/dev/null || true
  ip link set borealis-svc up
  ip route replace $SVC dev borealis-svc
  openssl req -x509 -newkey rsa:2048 -nodes -keyout pki/ca.key -out pki/ca.crt -days 365 -subj /CN=borealis-kube 2>/dev/null
  cert apiserver /CN=kube-apiserver "DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:localhost,IP:127.0.0.1,IP:$SVC1,IP:${NET}1"
  cert admin /O=system:masters/CN=admin
  cert kcm /CN=system:kube-controller-manager
  cert sched /CN=system:kube-scheduler
  cert proxy /CN=system:kube-proxy
  openssl genrsa -out pki/sa.key 2048 2>/dev/null
  openssl rsa -in pki/sa.key -pubout -out pki/sa.pub 2>/dev/null
  conf admin admin.conf
  for u in kcm sched proxy; do conf $u $u.conf; done
  bg etcd "$bin/etcd" --data-dir "$DIR/etcd" --unsafe-no-fsync --listen-client-urls http://127.0.0.1:2379 \
    --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380
  bg apiserver "$K/kube-apiserver" --etcd-servers=http://127.0.0.1:2379 --service-cluster-ip-range=$SVC --client-ca-file=pki/ca.crt \
    --tls-cert-file=pki/apiserver.crt --tls-private-key-file=pki/apiserver.key --service-account-key-file=pki/sa.pub \
    --service-account-signing-key-file=pki/sa.key --service-account-issuer=https://kubernetes.default.svc --authorization-mode=Node,RBAC \
    --kubelet-client-certificate=pki/admin.crt --kubelet-client-key=pki/admin.key --kubelet-preferred-address-types=InternalIP \
    --allow-privileged --advertise-address=${NET}1 --bind-address=$ANY
  wait_for kubectl get --raw /readyz
  bg kcm "$K/kube-controller-manager" --kubeconfig=kcm.conf --service-account-private-key-file=pki/sa.key --root-ca-file=pki/ca.crt \
    --use-service-account-credentials --leader-elect=false --node-monitor-grace-period=8s --node-monitor-period=1s
  # If the scheduler misses the event that makes a pod schedulable, it retries only after five minutes by default.
  bg sched "$K/kube-scheduler" --kubeconfig=sched.conf --leader-elect=false --pod-max-in-unschedulable-pods-duration=5s
  for i in $(seq "$n"); do node "$i"; done
  for i in $(seq "$n"); do
    for j in $(seq "$n"); do [ "$i" = "$j" ] || ip -n "bnode$i" route replace "$(pods_of "$j")" via "${NET}1$j"; done
    ip route replace "$(pods_of "$i")" via "${NET}1$i"
  done
  # kube-proxy waits up to 30 s for a node of its name, which would delay the node ports.
  if [ -n "$like_kind" ]; then proxy bnode1; else proxy host; fi
  for i in $(seq "$n"); do
    wait_for kubectl get node "bnode$i"
    [ -n "$like_kind" ] || kubectl label --overwrite node "bnode$i" topology.kubernetes.io/zone="zone-$i" >/dev/null
  done
  kubectl wait --for=condition=Ready node --all --timeout=180s >/dev/null
  load "$bin/coredns.tar" "$bin/busybox.tar"
  if [ -n "$like_kind" ]; then
    load "$bin/local-path.tar"
    sed "s|\"VOLUMES\"|\"$DIR/node1/volumes\"|" "$here/local-path.yaml" | kubectl apply -f - >/dev/null
    # The cache keeps an answer no longer than its TTL, which is 5 s by default.
    corefile='s/ip6\.arpa\\n  cache 5/ip6.arpa {\\n    ttl 30\\n  }\\n  cache 30/'
  else volumes "$n"; fi
  sed -e "s/10\.97\.0\.10/'$DNS'/" -e "$corefile" "$here/coredns.yaml" | kubectl apply -f - >/dev/null
  kubectl -n kube-system rollout status daemonset/coredns --timeout=180s >/dev/null
  # Clients on the host reach no Service until its kube-proxy has stopped waiting for a node.
  wait_for timeout 1 bash -c ": </dev/tcp/$SVC1/443"
}

proxy() { # hostname [number command...]: with a command, which it runs in, it is that of the node of that number
  local mode=nftables
  # Before 1.31 kube-proxy's rules for nftables were an experiment.
  [[ $("$K/kube-proxy" --version) =~ v1\.(29|30)\. ]] && mode=iptables
  # kind uses iptables, and only that mode serves node ports on 127.0.0.1.
  [ ! -e "$DIR/like-kind" ] || mode=iptables
  # How many connections are tracked is the whole machine's affair: no network namespace may say it.
  bg "proxy${2:-}" "${@:3}" "$K/kube-proxy" --kubeconfig=proxy.conf --hostname-override="$1" --proxy-mode=$mode \
    --cluster-cidr=$PODS --nodeport-addresses=$LOOPBACK --conntrack-max-per-core=0
}

node() {
  local i=$1 ns=bnode$1 d=$DIR/node$1 ip=${NET}1$1
  mkdir -p "$d/cni"
  cd "$DIR"
  ip netns add "$ns"
  ip link add "v$ns" type veth peer name eth0 netns "$ns"
  ip link set "v$ns" master $BR up
  ip -n "$ns" link set lo up
  ip -n "$ns" addr add "$ip/$BITS" dev eth0 "${nodad[@]}"
  ip -n "$ns" link set eth0 up
  ip -n "$ns" route add default via ${NET}1
  ip netns exec "$ns" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
    net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1
  ip -n "$ns" link add borealis-svc type bridge
  ip -n "$ns" link set borealis-svc up
  ip -n "$ns" route add $SVC dev borealis-svc
  cert "kubelet$i" /O=system:nodes/CN="system:node:$ns" "DNS:$ns,IP:$ip"
  conf "kubelet$i" "$d/kubelet.conf"
  cat >"$d/containerd.toml" <<X
version = 2
root = "$d/root"
state = "$d/state"
[grpc]
  address = "$d/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:dev"
  restrict_oom_score_adj = true   # without CAP_SYS_RESOURCE runc cannot lower it
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$d/cni"
X
  cat >"$d/cni/10-lab.conflist" <<X
{"cniVersion":"0.4.0","name":"lab","plugins":[{"type":"bridge","bridge":"cni0","isGateway":true,"ipMasq":false,"hairpinMode":true,
 "ipam":{"type":"host-local","dataDir":"$d/ipam","ranges":[[{"subnet":"$(pods_of "$i")"}]],"routes":[{"dst":"$ALL"}]}},{"type":"portmap","capabilities":{"portMappings":true}}]}
X
  cat >"$d/kubelet.yaml" <<X
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
cgroupRoot: /$ns
failCgroupV1: false
failSwapOn: false
containerRuntimeEndpoint: unix://$d/containerd.sock
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $DIR/pki/ca.crt}}
authorization: {mode: Webhook}
clusterDNS: ["$DNS"]
clusterDomain: cluster.local
tlsCertFile: $DIR/pki/kubelet$i.crt
tlsPrivateKeyFile: $DIR/pki/kubelet$i.key
nodeStatusUpdateFrequency: 2s
evictionHard: {nodefs.available: "1%", imagefs.available: "1%", memory.available: "100Mi"}
imageGCHighThresholdPercent: 100
X
  create_cgroup "$ns"
  boot "$i"
}

# The kubelet requires its root cgroup to exist with these controllers. cgroup v1 has a hierarchy for each of them.
create_cgroup() { # NAME
  local controller hierarchy
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    for controller in cpu cpuset hugetlb io memory pids; do
      ! grep -qw $controller /sys/fs/cgroup/cgroup.controllers || echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control
    done
    mkdir -p "/sys/fs/cgroup/$1"
    return
  fi
  for hierarchy in /sys/fs/cgroup/*/; do mkdir -p "$hierarchy$1" 2>/dev/null || true; done
  [ ! -d "/sys/fs/cgroup/cpuset/$1" ] || {
    cat /sys/fs/cgroup/cpuset/cpuset.cpus >"/sys/fs/cgroup/cpuset/$1/cpuset.cpus"
    cat /sys/fs/cgroup/cpuset/cpuset.mems >"/sys/fs/cgroup/cpuset/$1/cpuset.mems"
  }
}

boot() {
  local i=$1 ns=bnode$1 d=$DIR/node$1 ip=${NET}1$1
  cd "$DIR"
  # Each kubelet tidies the logs in /var/log/pods: in a shared folder it would delete the others'. So a machine has its
  # own mounts, too.
  mkdir -p "$d/podlogs" /var/log/pods
  bg "containerd$i" nsenter --net="/run/netns/$ns" unshare --mount sh -c "mount --bind $d/podlogs /var/log/pods && exec containerd -c $d/containerd.toml"
  wait_for test -S "$d/containerd.sock"
  wait_for ctr -a "$d/containerd.sock" -n k8s.io images import "$bin/pause.tar"
  bg "kubelet$i" nsenter --net="/run/netns/$ns" --mount="/proc/$(cat "pid/containerd$i")/ns/mnt" \
    "$K/kubelet" --config="$d/kubelet.yaml" --kubeconfig="$d/kubelet.conf" --hostname-override="$ns" --node-ip="$ip" \
    --root-dir="$d/kubelet"
  proxy "$ns" "$i" nsenter --net="/run/netns/$ns"
}

# Local volumes, sixteen a node, bound when a pod first needs one. What nobody claims any more is kept until `empty`.
volumes() {
  local i v place
  {
    cat <<X
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
X
    for i in $(seq "$1"); do
      for v in $(seq 16); do
        place=$DIR/node$i/volumes/$v
        mkdir -p "$place" && chmod 777 "$place"
        cat <<X
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: bnode$i-$v}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: local
  local: {path: $place}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [bnode$i]}]}]}
X
      done
    done
  } | kubectl apply -f - >/dev/null
}

# NetworkPolicies count from now on: kube-router's controller of them, on every machine, without its other parts.
policies() {
  local i machine
  command -v ipset >/dev/null || apt-get install -y -qq --no-install-recommends ipset >/dev/null
  [ -x "$bin/kube-router" ] || GOBIN=$bin CGO_ENABLED=0 go install -trimpath -ldflags '-s -w' github.com/cloudnativelabs/kube-router/v2/cmd/kube-router@v2.1.0
  for machine in "$DIR"/node*; do
    i=${machine#"$DIR"/node}
    bg "policies$i" nsenter --net="/run/netns/bnode$i" "$bin/kube-router" --run-firewall --run-router=false --run-service-proxy=false \
      --kubeconfig="$DIR/admin.conf" --hostname-override="bnode$i" --service-cluster-ip-range="$SVC"
    wait_for nsenter --net="/run/netns/bnode$i" iptables -w -n -L KUBE-ROUTER-FORWARD
  done
}
empty() {
  local bound claims volume place claim volumes=() places=()
  bound=$(kubectl get persistentvolumes -o jsonpath='{range .items[?(@.spec.claimRef)]}{.metadata.name} {.spec.claimRef.namespace}/{.spec.claimRef.name} {.spec.local.path}{"\n"}{end}')
  claims=$(kubectl get persistentvolumeclaims -A -o jsonpath='{range .items[*]} {.metadata.namespace}/{.metadata.name} {end}')
  while read -r volume claim place; do
    [[ -z $place || $claims == *" $claim "* ]] || volumes+=("$volume") places+=("$place")
  done <<<"$bound"
  [ ${#volumes[@]} -gt 0 ] || return 0
  wait_for released "${volumes[@]}"
  find "${places[@]}" -mindepth 1 -delete
  kubectl patch persistentvolume "${volumes[@]}" --type merge -p '{"spec":{"claimRef":null}}' >/dev/null
}
released() { [ "$(kubectl get persistentvolume "$@" --no-headers -o custom-columns=:.status.phase | sort -u)" = Released ]; }

processes_in() { find "$@" -name cgroup.procs -exec cat {} + 2>/dev/null; } # cgroups
cut_node() { ip link set "vbnode$1" down; }
mend_node() { ip link set "vbnode$1" up; }
kill_node() {
  cut_node "$1" # First: a machine without power does not close its connections.
  {
    ps -eo pid,args | awk -v d="$DIR/node$1/" 'index($0,d) && !/awk/ {print $1}'
    cat "$DIR/pid/proxy$1"
    processes_in "/sys/fs/cgroup/pids/bnode$1" "/sys/fs/cgroup/bnode$1"
  } | xargs -r kill -9 2>/dev/null || true
}
start_node() {
  rm -f "$DIR/node$1/containerd.sock"
  mend_node "$1"
  boot "$1"
}

load() {
  local image machine
  for image; do
    for machine in "$DIR"/node*; do ctr -a "$machine/containerd.sock" -n k8s.io images import "$image" >/dev/null; done
  done
}

down() {
  set +e
  # By the folder, which stands in the arguments of all of them: others may run the same programs.
  local program
  for program in "$K/" "$bin/etcd --data-dir $DIR/" "$bin/kube-router" "containerd -c $DIR/" containerd-shim; do
    ps -eo pid,args | awk -v program="$program" -v folder="$DIR/" -v own=$$ \
      '$2 != "awk" && $1 != own && index($0, program) && index($0, folder) { print $1 }' | xargs -r kill -9
  done
  processes_in /sys/fs/cgroup/pids/bnode* /sys/fs/cgroup/bnode* | xargs -r kill -9
  for ns in $(ip netns list | awk '/^(bnode|cni-)/{print $1}'); do
    ip netns pids "$ns" | xargs -r kill -9
    ip link del "v$ns"
    ip netns del "$ns"
  done
  sleep 1
  awk -v d="$DIR/" 'index($2,d)==1{print $2}' /proc/mounts | sort -r | xargs -r umount -l
  find /sys/fs/cgroup/{,*/}bnode* -depth -type d -exec rmdir {} + 2>/dev/null
  ip link del $BR
  ip link del borealis-svc
  [ ! -x "$K/kube-proxy" ] || "$K/kube-proxy" --cleanup
  nft delete table ip kube-proxy
  nft delete table ip6 kube-proxy
  rm -rf "$DIR"
} 2>/dev/null
command=${1:-}
shift || true
case $command in
  up) up "$@" ;;
  load | empty | policies | down) "$command" "$@" ;;
  heal) exec "$here/cluster.sh" mend "$@" ;;
  cut | mend | kill | start)
    [ -d "$DIR/node${1:-none}" ] || fail "there is no node ${1:-}"
    "${command}_node" "$1"
    ;;
  kubeconfig) echo "$DIR/admin.conf" ;;
  *) usage ;;
esac
