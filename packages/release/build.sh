#!/usr/bin/env bash
# usage: packages/release/build.sh OUT
# The second step of a release, on each platform. Builds and tests the packages and, on Linux, the image. Creates the
# directory OUT/PLATFORM only if all tests pass. PROFILE=debug builds faster.
# On Linux, it needs Debian, root and micromamba. It also runs on the Bash 3.2 of macOS.
set -euo pipefail
mkdir -p "${1:?name the output directory}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
packages=$PWD/target/packages
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

.ci/setup mysql:mariadb-client curl:curl
make packages
BOREALIS_RELEASE_URL=file://$packages packages/install.sh "$work/bin"

echo "--- the archive"
PATH=$work/bin:$PATH packages/smoke_test.sh
"$work/bin/kubectl-aurora" status --help >/dev/null
"$work/bin/borealis-operator" crd >/dev/null

echo "--- the pytest plugin"
BOREALIS_NODE=$work/bin/borealis-node packages/python/tests/run.sh
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet --disable-pip-version-check --constraint packages/python/tests/requirements.txt "$packages"/*.whl
cp tests/packages/wheel_test.py "$work"
(cd "$work" && python/bin/pytest --quiet wheel_test.py)

cp -R "$packages" "$work/tested"
if [ "$(uname -s)" = Linux ]; then
  echo "--- the packages on a new Debian"
  make suites SUITE=packages

  echo "--- the image"
  .ci/setup image
  ln -s bin/borealis-node "$work/borealis"
  packages/files.sh "$work/image" "$work/borealis"
  python3 packages/archive.py "$work/image" "$work/tested/image.tar" borealis:release
  cp packages/smoke_test.sh "$work/image"
  mkdir "$work/image"/{dev,proc}
  cp -a /dev/{null,urandom} "$work/image/dev"
  unshare --mount --pid --fork --kill-child --mount-proc="$work/image/proc" \
    chroot "$work/image" env -i PATH=/usr/bin HOME=/root /smoke_test.sh
fi

archive=$(basename "$packages"/*.tar.gz .tar.gz)
platform=${archive#"borealis-$(packages/version.sh)-"}
rm -rf "${out:?}/$platform"
mv "$work/tested" "$out/$platform"
echo "The files for $platform have passed their tests, and are in $out/$platform."
