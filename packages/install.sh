#!/bin/sh
# usage: install.sh [DIRECTORY]
# Installs borealis-node, borealis-operator and kubectl-aurora of a release into DIRECTORY, by default ~/.local/bin.
# BOREALIS_RELEASE_URL is the address of the release's files. The copy that a release has needs no such variable.
set -eu
default_url=''

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

download() { # FILE
  curl --fail --silent --show-error --location --retry 3 --output "$work/$1" "$url/$1" || fail "cannot download $url/$1"
}

main() {
  directory=${1:-$HOME/.local/bin} url=${BOREALIS_RELEASE_URL:-$default_url}
  [ -n "$url" ] || fail "set BOREALIS_RELEASE_URL to the address of a release's files"
  case $(uname -sm) in
    'Linux x86_64') platform=linux-amd64 ;;
    'Linux aarch64') platform=linux-arm64 ;;
    'Darwin arm64') platform=darwin-arm64 ;;
    *) fail "there is no binary for $(uname -sm); use the container image" ;;
  esac
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT

  download SHA256SUMS
  line=$(grep -e "-$platform\.tar\.gz\$" "$work/SHA256SUMS") \
    || fail "this release has no binary for $platform; use the container image"
  archive=${line##* }
  download "$archive"
  checksum=$(if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi <"$work/$archive")
  [ "${checksum%% *}" = "${line%% *}" ] || fail "$archive does not match its checksum; try again"
  tar -xzf "$work/$archive" -C "$work"

  mkdir -p "$directory"
  # A working installation is replaced only by a binary that runs here.
  install -m 755 "$work/${archive%.tar.gz}/borealis-node" "$directory/borealis-node.new"
  version=$("$directory/borealis-node.new" --version) || {
    rm "$directory/borealis-node.new"
    fail "the binary does not run on this host; on Linux, it needs glibc 2.28 or later"
  }
  mv -f "$directory/borealis-node.new" "$directory/borealis-node"
  for name in borealis-operator kubectl-aurora; do ln -sf borealis-node "$directory/$name"; done
  echo "Installed $version in $directory."
  case :$PATH: in *:"$directory":*) ;; *) echo "Add that directory to your PATH." ;; esac
}

# Nothing runs if the download of this script was cut short.
main "$@"
