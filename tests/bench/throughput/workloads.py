"""Prepares and runs the tests, and measures what the servers use meanwhile."""

import itertools
import re
import statistics
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from sample import HOT_ROW_CLIENTS, UNIFORM, Sample, Settings
from subject import DATABASE, Address, Servers, output_of

if TYPE_CHECKING:
    from collections.abc import Callable

SYSBENCH_TABLES = 4
WARM_ATTEMPTS = 4


@dataclass
class Outcome:
    """What the clients saw during one test."""

    commits: int
    errors: int
    metrics: dict[str, float]


class Workloads:
    def __init__(self, servers: Servers, settings: Settings) -> None:
        self.servers, self.settings = servers, settings
        # Whether the sysbench tables have AUTO_INCREMENT keys; None before they exist.
        self.auto_increment: bool | None = None

    def run(self, sample: Sample) -> None:
        """Runs the sample's test and stores the measurements in the sample."""
        if sample.test == "hot_row":
            self.hot_row(sample)
        elif sample.test == "one_client":
            self.oltp(sample, "oltp_update_index", 1)
        else:
            self.oltp(sample, sample.test.removesuffix(UNIFORM), self.settings.threads)

    def measure(self, sample: Sample, load: Callable[[], Outcome]) -> None:
        servers = self.servers
        cpu, threads, flushes = servers.process_cpu_seconds(), servers.thread_cpu_seconds(), servers.log_flushes()
        outcome = load()
        if not outcome.commits:
            raise SystemExit(f"{sample.subject} committed nothing in {sample.test}")
        sample.metrics |= outcome.metrics
        sample.metrics["cpu"] = (servers.process_cpu_seconds() - cpu) * 1e6 / outcome.commits
        sample.metrics["errors"] = 100 * outcome.errors / (outcome.commits + outcome.errors)
        if servers.storage_http:
            sample.metrics["flushes"] = (servers.log_flushes() - flushes) / outcome.commits
            # Compare each thread with itself, because threads of an earlier test may have ended meanwhile.
            for (thread, name), seconds in servers.thread_cpu_seconds().items():
                used = (seconds - threads.get((thread, name), 0)) * 1e6 / outcome.commits
                sample.threads[name] = sample.threads.get(name, 0) + used

    def sysbench(self, script: str, writers: list[Address], *arguments: str) -> str:
        ports = ",".join(str(writer.port) for writer in writers)
        login = ["--mysql-host=127.0.0.1", f"--mysql-port={ports}", f"--mysql-db={DATABASE}"]
        login += [f"--mysql-user={self.servers.user}", f"--mysql-password={self.servers.password}"]
        return output_of("sysbench", script, *login, "--mysql-ignore-errors=1213,1205,1020", *arguments)

    def sysbench_run(self, script: str, threads: int, *arguments: str) -> Outcome:
        limits = [f"--threads={threads}", f"--time={self.settings.seconds}", "--histogram"]
        text = self.sysbench(script, self.servers.writers, *limits, *arguments, "run")
        commits, rate = re.findall(r"transactions:\s*(\d+)\s*\(([\d.]+) per sec", text)[0]
        histogram = [(float(value), int(count)) for value, count in re.findall(r"([\d.]+) \|\** *(\d+)", text)]
        metrics = {"rate": float(rate), "p50": percentile(histogram, 50), "p99": percentile(histogram, 99)}
        if by_client := [int(count) for count in re.findall(r"client commits: (\d+)", text)]:
            metrics["slowest_client"] = min(by_client) / statistics.mean(by_client)
            commits = sum(by_client)
        return Outcome(int(commits), int(re.findall(r"ignored errors:\s*(\d+)", text)[0]), metrics)

    def oltp(self, sample: Sample, script: str, threads: int) -> None:
        # With several writers, AUTO_INCREMENT leaves gaps, and the other tests would look for rows that do not exist.
        auto_increment = script == "oltp_insert"
        options = [f"--tables={SYSBENCH_TABLES}", f"--table-size={self.settings.rows}"]
        options.append(f"--auto-inc={'on' if auto_increment else 'off'}")
        if sample.test.endswith(UNIFORM):
            options.append("--rand-type=uniform")
        if self.auto_increment != auto_increment:
            for command in ("cleanup", "prepare"):
                self.sysbench(script, self.servers.writers[:1], *options, command)
            self.auto_increment = auto_increment
        self.warm([f"sbtest{number}" for number in range(1, SYSBENCH_TABLES + 1)])
        # First inserts and updates of statistics read a few more blocks. Such a run only counts as a warm-up.
        self.sysbench(script, self.servers.writers, f"--threads={threads}", "--time=1", *options, "run")
        for _ in range(WARM_ATTEMPTS):
            sample.threads.clear()
            before = self.servers.block_reads()
            self.measure(sample, lambda: self.sysbench_run(script, threads, *options))
            if not (reads := self.servers.block_reads() - before):
                return
        raise SystemExit(f"{sample.subject} was not warm in {sample.test}: its last run has read {reads} blocks")

    def warm(self, tables: list[str]) -> None:
        """Reads the rows and indexes into the cache of every writer. Index hints would not do: Borealis ignores them."""
        for writer in self.servers.writers:
            self.servers.sql(writer, f"CHECK TABLE {', '.join(tables)}")

    def hot_row(self, sample: Sample) -> None:
        self.servers.sql(
            self.servers.writers[0],
            "CREATE TABLE counter (id INT PRIMARY KEY, n BIGINT NOT NULL); INSERT INTO counter VALUES (1, 0)",
        )
        self.warm(["counter"])

        def load() -> Outcome:
            outcome = self.sysbench_run(str(Path(__file__).with_name("hot_row.lua")), HOT_ROW_CLIENTS)
            totals = [int(self.servers.sql(writer, "SELECT n FROM counter")) for writer in self.servers.writers]
            outcome.metrics["counter_error"] = max(abs(total - outcome.commits) for total in totals)
            return outcome

        self.measure(sample, load)


def percentile(histogram: list[tuple[float, int]], rank: int) -> float:
    """Returns a percentile of a sorted list of values with their counts."""
    cumulative = list(itertools.accumulate(count for _, count in histogram))
    pairs = zip(histogram, cumulative, strict=True)
    return next(value for (value, _), seen in pairs if seen * 100 >= cumulative[-1] * rank)
