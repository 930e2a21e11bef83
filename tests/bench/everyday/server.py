"""A server under test, and the measurement of its CPU time."""

import os
import subprocess
import time
from dataclasses import dataclass
from functools import partial
from typing import IO, TYPE_CHECKING

from pymysql import Connection

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

SAMPLE_SECONDS = 0.25
SETTLE_SECONDS_MAX = 180
# Storage nodes flush after 30 s, purge 10 s later, and drop old transaction records after 60 s.
DEFERRED_WORK_SECONDS = 70


@dataclass
class Step:
    label: str
    run: Callable[[], object]
    writes: bool = False  # The background work that follows the step counts too.
    defers_work: bool = False  # So does the compaction that starts up to a minute later.


@dataclass
class Server:
    port: int
    user: str
    password: str
    pids: list[int]
    scale: float  # 1 means 100 tables or 100,000 rows.
    files: Path
    idle_rate: float = 0.0  # CPU seconds per second.

    def connect(self, database: str | None = None) -> Connection:
        return Connection(
            host="127.0.0.1",
            port=self.port,
            user=self.user,
            password=self.password,
            database=database,
            autocommit=True,
            local_infile=True,
            ssl_disabled=True,
        )

    def client(self, program: str, *arguments: str, stdin: IO[str] | None = None) -> None:
        command = [program, "--no-defaults", "-h127.0.0.1", f"-P{self.port}", f"-u{self.user}", *arguments]
        subprocess.run(
            command, env={**os.environ, "MYSQL_PWD": self.password}, check=True, stdin=stdin, stdout=subprocess.DEVNULL
        )

    def cpu_seconds(self) -> float:
        # This is how Linux numbers the CPU clock of a process.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    def cpu_rate(self, seconds: float) -> float:
        before = self.cpu_seconds()
        time.sleep(seconds)
        return (self.cpu_seconds() - before) / seconds

    def settle(self) -> None:
        """Waits until the server is about as quiet as an idle one."""
        deadline, quiet = time.monotonic() + SETTLE_SECONDS_MAX, 0
        while quiet < 2 and time.monotonic() < deadline:
            quiet = quiet + 1 if self.cpu_rate(SAMPLE_SECONDS) < 2 * self.idle_rate + 0.03 else 0

    def cpu_seconds_since(self, before: float, after: float, finished: float) -> float:
        """Returns the CPU time of a step, and what the server has used beyond its idle rate since the step finished."""
        return max(after, self.cpu_seconds() - (time.monotonic() - finished) * self.idle_rate) - before


def measure_step(servers: Sequence[Server], steps: Sequence[Step]) -> list[float]:
    """Runs a step on one server after the other, and returns their CPU times."""
    results, meters = [], []
    for server, step in zip(servers, steps, strict=True):
        before = server.cpu_seconds()
        step.run()
        meters.append(partial(server.cpu_seconds_since, before, server.cpu_seconds(), time.monotonic()))
        if step.writes:
            server.settle()
        results.append(meters[-1]())
    if not steps[0].defers_work:
        return results
    time.sleep(DEFERRED_WORK_SECONDS)
    for server in servers:
        server.settle()
    return [meter() for meter in meters]


def execute(connection: Connection, *statements: str) -> None:
    with connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)


def sql(label: str, connection: Connection, *statements: str, writes: bool = False) -> Step:
    return Step(label, lambda: execute(connection, *statements), writes)


def bulk_write(label: str, connection: Connection, statement: str) -> Step:
    return Step(label, lambda: execute(connection, statement), writes=True, defers_work=True)


def fresh_database(server: Server, name: str) -> Connection:
    connection = server.connect()
    execute(connection, f"CREATE DATABASE {name}", f"USE {name}")
    return connection
