"""Tests of the build and the plugin on a host without Rust, on another system than Linux, or with little memory."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GIB = 1 << 30


class HostWithoutRust(unittest.TestCase):
    """A host whose PATH has only the tools that `make` needs. It cannot install packages."""

    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "bin").mkdir()
        for tool in ("make", "bash", "env", "grep", "tr", "awk", "cat", "uname"):
            path = shutil.which(tool)
            assert path, f"{tool} is not installed"
            (self.root / "bin" / tool).symlink_to(path)

    def write(self, name: str, text: str) -> None:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_text(text)

    def write_script(self, name: str, command: str = "") -> None:
        self.write(name, f"#!/bin/sh\n{command}\n")
        (self.root / name).chmod(0o755)

    def run_command(self, *command: str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": f"{self.root}/bin", "HOME": str(self.root), "CARGO_TARGET_DIR": str(self.root)}
        return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)

    def test_a_prebuilt_playground_starts(self) -> None:
        self.write_script("debug/borealis-node", 'echo "$@"')
        result = self.run_command("make", "playground", "PREBUILT=1")
        assert (result.stdout, result.stderr) == ("playground up -f examples/single-master.yaml\n", "")

    def test_a_missing_prebuilt_binary_is_named(self) -> None:
        binaries = {
            "playground": "debug/borealis-node",
            "kind": "debug/borealis",
            "image": "release/borealis",
        }
        for target, binary in binaries.items():
            with self.subTest(target):
                result = self.run_command("make", target, "PREBUILT=1")
                assert result.returncode == 2
                assert f"PREBUILT=1 needs {self.root}/{binary}," in result.stderr

    def test_only_a_build_needs_rust(self) -> None:
        for tool in ("cc", "mysql", "python3", "busybox", "zstd", "strip"):
            self.write_script(f"bin/{tool}")
        assert self.run_command(".ci/setup", "image").returncode == 0
        assert "Rust is missing" in self.run_command(".ci/setup", "build", "image").stderr

    @unittest.skipUnless(Path("/etc/debian_version").exists(), "other hosts always build in a container")
    def test_kind_builds_on_the_host_only_with_the_cargo_of_rustup(self) -> None:
        def builds_on_host() -> bool:
            result = self.run_command("make", "--dry-run", "kind")
            assert "kind.sh up" in result.stdout, result.stderr
            return "cargo build" in result.stdout

        assert not builds_on_host()
        self.write_script("bin/cargo")
        assert not builds_on_host()
        self.write_script("bin/rustup")
        assert not builds_on_host()
        (self.root / "bin/cargo").unlink()
        (self.root / "bin/cargo").symlink_to("rustup")
        assert builds_on_host()

    def test_the_licence_file_says_that_it_is_incomplete(self) -> None:
        result = self.run_command(sys.executable, "packages/licenses.py")
        assert result.returncode == 0
        assert "Do not distribute" in result.stdout
        assert "Do not distribute" in result.stderr

    def test_a_target_that_cannot_run_on_the_system_points_to_the_container(self) -> None:
        for system, target in (("FreeBSD", "playground"), ("Darwin", "image")):
            self.write_script("bin/uname", f"echo {system}")
            result = self.run_command("make", target)
            assert result.returncode == 2
            assert "docs/getting-started/container.md" in result.stderr

    def test_macos_needs_only_a_compiler_and_rust_for_a_build(self) -> None:
        self.write_script("bin/uname", "echo Darwin")
        for tool in ("cc", "cargo"):
            self.write_script(f"bin/{tool}")
        assert self.run_command(".ci/setup", "build").returncode == 0

    def test_the_tests_need_the_client_of_mariadb_beside_that_of_mysql(self) -> None:
        self.write_script("bin/mysql")
        for group in ("test", "e2e"):
            assert "mariadb-client" in self.run_command(".ci/setup", group).stderr

    def test_build_jobs_fit_the_memory_and_the_cores(self) -> None:
        self.write_script("bin/nproc", "echo 12")
        cases = [(1, "max", 1), (3.5, "max", 2), (8, "max", 4), (64, "max", 12), (64, str(4 * GIB), 2)]
        for available_gib, limit, jobs in cases:
            with self.subTest(available_gib=available_gib, limit=limit):
                self.write("proc/meminfo", f"MemAvailable: {int(available_gib * GIB) // 1024} kB\n")
                self.write("sys/fs/cgroup/memory.max", f"{limit}\n")
                result = self.run_command("packages/build_jobs.sh", str(self.root))
                assert (result.stdout, result.stderr) == (f"{jobs}\n", "")


class PluginInNode(unittest.TestCase):
    """The plugin on a host that cannot run it. Like `docker exec`, this engine passes no signal on."""

    ENGINE = """
import subprocess, sys
command = sys.argv[sys.argv.index("test-control-plane") + 1 :]
sys.exit(subprocess.run(command, start_new_session=True).returncode)
"""
    PLUGIN = """
import signal, sys, time
signal.signal(signal.SIGINT, lambda *_: sys.exit(print("summary") or 3))
print(*sys.argv[1:], input(), flush=True)
time.sleep(20)
"""

    def test_an_interrupt_reaches_the_plugin_without_a_terminal(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, source in (("engine", self.ENGINE), ("kubectl-aurora", self.PLUGIN)):
            (directory / name).write_text(f"#!{sys.executable}{source}")
            (directory / name).chmod(0o755)
        # A background job inherits an ignored SIGINT, which a shell cannot trap.
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        with subprocess.Popen(
            [ROOT / "examples/kind/plugin-in-node.sh", "engine", "test", "watch", "shop"],
            env=os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as script:
            assert script.stdin
            assert script.stdout
            print("input", file=script.stdin, flush=True)
            assert script.stdout.readline() == "watch shop input\n"
            os.killpg(script.pid, signal.SIGINT)
            assert (script.stdout.read(), script.wait()) == ("summary\n", 3)
