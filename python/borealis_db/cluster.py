"""A temporary cluster under `borealis-node playground run`, which removes it even if this process is killed."""

import importlib.metadata
import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from borealis_db.endpoints import BorealisError, Endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

# The cluster lives until this program reads a line, or until its input closes with the death of pytest.
KEEP_ALIVE = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.readline()"


def find_binary() -> str:
    if override := os.environ.get("BOREALIS_NODE"):
        if path := shutil.which(override):
            return os.path.abspath(path)  # noqa: PTH100
        raise BorealisError(f"BOREALIS_NODE is {override}, which is not an executable file")
    # The environment's scripts are not on the PATH unless it is activated.
    with suppress(importlib.metadata.PackageNotFoundError):
        for file in importlib.metadata.files("borealis-db") or []:
            if file.name == "borealis-node":
                return str(file.locate())
    raise BorealisError("borealis-node is missing: install the wheel of `make packages`, or set BOREALIS_NODE")


def run_command(command: Sequence[str], environment: Mapping[str, str] | None = None, cwd: str | None = None) -> str:
    result = subprocess.run(
        command, env=environment, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", check=False
    )
    if result.returncode:
        output = (result.stdout + result.stderr).strip()
        raise BorealisError(f"`{' '.join(command)}` failed with exit code {result.returncode}:\n{output}")
    return result.stdout


class Cluster:
    def __init__(self, options: Sequence[str]) -> None:
        self.binary = find_binary()
        command = [self.binary, "playground", "run", *options, "--", sys.executable, "-I", "-S", "-c", KEEP_ALIVE]
        with tempfile.TemporaryFile("a+", errors="replace") as log:
            # In its own session, the cluster outlives Ctrl-C until the fixtures have been torn down.
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, start_new_session=True
            )
            line = self._process.stdout.readline() if self._process.stdout else b""
            if not line:
                self.close()
                log.seek(0)
                raise BorealisError(f"the cluster did not start:\n{log.read().strip()}")
        self.environment: dict[str, str] = json.loads(line)
        self.endpoints = Endpoints.from_environment(self.environment)

    def playground(self, *arguments: str) -> str:
        return run_command([self.binary, "playground", *arguments], self.environment)

    def status(self) -> Any:
        return json.loads(self.playground("status", "-o", "json"))

    def close(self) -> None:
        # Closing the pipe is not enough, because a process that a test has forked may still have it open.
        self._process.communicate(b"\n")
