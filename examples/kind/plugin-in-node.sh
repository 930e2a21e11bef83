#!/usr/bin/env bash
# usage: plugin-in-node.sh ENGINE CLUSTER ARGUMENT...
# Runs `kubectl aurora` in the control plane's container of a kind cluster, for a host that cannot run the Linux binary.
# This script also runs on the Bash 3.2 of macOS.
set -euo pipefail
engine=$1 cluster=$2
shift 2
node=(--env KUBECONFIG=/etc/kubernetes/admin.conf "$cluster-control-plane")

# The host cannot reach a port that the plugin opens, so the plugin only supplies the URL and the host forwards the port.
open_console() {
  local url port service kubectl=(kubectl --context "kind-$cluster" --namespace borealis-system)
  read -r url < <("$engine" exec "${node[@]}" timeout 10 kubectl-aurora "$@")
  port=${url#http://127.0.0.1:}
  service=$("${kubectl[@]}" get services --selector app.kubernetes.io/component=console -o name)
  echo "$url"
  echo "Anyone with this URL has administrator access to the cluster. Press Ctrl-C to stop forwarding."
  exec "${kubectl[@]}" port-forward "$service" "${port%%/*}:8090" >/dev/null
}

# Prints the first argument that is neither an option nor an option's value.
subcommand() {
  while [ $# -gt 0 ]; do
    case $1 in
      --*=* | -[!-]?*) shift ;;
      -*) shift 2 || break ;;
      *) echo "$1" && break ;;
    esac
  done
}

case "$(subcommand "$@"): $* " in
  *" --help "* | *" -h "*) ;;
  console:*) open_console "$@" ;;
  port-forward:*)
    echo "error: the plugin runs in a container, so it cannot open ports on this host." \
      "Use the addresses that \`make kind\` prints, or \`kubectl port-forward\`." >&2
    exit 1
    ;;
esac
[ ! -t 0 ] || exec "$engine" exec --interactive --tty "${node[@]}" kubectl-aurora "$@"

# Without a terminal, the engine passes no signal on to the plugin, so this script does.
pid_file=/tmp/kubectl-aurora-$$-$RANDOM.pid
forward_signal() { # NAME
  must_wait=true
  # shellcheck disable=SC2016 # The node's shell expands these.
  "$engine" exec "${node[@]}" timeout 10 sh -c 'until [ -s "$1" ]; do sleep 0.1; done; kill -s "$2" "$(cat "$1")"' \
    sh "$pid_file" "$1" </dev/null || true
}
trap 'forward_signal INT' INT
trap 'forward_signal TERM' TERM HUP
# In a process group of its own, the engine's client outlives a signal to this script's group.
set -m
# shellcheck disable=SC2016
"$engine" exec --interactive "${node[@]}" sh -c 'echo $$ >"$0" && exec kubectl-aurora "$@"' "$pid_file" "$@" <&0 &
client=$!
set +m
# A signal interrupts `wait`, and leaves the client running.
must_wait=true
while $must_wait; do
  must_wait=false
  wait "$client" && code=0 || code=$?
done
"$engine" exec "${node[@]}" rm -f "$pid_file" </dev/null 2>/dev/null || true
exit "$code"
