"""The one launcher of playgrounds for the Python tests in e2e and compat.

It needs only the standard library, because the suites run in different virtual environments.
"""

import json
import os
import subprocess
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

ROOT = Path(__file__).resolve().parents[2]
NODE = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/borealis-node"


class PlaygroundError(RuntimeError):
    """A command has failed. The message has the command and its output."""


@dataclass(frozen=True)
class Playground:
    """The playground in a data directory, whether or not it runs."""

    directory: Path
    node: Path = NODE
    # The whole environment of each command. By default, it is that of this process.
    environment: Mapping[str, str] | None = None
    timeout_seconds: int = 600

    def command_line(self, *arguments: str | Path) -> list[str]:
        return [str(word) for word in (self.node, "playground", "--data-dir", self.directory, *arguments)]

    def run(self, *arguments: str | Path, stdin: str = "") -> str:
        """Runs a subcommand of `borealis-node playground`, and returns its standard output."""
        command = self.command_line(*arguments)
        result = subprocess.run(
            command,
            input=stdin,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=self.timeout_seconds,
            check=False,
        )
        if result.returncode:
            raise PlaygroundError(f"{' '.join(command)} failed:\n{result.stdout}{result.stderr}")
        return result.stdout

    def up(self, *options: str | Path, manifest: str | None = None, port: int | None = 0) -> str:
        """Starts the cluster, by default on free ports. With `port=None`, the playground chooses as it does for a user."""
        if manifest is not None:
            options += ("--file", "-")
        if port is not None:
            options += ("--port", str(port))
        return self.run("up", "--detach", *options, stdin=manifest or "")

    def status(self) -> dict[str, Any]:
        status: dict[str, Any] = json.loads(self.run("status", "-o", "json"))
        return status

    def down(self, *options: str) -> None:
        self.run("down", *options)

    def clean_up(self) -> None:
        """Stops and deletes whatever a failed test has left, without hiding that test's error."""
        with suppress(PlaygroundError):
            self.down("--yes")

    @contextmanager
    def running(self, *options: str | Path, manifest: str | None = None, port: int | None = 0) -> Iterator[None]:
        try:
            self.up(*options, manifest=manifest, port=port)
            yield
        except BaseException:
            self.clean_up()
            raise
        self.down()


@contextmanager
def temporary_playground(
    *options: str | Path, manifest: str, port: int | None = 0, node: Path = NODE
) -> Iterator[Playground]:
    """Runs a cluster in a temporary directory."""
    with TemporaryDirectory(prefix="borealis-playground.") as directory:
        playground = Playground(Path(directory, "data"), node)
        with playground.running(*options, manifest=manifest, port=port):
            yield playground
