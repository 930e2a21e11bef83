#!/usr/bin/env bash
# usage: tests/packages/arm64.sh
# Builds the packages for arm64 Linux, and runs arm64.py on their binary under QEMU, with the oldest supported glibc.
# It needs micromamba, and Linux 6.7 or later with user namespaces.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 packages/make.py --profile debug --target aarch64-unknown-linux-gnu "$work/packages"
tar -xzf "$work"/packages/*-linux-arm64.tar.gz --strip-components 1 -C "$work"

export QEMU_LD_PREFIX=$target/arm64-glibc/aarch64-conda-linux-gnu/sysroot
[ -e "$QEMU_LD_PREFIX/lib64/libc-2.28.so" ] \
  || micromamba create --quiet --yes --prefix "$target/arm64-glibc" --channel conda-forge sysroot_linux-aarch64=2.28

# A playground starts its own binary again, so the kernel must hand arm64 programs to QEMU. The rule matches the ELF
# header of a 64-bit program for machine 0xb7, and exists only in the new namespace.
header='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
rule=":arm64:M::$header:$mask:$(command -v qemu-aarch64):P"
# shellcheck disable=SC2016 # The inner shell expands these.
unshare --map-root-user --mount bash -ec 'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
  echo "$1" >/proc/sys/fs/binfmt_misc/register
  PYTHONPATH=tests exec python3 -u tests/packages/arm64.py "$2"' - "$rule" "$work/borealis-node"
