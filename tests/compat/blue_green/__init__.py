"""Follows a switchover with the blue/green plugins of AWS's wrappers, and with Debezium.

The plugins accept only Amazon's host names, so `run` must be called in a network namespace without outside access.
"""

import json
import os
import re
import socket
import subprocess
import tempfile
import threading
import time
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING

import pymysql
from applications import MAVEN, once, python
from assertions import require_equal, wait_until
from suites import ask

from fixtures.paths import ROOT
from fixtures.servers import KEPT, Borealis
from fixtures.servers import run as run_command

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

HERE, PLACE = Path(__file__).parent, KEPT / "blue-green"
DOMAIN = "borealis.local-1.rds.amazonaws.com"
HOST = f"shop.cluster-{DOMAIN}"
JAVA = ("java", "-XX:TieredStopAtLevel=1", "-Dsun.net.inetaddr.ttl=0", "-Dsun.net.inetaddr.negative.ttl=0")


def install() -> None:
    PLACE.mkdir(exist_ok=True)
    for pom, libraries in ((HERE / "pom.xml", PLACE / "lib"), (ROOT / "examples/debezium/pom.xml", KEPT / "debezium")):
        if not libraries.exists():
            run_command(*MAVEN, "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={libraries}")
    once(PLACE / "python", lambda: python(PLACE))


class Program:
    """A client whose output is collected with the time of each line."""

    def __init__(self, name: str, command: Sequence[str | Path], directory: Path) -> None:
        self.name, self.log, self.lines = name, PLACE / f"{name}.log", list[tuple[float, str]]()
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                command, cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
            )
        self.reader = threading.Thread(target=self.collect)
        self.reader.start()

    def collect(self) -> None:
        for line in self.process.stdout or ():
            self.lines.append((time.monotonic(), line.strip()))

    def wait_for(self, condition: Callable[[], object], what: str) -> None:
        wait_until(lambda: condition() or self.process.poll() is not None, f"{what} of {self.name}", 90)
        if not condition():
            raise SystemExit(f"{self.name} has exited:\n{self.log.read_text()[-2000:]}")

    def results(self, kind: str) -> list[tuple[float, int]]:
        return [(when, int(line.split()[1])) for when, line in list(self.lines) if line.startswith(kind)]

    def wait_for_writes(self) -> None:
        goal = len(self.results("written")) + 100
        self.wait_for(lambda: len(self.results("written")) >= goal, "the writes")

    def wait_for_log(self, pattern: str) -> None:
        self.wait_for(lambda: re.search(pattern, self.log.read_text(), re.DOTALL), f"{pattern} in the log")

    def changes(self) -> set[tuple[str, int]]:
        rows = (json.loads(line)["after"] for _, line in list(self.lines))
        return {(row["driver"], row["id"]) for row in rows}

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()


def fetch(sql: str) -> list[tuple[str, ...]]:
    login = pymysql.connect(host=HOST, user="admin", password=os.environ["MYSQL_PWD"], database="app", autocommit=True)
    with login as session, session.cursor() as cursor:
        cursor.execute(sql)
        return list(cursor.fetchall())


def start_debezium(directory: Path, *properties: str) -> Program:
    command = [*JAVA, "-Dorg.slf4j.simpleLogger.logFile=System.err", "-cp", f"{KEPT}/debezium/*"]
    command += [f"{ROOT}/examples/debezium/Changes.java", f"database.hostname={HOST}", *properties]
    return Program("Debezium", command, directory)


def judge_driver(driver: Program, rows: list[tuple[str, ...]], green: str) -> str:
    timeouts = re.findall("switchover (?:has timed out|is still in progress).*", driver.log.read_text())
    require_equal(timeouts, [], f"the timeouts of {driver.name}")
    stored = {int(number): server for name, number, server in rows if name == driver.name}
    written = driver.results("written")
    require_equal([number for _, number in written if number not in stored], [], f"the lost rows of {driver.name}")
    require_equal(stored[written[-1][1]], green, f"the server of the last row of {driver.name}")
    pause = max(after - before for (before, _), (after, _) in pairwise(written))
    return f"{driver.name}: pause of {pause:.1f} s, failed statements: {len(driver.results('failed'))}"


