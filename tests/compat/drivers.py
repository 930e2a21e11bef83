"""AWS's advanced drivers on a cluster whose writers fail, in a network of their own with the names of the playground's endpoints."""

import shutil
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from queue import Empty, Queue
from typing import TYPE_CHECKING, TextIO

from applications import java
from report import Difference, Report, percent

from fixtures.servers import Borealis, run

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from suites import Command, Tools

DOMAIN = "borealis.test"
FAULTS = {"kill": "start", "stop": "start", "pause": "resume"}  # and what ends them
# How long a driver may take to write again.
PATIENCE = 60
# After a failover the drivers do not look at the cluster again for ten seconds: a second one within them takes them half a minute.
SETTLED = 12
TITLE = "AWS's advanced drivers for JDBC, Python and Node.js, with failover, host monitoring and read/write splitting"
TABLE = [
    "A test program inserts rows continuously while the writer is killed, stopped or paused:",
    "",
    "| Driver | Fault | Exceptions | Time until the next write | Acknowledged rows lost |",
    "|---|---|---:|---:|---:|",
]
RESET = (
    "A client gets `read ECONNRESET` when the server process is killed, as it does with MySQL 8.0. The Node.js driver does "
    "not treat this error as a network failure, so it looks for the new writer only at the next statement."
)
FROZEN = (
    "The JDBC driver keeps monitoring the first host that it connected to. It detects a later paused writer only through "
    "`socketTimeout` (5 s in this test), and Java then waits another 5 s to close the connection."
)


class Cluster:
    """A playground whose endpoints have names."""

    def __init__(self, directory: Path) -> None:
        self.playground = Borealis(directory, domain=DOMAIN).playground
        status = self.playground.status()
        hosts = directory.parent / "hosts"
        names = [f"{one['address']} {one['name']}\n" for one in status["hosts"]]
        hosts.write_text("".join(["127.0.0.1 localhost\n", *names]))
        run("mount", "--bind", hosts, "/etc/hosts")
        authority, login = directory / "tls/ca.crt", status["credentials"]
        store = ("-keystore", f"{authority}.p12", "-storepass", "changeit")
        run("keytool", "-importcert", "-noprompt", "-file", authority, *store)
        access = (login["user"], login["password"], login["database"])
        self.arguments: Command = [status["hosts"][0]["name"], "3306", *access, authority, DOMAIN]

    def writer(self) -> str:
        [writer] = [one["name"] for one in self.playground.status()["instances"] if one["role"] == "writer"]
        return str(writer)

    def whole(self) -> None:
        """Waits until everybody serves."""
        while any(one["state"] != "ready" for one in self.playground.status()["instances"]):
            time.sleep(0.2)


class Driver:
    """A program that writes until its input ends."""

    def __init__(self, command: Command, log: TextIO) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self.lines = Queue[str]()
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        for line in self.process.stdout or ():
            self.lines.put(line.strip())

    def until(self, word: str) -> list[str]:
        """What it says up to a line that begins with the word."""
        said: list[str] = []
        while not said or not said[-1].startswith(word):
            said.append(self.lines.get(timeout=PATIENCE))
        return said

    def end(self) -> int:
        """How many rows it has lost."""
        print("end", file=self.process.stdin, flush=True)
        lost = int(self.until("lost")[-1].split()[1])
        self.process.wait()
        return lost

    def rest(self) -> list[str]:
        said = []
        try:
            while True:
                said.append(self.lines.get(timeout=SETTLED))
        except Empty:
            return said


def play(driver: Driver, cluster: Cluster, log: TextIO) -> Iterator[tuple[str, list[str], int]]:
    """For each fault: what the exceptions say, and milliseconds until the next write."""
    said = driver.until("writer")
    if not ("reader 1" in said[-2] and "writer 0" in said[-1]):
        raise SystemExit(f"it reads and writes at the wrong places: {said}")
    for fault, remedy in FAULTS.items():
        writer = cluster.writer()
        cluster.playground.run(fault, writer)
        said = driver.until("writer")
        cluster.playground.run(remedy, writer)
        cluster.whole()
        said += driver.rest()
        log.write(f"{fault}: {said}\n")
        written = next(int(line.split()[1]) for line in said if line.startswith("written"))
        yield fault, [line.split(" ", 1)[1] for line in said if line.startswith("exception")], written


def told(exceptions: Sequence[str]) -> str:
    """The last one says that the driver has found the new writer."""
    return f"{len(exceptions)}: {', '.join(exceptions[:-1])}" if len(exceptions) > 1 else str(len(exceptions))


def judge(tools: Tools, log: Path) -> Report:
    place = tools.directory / "applications"
    commands: dict[str, Command] = {
        "JDBC": java(place, "Failover"),
        "Python": [place / "python/bin/python", place / "failover.py"],
        "Node.js": ["node", place / "failover.mjs"],
    }
    directory = Path(tempfile.mkdtemp(prefix="borealis-compat."))
    cluster, differences = Cluster(directory / "data"), list[Difference]()
    rows: list[str] = []
    try:
        with log.open("a") as said:  # as the drivers do
            said.truncate(0)
            for name, command in commands.items():
                driver = Driver([*command, *cluster.arguments], said)
                faults = list(play(driver, cluster, said))
                lost = driver.end()
                differences += [
                    Difference(
                        "rows lost" if lost else "not one exception", borealis=told(exceptions), case=f"{name}, {fault}"
                    )
                    for fault, exceptions, _ in faults
                    if lost or len(exceptions) != 1
                ]
                rows += [
                    f"| {name} | {fault} | {told(exceptions)} | {written:,} ms | {lost} |"
                    for fault, exceptions, written in faults
                ]
    finally:
        cluster.playground.down()
        shutil.rmtree(directory, ignore_errors=True)
    good = len(rows) - len(differences)
    notes = [*TABLE, *rows, "", RESET, "", FROZEN]
    found = f"{good} of {len(rows)} faults with one exception and no row lost"
    return Report(f"| {TITLE} | {found} | {percent(good, len(rows))} |", len(rows), differences, notes)
