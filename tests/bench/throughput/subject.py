"""The running servers of one subject: their SQL endpoints and their resource use."""

import http.client
import os
import re
import statistics
import subprocess
from dataclasses import dataclass
from pathlib import Path

DATABASE = "app"


def output_of(*command: str) -> str:
    """Runs a command and returns its output. A failure ends the benchmark."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{command[0]} failed:\n{done.stdout[-2000:]}")
    return done.stdout


@dataclass(frozen=True)
class Address:
    host: str
    port: int

    @staticmethod
    def parse_list(text: str) -> list[Address]:
        return [Address(host, int(port)) for host, port in (address.split(":") for address in text.split(","))]


@dataclass
class Servers:
    writers: list[Address]
    user: str
    password: str
    pids: list[int]
    # The HTTP addresses of the storage nodes. Only Borealis has them.
    storage_http: list[Address]

    def sql(self, writer: Address, statement: str) -> str:
        """Runs a statement that sees all earlier commits, which a Galera server only guarantees on request."""
        synchronize = "/*M! SET wsrep_sync_wait = IF(@@wsrep_on, 1, 0) */; " if not self.storage_http else ""
        login = [f"--host={writer.host}", f"--port={writer.port}", f"--user={self.user}"]
        return output_of("mariadb", "--no-defaults", "-N", *login, DATABASE, "-e", synchronize + statement).strip()

    def process_cpu_seconds(self) -> float:
        """The CPU time of all servers, including that of threads that have ended."""
        return sum(name_and_cpu_seconds(Path(f"/proc/{pid}/stat"))[1] for pid in self.pids)

    def thread_cpu_seconds(self) -> dict[tuple[str, str], float]:
        """The CPU time of the running threads, by thread ID and name."""
        seconds = {}
        for pid in self.pids:
            for thread in Path(f"/proc/{pid}/task").iterdir():
                try:
                    name, used = name_and_cpu_seconds(thread / "stat")
                except FileNotFoundError, ProcessLookupError:
                    continue
                seconds[thread.name, name] = used
        return seconds

    def log_flushes(self) -> int:
        """The number of durable log writes of all storage nodes."""
        total = 0
        for node in self.storage_http:
            connection = http.client.HTTPConnection(node.host, node.port, timeout=10)
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
            connection.close()
            total += int(re.findall(r"^borealis_node_log_writes_total\S* (\d+)", text, re.M)[0])
        return total

    def block_reads(self) -> int:
        """The number of requests with which the writers of Borealis have read rows from storage nodes."""
        statement = "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_reads'"
        return sum(int(self.sql(writer, statement).split()[1]) for writer in self.writers if self.storage_http)

    def median_memory_mib(self, subcommand: str) -> float:
        """The median resident memory of the Borealis processes that run this subcommand."""
        processes = [Path(f"/proc/{pid}") for pid in self.pids]
        chosen = [process for process in processes if (process / "cmdline").read_text().split("\0")[1] == subcommand]
        sizes = [int(re.findall(r"VmRSS:\s*(\d+)", (process / "status").read_text())[0]) for process in chosen]
        return statistics.median(sizes) / 1024


def name_and_cpu_seconds(stat: Path) -> tuple[str, float]:
    head, tail = stat.read_text().rsplit(") ", 1)
    return head.split("(", 1)[1], sum(map(int, tail.split()[11:13])) / os.sysconf("SC_CLK_TCK")
