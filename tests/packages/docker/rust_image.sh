#!/usr/bin/env bash
# usage: tests/packages/docker/rust_image.sh ARCHIVE
# Writes the files of a substitute for the root Dockerfile's base image, in which that Dockerfile builds without a
# network. It is the host's Debian release with a C compiler, the host's Rust toolchain and the crates of Cargo.lock. The
# packages that the Dockerfile installs are in a local apt repository, and are not installed. Needs root.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
archive=$(readlink -m "$1")
files=$(mktemp -d)
trap 'rm -rf --one-file-system "$files"' EXIT
cd "$root"
.ci/setup build mmdebstrap:mmdebstrap dpkg-scanpackages:dpkg-dev

release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016 # apt expands this.
mirror=$(apt-get indextargets --format '$(REPO_URI)' "Codename: $release" 'Origin: Debian' | sed -n 1p)
packages=$(sed -n 's/.*apt-get install -y --no-install-recommends \([^&]*\).*/\1/p' Dockerfile)
chmod 755 "$files"
mmdebstrap --quiet --variant=apt --include=gcc,libc6-dev --dpkgopt=force-unsafe-io \
  --customize-hook="chroot \"\$1\" sh -c 'apt-get clean && apt-get install -qq --download-only --no-install-recommends $packages \
    && mkdir /packages && mv /var/cache/apt/archives/*.deb /packages'" "$release" "$files" "$mirror"
(cd "$files/packages" && dpkg-scanpackages . >Packages 2>/dev/null)
echo 'deb [trusted=yes] file:/packages ./' >"$files/etc/apt/sources.list"

toolchain=$(rustc --print sysroot)
cp "$toolchain"/bin/{cargo,rustc} "$files/usr/local/bin"
cp -R "$toolchain/lib" "$files/usr/local"
# The Dockerfile mounts a cache over Cargo's registry directory, so the crates cannot be there.
cargo vendor --quiet --locked "$files/crates"
mkdir "$files/.cargo"
printf '%s\n' '[source.crates-io]' 'replace-with = "vendored"' '[source.vendored]' 'directory = "/crates"' \
  >"$files/.cargo/config.toml"

tar --create --file "$archive.new" --directory "$files" .
mv "$archive.new" "$archive"
