#!/usr/bin/env bash
# usage: tests/packages/packages.sh FOLDER
# Installs the .deb, the .tar.gz and the wheel of a folder, each on a Debian of its own without Rust and without this checkout,
# and has each run a cluster through a failover. It needs root, micromamba, and mmdebstrap, which it installs.
set -euo pipefail
packages=$(cd "$1" && pwd)
checkout=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if ! command -v mmdebstrap >/dev/null || [ ! -e /usr/share/keyrings/debian-archive-keyring.gpg ]; then
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends mmdebstrap debian-archive-keyring >/dev/null
fi
(cd "$packages" && sha256sum --quiet --check SHA256SUMS)
mmdebstrap --quiet --variant=minbase --include=default-mysql-client bookworm "$work/root.tar"
# The new Debian installs without a network. Its own Python is too old for the wheel, so it gets that of conda-forge.
micromamba create --quiet --yes --prefix "$work/python" --channel conda-forge "python=$(<"$checkout/.python-version")" pip
"$work/python/bin/pip" download --quiet --disable-pip-version-check --only-binary :all: \
  --constraint "$checkout/packages/python/tests/requirements.txt" --dest "$work/dependencies" 'PyMySQL[rsa]' pytest

cat >"$work/main-job.sh" <<'X'
set -e
if command -v rustc || command -v cargo; then
  echo "this Debian has Rust, so it cannot show that the package needs none" >&2
  exit 1
fi
/packages/smoke_test.sh
X
operator_job='kubectl-aurora --help >/dev/null; borealis-operator crd >/dev/null'

# in_debian NAME COMMAND: has a new one install, and do the main job. Whatever it began ends with it.
in_debian() {
  local root=$work/$1
  mkdir -p "$root"
  tar -C "$root" -xf "$work/root.tar" --exclude './dev/*'
  mkdir -p "$root/packages"
  cp -R "$packages"/* "$work"/{main-job.sh,dependencies} "$checkout"/{packages/smoke_test.sh,tests/packages/wheel_test.py} "$root/packages"
  for device in null urandom; do cp -a "/dev/$device" "$root/dev/"; done
  unshare --mount --pid --fork --kill-child --mount-proc="$root/proc" \
    chroot "$root" /bin/bash -c "set -e; $2; . /packages/main-job.sh" || exit 1
  rm -rf "$root"
}
echo ".deb"
in_debian deb "dpkg --install /packages/*.deb >/dev/null; $operator_job"
echo ".tar.gz"
# shellcheck disable=SC2016 # The shell inside is to read it.
in_debian archive 'tar -xzf /packages/*.tar.gz -C /opt; PATH=$PATH:$(echo /opt/borealis-*); '"$operator_job"
echo ".whl"
mkdir -p "$work/wheel/opt"
cp -a "$work/python" "$work/wheel/opt/conda"
# shellcheck disable=SC2016 # The shell inside is to read it.
in_debian wheel '/opt/conda/bin/python3 -m venv /opt/python
  /opt/python/bin/pip --isolated install --quiet --no-index --find-links /packages/dependencies /packages/*.whl
  /opt/python/bin/pytest --quiet /packages/wheel_test.py
  echo "from a new virtual environment to a passing failover test: $SECONDS s"
  PATH=$PATH:/opt/python/bin'
