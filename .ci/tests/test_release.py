"""Tests of what the release's scripts refuse. `make suites SUITE=release` runs a whole release."""

import hashlib
import io
import os
import runpy
import subprocess
import tarfile
import tempfile
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]


class Scripts(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "tools").mkdir()

    def add_tool(self, name: str, command: str) -> None:
        (self.root / "tools" / name).write_text(f"#!/bin/sh\n{command}\n")
        (self.root / "tools" / name).chmod(0o755)

    def run_script(self, script: str, *arguments: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": f"{self.root}/tools:{os.environ['PATH']}", "HOME": str(self.root)} | variables
        command = [ROOT / "packages" / script, *arguments]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


class Install(Scripts):
    def publish(self, program: str) -> Path:
        name, content = "borealis-1.0.0-darwin-arm64", f"#!/bin/sh\n{program}\n".encode()
        archive = self.root / f"{name}.tar.gz"
        with tarfile.open(archive, "w:gz") as files:
            entry = tarfile.TarInfo(f"{name}/borealis-node")
            entry.size = len(content)
            files.addfile(entry, io.BytesIO(content))
        (self.root / "SHA256SUMS").write_text(f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n")
        return archive

    def install(self, host: str = "Darwin arm64") -> subprocess.CompletedProcess[str]:
        self.add_tool("uname", f"echo {host}")
        return self.run_script("install.sh", BOREALIS_RELEASE_URL=self.root.as_uri())

    def assert_refused(self, message: str, host: str = "Darwin arm64") -> None:
        result = self.install(host)
        assert result.returncode == 1
        assert message in result.stderr
        installed = self.root / ".local/bin"
        assert sorted(path.name for path in installed.iterdir()) == [
            "borealis-node",
            "borealis-operator",
            "kubectl-aurora",
        ]
        assert subprocess.check_output(installed / "kubectl-aurora") == b"first\n"

    def test_a_failure_keeps_the_installed_version(self) -> None:
        self.publish("echo first")
        assert self.install().returncode == 0
        self.assert_refused("there is no binary for Darwin x86_64", "Darwin x86_64")
        self.assert_refused("this release has no binary for linux-arm64", "Linux aarch64")
        archive = self.publish("exit 1")
        self.assert_refused("does not run on this host")
        archive.write_bytes(b"damaged")
        self.assert_refused("does not match its checksum")
        archive.unlink()
        self.assert_refused("cannot download")


class Release(Scripts):
    def test_the_tag_and_the_repository_must_match_the_checkout(self) -> None:
        tag, url = f"v{PACKAGE['version']}", PACKAGE["repository"]
        assert self.run_script("release/check.sh", tag, url).returncode == 0
        for arguments, message in [((tag + "1", url), f"push {tag}."), ((tag, url + "-fork"), "Set repository")]:
            result = self.run_script("release/check.sh", *arguments)
            assert result.returncode == 1
            assert message in result.stderr

    def test_nothing_is_published_without_the_builds_for_linux(self) -> None:
        for tool in ("crane", "helm", "gh"):
            self.add_tool(tool, "echo published")
        arguments = ("https://example.invalid/borealis", "example.invalid/borealis", self.root)
        result = self.run_script("release/publish.sh", *arguments, REGISTRY_USER="none", REGISTRY_TOKEN="none")  # noqa: S106
        assert (result.returncode, result.stdout) == (1, "")
        assert "linux-amd64/image.tar is missing" in result.stderr

    @unittest.skipUnless(Path("/etc/debian_version").exists(), "only dpkg orders these versions")
    def test_the_deb_of_a_release_candidate_is_older_than_that_of_its_release(self) -> None:
        candidate = runpy.run_path(str(ROOT / "packages/make.py"))["debian_version"]("1.0.0-rc.1")
        subprocess.run(["dpkg", "--compare-versions", candidate, "lt", "1.0.0"], check=True)
