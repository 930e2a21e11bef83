"""A server under test, and the measurement of its CPU time."""

import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from pymysql import Connection

SAMPLE_SECONDS = 0.25
SETTLE_SECONDS_MAX = 180


@dataclass
class Step:
    label: str
    run: Callable[[], object]
    writes: bool = False  # The background work that follows the step counts too.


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

    def measure(self, step: Step) -> float:
        before = self.cpu_seconds()
        step.run()
        foreground, finished = self.cpu_seconds() - before, time.monotonic()
        if step.writes:
            self.settle()
        return max(foreground, self.cpu_seconds() - before - (time.monotonic() - finished) * self.idle_rate)


def execute(connection: Connection, *statements: str) -> None:
    with connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)


def sql(label: str, connection: Connection, *statements: str, writes: bool = False) -> Step:
    return Step(label, lambda: execute(connection, *statements), writes)


def fresh_database(server: Server, name: str) -> Connection:
    connection = server.connect()
    execute(connection, f"CREATE DATABASE {name}", f"USE {name}")
    return connection