def follow_by_gtids() -> None:
    """With GTIDs, Debezium continues on green by itself, and gets the changes that it has missed on blue."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        parameters = {"binlog_format": "ROW", "gtid_mode": "ON"}
        cleanup.callback((cluster := Borealis(Path(name, "data"), parameters=parameters, is_small=True)).stop)
        login, os.environ["MYSQL_PWD"] = cluster.login, cluster.login.password
        address = ("database.hostname=127.0.0.1", f"database.port={login.port}")
        ask(cluster, "CREATE TABLE app.writes (driver VARCHAR(9), id INT PRIMARY KEY)")

        def write(number: int) -> None:
            ask(cluster, f"INSERT INTO app.writes VALUES ('any', {number})")

        write(1)
        cleanup.callback((before := start_debezium(Path(name), *address)).stop)
        before.wait_for(before.changes, "the snapshot")
        write(2)
        cluster.playground.run("blue-green", "create")
        write(3)
        before.wait_for(lambda: len(before.changes()) == 3, "the stream")
        before.process.terminate()
        before.process.wait()
        write(4)
        cluster.playground.run("blue-green", "switchover")
        write(5)
        cleanup.callback((after := start_debezium(Path(name), *address)).stop)
        after.wait_for(lambda: ("any", 5) in after.changes(), "the changes on green")
        # Debezium may repeat the last transaction before a restart.
        require_equal(after.changes() - {("any", 3)}, {("any", 4), ("any", 5)}, "the changes after the switchover")


def run() -> str:
    """Returns a summary."""
    require_equal([name for _, name in socket.if_nameindex() if name.startswith(("e", "w"))], [], "the interfaces")
    follow_by_gtids()
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        directory, data = Path(name), Path(name, "data")
        cleanup.callback((cluster := Borealis(data, parameters={"binlog_format": "ROW"}, domain=DOMAIN)).stop)
        run_command("mount", "--bind", data / "hosts", "/etc/hosts")
        authority, os.environ["MYSQL_PWD"] = data / "tls/ca.crt", (data / "password").read_text().strip()
        store = ("-keystore", f"{authority}.p12", "-storepass", "changeit")
        run_command("keytool", "-importcert", "-noprompt", "-file", authority, *store)
        fetch("CREATE TABLE writes (driver VARCHAR(9), id INT, server CHAR(36), PRIMARY KEY (driver, id))")
        login: list[str | Path] = [HOST, "admin", os.environ["MYSQL_PWD"], authority]
        drivers = [
            Program("JDBC", [*JAVA, "-cp", f"{PLACE}/lib/*", HERE / "Switchover.java", *login], directory),
            Program("Python", [PLACE / "python/bin/python", HERE / "switchover.py", *login], directory),
        ]
        before = start_debezium(directory)
        for program in (*drivers, before):
            cleanup.callback(program.stop)
        cluster.playground.run("blue-green", "create")
        for driver in drivers:
            driver.wait_for_log("TARGET.{0,20} Status changed to: .{0,20}CREATED")
            driver.wait_for_writes()
        before.wait_for(lambda: any('"op":"c"' in line for _, line in list(before.lines)), "the stream")

        position = re.search(r"file (\S+) and position (\d+)", cluster.playground.run("blue-green", "switchover"))
        if not position:
            raise SystemExit("the switchover has not published a position")
        for driver in drivers:
            # Each plugin prints a table of the phases when it has finished.
            driver.wait_for_log(r"time offset.*COMPLETED")
            driver.wait_for_writes()
            driver.stop()
        rows, [(green,)] = fetch("SELECT * FROM writes"), fetch("SELECT @@server_uuid")
        results = [judge_driver(driver, rows, green) for driver in drivers]

        wait_until(lambda: before.process.poll() is not None, "Debezium to refuse its old position")
        before.wait_for_log("Could not find first log file name|no longer available on the server")
        cleanup.callback((after := start_debezium(directory, f"resume.at={position[1]}:{position[2]}")).stop)
        on_green = {(name, int(number)) for name, number, server in rows if server == green}
        after.wait_for(lambda: on_green <= after.changes(), "the changes on green")
        require_equal(after.changes(), on_green, "the changes after the published position")
        require_equal(len(before.changes() | on_green), len(rows), "the rows that Debezium has delivered")
    return f"{'; '.join(results)}; Debezium delivers all {len(rows):,} rows"
