"""Runs a failover in each mode, the released data and `playground run` on an arm64 binary. arm64.sh starts this script.

usage: arm64.py BOREALIS_NODE

The Rust tests of the same subjects have time limits that an emulator misses.
"""

import lzma
import re
import subprocess
import sys
import tarfile
import time
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from fixtures.paths import ROOT
from fixtures.playground import Playground, PlaygroundError, temporary_playground

if TYPE_CHECKING:
    from collections.abc import Iterator

NODE = Path(sys.argv[1])
RELEASED = ROOT / "node/tests/released"
STORED = (RELEASED / "stored.yaml").read_text()
FAILOVER_SECONDS = 60
ATTEMPTS = 3


def require_equal(found: str, expected: str, subject: str) -> None:
    if found != expected:
        sys.exit(f"FAIL  {subject}\nexpected:\n{expected}\nfound:\n{found}")
    print(f"ok    {subject}")


def query(playground: Playground, endpoint: str, sql: str) -> str:
    return playground.run("connect", endpoint, "--", "-NBe", sql).strip()


def query_when_ready(playground: Playground, endpoint: str, sql: str) -> str:
    deadline = time.monotonic() + FAILOVER_SECONDS
    while True:
        try:
            return query(playground, endpoint, sql)
        except PlaygroundError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def check_failover(mode: str, first_endpoint: str, second_endpoint: str) -> None:
    with temporary_playground(manifest=STORED.replace("SingleMaster", mode), node=NODE) as playground:
        writes = "".join(f"INSERT INTO t VALUES ({number});" for number in range(1, 101))
        killed = query(
            playground, first_endpoint, f"CREATE TABLE t (id INT PRIMARY KEY); {writes} SELECT @@aurora_server_id"
        )
        playground.run("kill", killed)
        query_when_ready(playground, second_endpoint, "REPLACE INTO t VALUES (101)")
        state = "SELECT @@aurora_server_id, COUNT(*), SUM(id) FROM t"
        (survivor,) = {"stored-0", "stored-1"} - {killed}
        found = query(playground, second_endpoint, state)
        require_equal(
            found, f"{survivor}\t101\t5151", f"{mode}: {survivor} has all rows and writes after {killed} is killed"
        )
        playground.run("start", killed)
        found = query_when_ready(playground, killed, state)
        require_equal(found, f"{killed}\t101\t5151", f"{mode}: {killed} returns with all rows")


@contextmanager
def open_released(file: Path) -> Iterator[Playground]:
    with TemporaryDirectory() as directory:
        playground = Playground(Path(directory, "data"), NODE)
        options: list[str | Path] = []
        if file.name.endswith(".tar.xz"):
            with tarfile.open(file) as volume:
                volume.extractall(playground.directory)  # noqa: S202
        else:
            snapshot = Path(directory, "snapshot")
            snapshot.write_bytes(lzma.decompress(file.read_bytes()))
            options = ["--from-snapshot", snapshot]
        with playground.running(*options, manifest=STORED):
            yield playground


def strip_auto_increment(output: bytes) -> str:
    """Earlier releases did not store which values they had allocated."""
    return re.sub(r"AUTO_INCREMENT=\d+", "AUTO_INCREMENT=", output.decode(errors="backslashreplace"))


def run_queries(playground: Playground, queries: bytes) -> bytes:
    """On a busy host, an emulated writer can miss its lease, which closes the connection. The queries are then repeated."""
    client = playground.command_line("connect", "--", "--force", "--default-character-set=utf8mb4")
    for _ in range(ATTEMPTS):
        query_when_ready(playground, "cluster", "DO 0")
        result = subprocess.run(client, input=queries, capture_output=True, timeout=600, check=False)
        sys.stderr.buffer.write(result.stderr)
        if not re.search(rb"^ERROR (2002|2006|2013) ", result.stderr, re.MULTILINE):
            return result.stdout
    sys.exit(f"FAIL  the connection was lost in {ATTEMPTS} attempts")


def check_released_data() -> None:
    releases = sorted(path.stem for path in RELEASED.glob("*.answers"))
    files = [(release, file) for release in releases for file in sorted(RELEASED.glob(f"{release}.*.xz"))]
    if not files:
        sys.exit(f"FAIL  {RELEASED} has no data")
    for release, file in files:
        with open_released(file) as playground:
            output = run_queries(playground, (RELEASED / f"{release}.ask.sql").read_bytes())
        expected = strip_auto_increment((RELEASED / f"{release}.answers").read_bytes())
        require_equal(strip_auto_increment(output), expected, f"{file.name} gives the results of its release")


def check_run() -> None:
    command: list[str | Path] = [
        NODE,
        "playground",
        "run",
        "--",
        NODE,
        "playground",
        "connect",
        "--",
        "-NBe",
        "SELECT 6 * 7",
    ]
    output = subprocess.check_output(command, text=True, timeout=600)
    require_equal(output, "42\n", "playground run starts a program with a temporary cluster")


check_failover("SingleMaster", "cluster", "cluster")
check_failover("MultiMaster", "stored-0", "stored-1")
check_released_data()
check_run()
