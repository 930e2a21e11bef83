#!/usr/bin/env bash
# usage: packages/make.sh PROGRAMS OUT
# Packs the programs of a folder for machines without Rust: a .tar.gz, a Python wheel, a .deb where dpkg-deb is there, and
# their checksums.
set -euo pipefail
programs=$1 out=$2
root=$(cd "$(dirname "$0")/.." && pwd)
version=$("$root/packages/version.sh")
machine=$(uname -m)
case $machine in x86_64) architecture=amd64 ;; aarch64) architecture=arm64 ;; *) architecture=$machine ;; esac
name=borealis-$version-linux-$architecture
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf "$out"
mkdir -p "$out"
# Equal programs give equal packages.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct)}
export SOURCE_DATE_EPOCH

# lay_out PROGRAMS DOCUMENTS
lay_out() {
  mkdir -p "$1" "$2/examples"
  install -m 755 "$programs"/borealis-{node,operator} "$1"
  strip "$1"/borealis-*
  ln -s borealis-operator "$1/kubectl-aurora"
  install -m 644 "$root"/{LICENSE,NOTICE,README.md} "$2"
  python3 "$root/packages/licenses.py" >"$2/THIRD-PARTY-LICENSES"
  install -m 644 "$root"/examples/*.yaml "$2/examples"
}

lay_out "$work/$name" "$work/$name"
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$name" \
  | gzip -9n >"$out/$name.tar.gz"

# required_glibc PROGRAM...: prints the newest version of glibc that the programs ask for.
required_glibc() { objdump -T "$@" | grep -o 'GLIBC_[0-9][0-9.]*' | sort -uV | tail -n 1 | cut -d _ -f 2; }
python3 "$root/packages/python_wheel.py" "$work/$name" "$version" "$(required_glibc "$programs/borealis-node")" "$out"

glibc=$(required_glibc "$programs"/borealis-{node,operator})
if command -v dpkg-deb >/dev/null; then
  package=$work/deb
  lay_out "$package/usr/bin" "$package/usr/share/doc/borealis"
  mkdir "$package/DEBIAN"
  cat >"$package/DEBIAN/control" <<X
Package: borealis
Version: $version
Architecture: $architecture
Maintainer: The authors of Borealis <borealis@localhost>
Installed-Size: $(du -sk "$package/usr" | cut -f 1)
Depends: libc6 (>= $glibc), libgcc-s1
Suggests: default-mysql-client
Section: database
Priority: optional
Description: Amazon-Aurora-shaped MySQL clusters
 A cluster of MySQL servers over quorum storage, as processes on one machine
 (borealis-node playground up) or on Kubernetes (borealis-operator).
X
  dpkg-deb --root-owner-group -Zxz --build "$package" "$out/borealis_${version}_$architecture.deb" >/dev/null
else
  echo "dpkg-deb is missing, so no .deb was built" >&2
fi
(cd "$out" && sha256sum -- * >SHA256SUMS)
echo "for Linux with glibc $glibc or later, in $out:"
(cd "$out" && du -h -- *)
