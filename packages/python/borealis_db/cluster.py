"""A temporary cluster under `borealis-node playground run`, which removes it even if this process is killed."""

import importlib.metadata
import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from borealis_db.endpoints import READER_PORT_VARIABLE, BorealisError, Endpoint, Endpoints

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
    def __init__(self, options: Sequence[str], root: Path) -> None:
        """`root` is where the command looks for borealis.toml."""
        self.binary = find_binary()
        # A setup command finds the programs of a virtual environment that is not activated.
        path = os.pathsep.join([str(Path(sys.executable).parent), os.environ.get("PATH", os.defpath)])
        self._inherited = os.environ | {"PATH": path}
        options = [*options, f"--env={READER_PORT_VARIABLE}={{reader_port}}"]
        command = [self.binary, "playground", "run", *options, "--", sys.executable, "-I", "-S", "-c", KEEP_ALIVE]
        with tempfile.TemporaryFile("a+", errors="replace") as log:
            # In its own session, the cluster outlives Ctrl-C until the fixtures have been torn down.
            self._process = subprocess.Popen(
                command,
                cwd=root,
                env=self._inherited,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,
            )
            line = self._process.stdout.readline() if self._process.stdout else b""
            if not line:
                self.close()
                log.seek(0)
                raise BorealisError(f"the cluster did not start:\n{log.read().strip()}")
        self.environment: dict[str, str] = json.loads(line)
        status = json.loads(self.playground("status", "-o", "json"))
        self._administrator = status["credentials"]
        self.has_replica = status["mode"] == "SingleMaster" and len(status["instances"]) > 1
        self.endpoints = Endpoints.from_environment(self.environment)

    def as_administrator(self, endpoint: Endpoint) -> Endpoint:
        return replace(endpoint, user=self._administrator["user"], password=self._administrator["password"])

    def changed_variables(self) -> dict[str, str | None]:
        """Returns the variables that `playground run` has set, and with None those that it has removed."""
        names = self.environment.keys() | self._inherited.keys()
        return {
            name: self.environment.get(name)
            for name in names
            # On macOS, `run` kills every process that has its marker variable.
            if self.environment.get(name) != self._inherited.get(name) and not name.startswith("BOREALIS_RUN_")
        }

    def playground(self, *arguments: str) -> str:
        return run_command([self.binary, "playground", *arguments], self.environment)

    def close(self) -> None:
        # Closing the pipe is not enough, because a process that a test has forked may still have it open.
        self._process.communicate(b"\n")
