# shellcheck shell=bash disable=SC2034,SC2154
# Three availability zones as network namespaces with delayed links between them. bench/run.sh sources this file after
# bench/lib.sh, in a network namespace and a mount namespace of its own.
#
# Each zone has one address, and its namespace is named after that address. The clients reach every zone without delay,
# as if each client ran in the zone of its server.
#
# wirefilter delays packets only by whole milliseconds. Each link therefore has a delay of 1 ms in one direction and none
# in the other, which gives about the round-trip time of zones that are 0.5 ms apart.

zone_hosts=(10.77.0.1 10.77.0.2 10.77.0.3)
client_host=10.77.1.1
link_pids=()
queued_packets_max=1024

# link_end ZONE INTERFACE: connects a zone's tap interface to a switch whose sockets are in $work/ZONE-INTERFACE.
link_end() {
  ip netns exec "$1" vde_switch --hub --tap "$2" --sock "$work/$1-$2" <>"$work/no-input" &>>"$work/links.log" &
  link_pids+=($!)
  for _ in $(seq 100); do
    if [ -S "$work/$1-$2/ctl" ]; then return; fi
    sleep 0.05
  done
  cat "$work/links.log" >&2
  return 1
}

zones_up() {
  need ip iproute2
  need vde_switch vde-switch
  need wirefilter vde-wirefilter
  local i here next
  mkdir -p /run/netns
  mount -t tmpfs tmpfs /run/netns
  ip link set lo up
  ip address add $client_host/32 dev lo
  echo $queued_packets_max >/proc/sys/net/unix/max_dgram_qlen
  # vde_switch and wirefilter exit at the end of their standard input.
  mkfifo "$work/no-input"
  for i in 0 1 2; do
    here=${zone_hosts[i]}
    ip netns add "$here"
    echo $queued_packets_max | ip netns exec "$here" tee /proc/sys/net/unix/max_dgram_qlen >/dev/null
    ip link add "zone$i" up type veth peer name client netns "$here"
    ip -netns "$here" -batch - <<END
link set lo up
address add $here/32 dev lo
link set client up
tuntap add next mode tap
tuntap add previous mode tap
link set next up
link set previous up
route add $client_host dev client src $here
route add ${zone_hosts[(i + 1) % 3]} dev next src $here
route add ${zone_hosts[(i + 2) % 3]} dev previous src $here
END
    ip route add "$here" dev "zone$i" src $client_host
  done
  for i in 0 1 2; do
    here=${zone_hosts[i]} next=${zone_hosts[(i + 1) % 3]}
    link_end "$here" next
    link_end "$next" previous
    # wirefilter connects to two switches, because it loses the packet boundaries on a pipe under load.
    wirefilter --delay LR1 --vde-plug "$work/$here-next:$work/$next-previous" <>"$work/no-input" &>>"$work/links.log" &
    link_pids+=($!)
  done
  galera_hosts=("${zone_hosts[@]}")
}

zones_down() {
  kill "${link_pids[@]}" 2>/dev/null || true
}

# zone_round_trip LINK: prints the median time in milliseconds that the zone at the other end of link 0, 1 or 2 takes to
# refuse a connection. Fails if the link is down.
zone_round_trip() {
  ip netns exec "${zone_hosts[$1]}" python3 -c '
import errno, socket, statistics, sys, time
times = []
for _ in range(200):
    with socket.socket() as probe:
        probe.settimeout(10)
        start = time.perf_counter()
        if probe.connect_ex((sys.argv[1], 1)) != errno.ECONNREFUSED: sys.exit("the link between the zones is down")
        times.append(time.perf_counter() - start)
print(f"{statistics.median(times) * 1000:.1f}")' "${zone_hosts[($1 + 1) % 3]}"
}

# borealis_in_zones MODE ARGUMENT...: starts two storage nodes and one instance in each zone, and passes the arguments to
# the instances. Sets user, password, writers and storage_http, and adds the processes to pids.
borealis_in_zones() {
  local i host peers=() common=(--cluster bench --mode "$1")
  shift
  user=admin password=$(od -An -N12 -tx1 /dev/urandom | tr -d ' ') writers=() storage_http=()
  mkdir "$work/zones"
  printf %s "$password" >"$work/zones/password"
  for i in 0 1 2 3 4 5; do peers+=("${zone_hosts[i % 3]}:$((7400 + i))"); done
  for i in 0 1 2 3 4 5; do
    host=${zone_hosts[i % 3]}
    storage_http+=("$host:$((8400 + i))")
    ip netns exec "$host" "$node" storage "${common[@]}" --id $i --zone "zone-$((i % 3))" --peers "$(joined "${peers[@]}")" \
      --listen "${peers[i]}" --http "${storage_http[i]}" --data-dir "$work/zones/storage-$i" 2>>"$work/zones/log" &
    pids+=($!)
  done
  for i in 0 1 2; do
    host=${zone_hosts[i]}
    ip netns exec "$host" "$node" instance "${common[@]}" --name "bench-$i" --zone "zone-$i" --storage "$(joined "${peers[@]}")" \
      --listen "$host:3306" --http "$host:8080" --password-file "$work/zones/password" "$@" 2>>"$work/zones/log" &
    pids+=($!)
  done
  for host in "${zone_hosts[@]}"; do
    curl --silent --show-error --fail --retry 60 --retry-delay 1 --retry-all-errors --noproxy '*' --output /dev/null \
      "http://$host:8080/readyz" 2>>"$work/zones/log"
    if [ "$(MYSQL_PWD=$password mariadb -N -h "$host" -P 3306 -u $user -e 'SELECT @@innodb_read_only')" = 0 ]; then
      writers+=("$host:3306")
    fi
  done
}
