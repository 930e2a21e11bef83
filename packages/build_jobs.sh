#!/usr/bin/env bash
# usage: packages/build_jobs.sh [ROOT]
# Prints how many jobs Cargo can run in the available memory. Cargo's default is one for each core, which is too many for
# the virtual machine of a laptop with many cores. Tests pass a ROOT with their own /proc and /sys.
set -euo pipefail
root=${1:-}
# The manual's 4 GB are for two jobs, and a virtual machine of that size has about 3.5 GB available.
JOB_BYTES=1750000000

bytes=$(($(awk '$1 == "MemAvailable:" { print $2 }' "$root/proc/meminfo") * 1024))
for file in "$root"/sys/fs/cgroup/{memory.max,memory/memory.limit_in_bytes}; do
  limit=$(cat "$file" 2>/dev/null) || continue
  [ "$limit" = max ] || bytes=$((limit < bytes ? limit : bytes))
done
jobs=$((bytes / JOB_BYTES)) cores=$(nproc)
echo $((jobs < 1 ? 1 : jobs > cores ? cores : jobs))
