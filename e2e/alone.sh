# shellcheck shell=bash
# Where there is no network but this machine's own, sourced by those whose clients must not get beyond it.

alone=()
for choice in "unshare --net" "unshare --map-root-user --net"; do
  read -ra tried <<<"$choice"
  "${tried[@]}" ip link set lo up 2>/dev/null && alone=("${tried[@]}") && break
done
[ ${#alone[@]} -gt 0 ] || {
  skipped "a network namespace needs the ip command, and root or user namespaces"
  exit
}
alone() { # COMMAND...
  # shellcheck disable=SC2016 # The shell inside is to read it.
  "${alone[@]}" bash -ec 'ip link set lo up; exec "$@"' bash "$@"
}
