"""Builds a Python wheel, a .tar.gz and, for Linux, a .deb, and writes their checksums to SHA256SUMS.

maturin compiles the binary for the wheel, and the other packages get the same file. The script also runs on macOS.
"""

import argparse
import gzip
import hashlib
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import venv
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# That of RHEL 8, Debian 10 and manylinux_2_28.
GLIBC = "2.28"
PLATFORMS = {
    "x86_64-unknown-linux-gnu": "linux-amd64",
    "aarch64-unknown-linux-gnu": "linux-arm64",
    "aarch64-apple-darwin": "darwin-arm64",
}
# pyproject.toml puts this file into the wheel if it exists.
THIRD_PARTY_LICENSES = ROOT / "THIRD-PARTY-LICENSES"
DEBIAN_CONTROL = """\
Package: borealis
Version: {version}
Architecture: {architecture}
Maintainer: The authors of Borealis <borealis@localhost>
Installed-Size: {kib}
Depends: libc6 (>= {glibc})
Suggests: default-mysql-client
Section: database
Priority: optional
Description: Amazon-Aurora-shaped MySQL clusters
 A cluster of MySQL servers over quorum storage, as processes on one machine
 (borealis-node playground up) or on Kubernetes (borealis-operator).
"""


def output_of(*command: str | Path) -> str:
    return subprocess.check_output(command, cwd=ROOT, text=True).strip()


def install_tools() -> Path:
    """Returns the directory that has maturin."""
    tools = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").absolute() / "packaging"
    if not (tools / "bin/pip").exists():
        venv.create(tools, with_pip=True, symlinks=True)
    requirements = ROOT / "packages/requirements.txt"
    output_of(tools / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", requirements)
    return tools / "bin"


def build_wheel(target: str, profile: str, out: Path) -> Path:
    options: list[str | Path] = ["--target", target, "--out", out]
    options += ["--profile=dev"] if profile == "debug" else ["--release", "--config", ROOT / ".cargo/optimized.toml"]
    if "linux" in target:
        # maturin fails if the binary needs a later glibc, or a library that not every distribution has.
        options += ["--zig", f"--compatibility=manylinux_{GLIBC.replace('.', '_')}", "--auditwheel=check"]
    environment = os.environ | {"PATH": f"{install_tools()}{os.pathsep}{os.environ['PATH']}"}
    subprocess.run(["maturin", "build", *options], cwd=ROOT, env=environment, check=True)
    (wheel,) = out.glob("*.whl")
    return wheel


def copy_files(wheel: Path, binaries: Path, documents: Path) -> None:
    binaries.mkdir(parents=True)
    with zipfile.ZipFile(wheel) as archive:
        (name,) = (name for name in archive.namelist() if name.endswith("/scripts/borealis-node"))
        (binaries / "borealis-node").write_bytes(archive.read(name))
    (binaries / "borealis-node").chmod(0o755)
    for name in ("borealis-operator", "kubectl-aurora"):
        (binaries / name).symlink_to("borealis-node")
    (documents / "examples").mkdir(parents=True)
    examples = (ROOT / "examples").glob("*.yaml")
    for path in (ROOT / "LICENSE", ROOT / "NOTICE", ROOT / "README.md", THIRD_PARTY_LICENSES, *examples):
        shutil.copyfile(path, documents / path.relative_to(ROOT))


def build_archive(wheel: Path, name: str, timestamp: int, out: Path) -> None:
    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid, entry.gid, entry.uname, entry.gname, entry.mtime = 0, 0, "", "", timestamp
        return entry

    with (
        tempfile.TemporaryDirectory() as work,
        gzip.GzipFile(out / f"{name}.tar.gz", "w", compresslevel=6, mtime=timestamp) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        directory = Path(work, name)
        copy_files(wheel, directory, directory)
        archive.add(directory, name, filter=normalize)


def debian_version(version: str) -> str:
    """dpkg sorts 1.0.0-rc.1 after 1.0.0, and 1.0.0~rc.1 before it."""
    return version.replace("-", "~")


def build_deb(wheel: Path, version: str, architecture: str, timestamp: int, out: Path) -> None:
    with tempfile.TemporaryDirectory() as work:
        root = Path(work, "package")
        copy_files(wheel, root / "usr/bin", root / "usr/share/doc/borealis")
        kib = output_of("du", "-sk", root).split()[0]
        (root / "DEBIAN").mkdir()
        (root / "DEBIAN/control").write_text(
            DEBIAN_CONTROL.format(version=debian_version(version), architecture=architecture, kib=kib, glibc=GLIBC)
        )
        # The file's name keeps the hyphen, because GitHub renames an attachment that has a tilde.
        file = out / f"borealis_{version}_{architecture}.deb"
        output_of(
            "env", f"SOURCE_DATE_EPOCH={timestamp}", "dpkg-deb", "--root-owner-group", "-Zxz", "--build", root, file
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("out", type=Path, help="the directory for the packages, which is emptied first")
    parser.add_argument("--profile", choices=("release", "debug"), default="release")
    parser.add_argument("--target", choices=PLATFORMS, help="by default, the host")
    options = parser.parse_args()
    out, target = options.out.absolute(), options.target or output_of("rustc", "--print", "host-tuple")
    if target not in PLATFORMS:
        sys.exit(f"There are no packages for {target}, only for {', '.join(PLATFORMS)}. Use `cargo install` instead.")
    if options.target:
        output_of("rustup", "--quiet", "target", "add", target)
    version = output_of("packages/version.sh")
    # Equal binaries give equal packages. Cargo is not given this time, or it would compile all C again after each commit.
    timestamp = int(os.environ.get("SOURCE_DATE_EPOCH") or output_of("git", "log", "-1", "--format=%ct"))
    os.umask(0o022)
    shutil.rmtree(out, ignore_errors=True)
    try:
        THIRD_PARTY_LICENSES.write_text(output_of(sys.executable, "packages/licenses.py", target) + "\n")
        wheel = build_wheel(target, options.profile, out)
        build_archive(wheel, f"borealis-{version}-{PLATFORMS[target]}", timestamp, out)
        system, architecture = PLATFORMS[target].split("-")
        if system == "linux" and shutil.which("dpkg-deb"):
            build_deb(wheel, version, architecture, timestamp, out)
        elif system == "linux":
            print("dpkg-deb is missing, so no .deb was built", file=sys.stderr)
    finally:
        THIRD_PARTY_LICENSES.unlink(missing_ok=True)
    files = sorted(out.iterdir())
    checksums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files]
    (out / "SHA256SUMS").write_text("".join(checksums))
    for file in files:
        print(f"{file.stat().st_size / 1e6:5.1f} MB  {options.out / file.name}")


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"`{' '.join(map(str, error.cmd))}` failed with exit code {error.returncode}")
