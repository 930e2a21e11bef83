#!/usr/bin/env bash
# usage: tests/packages/docker/engine.sh DIRECTORY COMMAND...
# Runs COMMAND beside a Docker engine of its own, which keeps its images and its build cache in DIRECTORY. Both run in a
# network namespace that has only a loopback interface, so they reach no registry and leave the host's firewall alone.
# Needs root on Debian. The engine is the distribution's, unpacked instead of installed, so that no service starts.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)

if [ "$1" != --in-namespaces ]; then
  mkdir -p "$1"
  directory=$(readlink -f "$1")
  "$root/.ci/setup" ip:iproute2 iptables-legacy:iptables
  if [ ! -d "$directory/programs" ]; then
    download=$(mktemp -d -p "$directory")
    apt-get update -qq
    (cd "$download" && apt-get download -qq -o APT::Sandbox::User=root docker.io containerd runc tini)
    for package in "$download"/*.deb; do dpkg-deb --extract "$package" "$download/programs"; done
    # Not every kernel has the nftables extensions that the engine's rules need.
    ln -s /usr/sbin/iptables-legacy "$download/programs/usr/sbin/iptables"
    mv "$download/programs" "$directory"
    rm -r "$download"
  fi
  exec unshare --net --mount "$0" --in-namespaces "$directory" "${@:2}"
fi

directory=$2
export PATH=$directory/programs/usr/bin:$directory/programs/usr/sbin:$PATH:/usr/sbin
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/run/docker-client DOCKER_BUILDKIT=1
unset DOCKER_CONTEXT DOCKER_TLS_VERIFY
# /etc/resolv.conf may be a link into /run, and the engine needs that file.
resolver=$(readlink -m /etc/resolv.conf)
mount -t tmpfs tmpfs /run
[[ $resolver != /run/* ]] || install -D /dev/null "$resolver"
ip link set lo up

# The host's own engine may have a configuration in /etc/docker.
printf '{"deprecated-key-path": "/run/docker-key.json"}\n' >/run/docker.json
dockerd --config-file /run/docker.json --data-root "$directory/data" --cgroup-parent borealis-docker-test \
  >"$directory/engine.log" 2>&1 &
engine=$!
trap 'kill "$engine" 2>/dev/null; wait' EXIT
limit=$((SECONDS + 120))
until docker info >/dev/null 2>&1; do
  if [ "$SECONDS" -ge "$limit" ] || ! kill -0 "$engine" 2>/dev/null; then
    tail -n 20 "$directory/engine.log" >&2
    echo "$0: the Docker engine did not start" >&2
    exit 1
  fi
  sleep 0.5
done
"${@:3}"
