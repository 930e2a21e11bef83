"""Writes the samples of a benchmark run as a Markdown page and a chart."""

import math
import statistics
from typing import TYPE_CHECKING

from chart import bar_chart
from sample import HOT_ROW_CLIENTS, UNIFORM, Sample, Settings

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

# The pseudo-test that holds a playground's startup time and idle memory use.
IDLE = "idle"
# The tests that change existing rows. oltp_insert chooses no rows, so it counts for both distributions.
UPDATE_TESTS = ["oltp_update_index", "oltp_write_only", "oltp_read_write"]
MEANS = {
    "geometric mean of the four `oltp_` write tests": [*UPDATE_TESTS, "oltp_insert"],
    "geometric mean with uniform keys": [*(test + UNIFORM for test in UPDATE_TESTS), "oltp_insert"],
}

SUBJECTS = {
    "single-master": "one writer, two replicas and six storage nodes",
    "multi-master": "three writers that share the clients, and six storage nodes",
    "multi-master-small": "the multi-master cluster with three storage nodes, as many copies as Galera keeps",
    "multi-master-locks": "the multi-master cluster with `borealis_row_locks = CLUSTER`",
    "single-master-tls": "the single-master cluster with TLS between its nodes",
    "multi-master-tls": "the multi-master cluster with TLS between its nodes",
    "single-master-archive": "the single-master cluster with a backtrack window",
    "multi-master-archive": "the multi-master cluster with a backtrack window",
    **{
        f"multi-master-{count}": f"{count} writers that share the clients, and six storage nodes"
        for count in range(2, 17)
    },
    "mysql": "one MySQL 8.0 server that flushes its log at each commit and has no binary log",
    "mariadb": "one MariaDB server that flushes its log at each commit and has no binary log",
    "galera": "three Galera servers that share the clients, with four applier threads each; reads can be stale",
    "galera-sync": "three Galera servers with four applier threads each and `wsrep_sync_wait = 1` for consistent reads",
}
# Each pair is a subject and the subject that it is compared with.
COMPARISONS = [
    ("single-master", "galera"),
    ("single-master", "mysql"),
    ("single-master", "mariadb"),
    ("multi-master", "galera-sync"),
    ("multi-master", "mysql"),
    ("multi-master", "mariadb"),
    ("multi-master-small", "galera-sync"),
    ("multi-master-locks", "galera-sync"),
    ("multi-master-locks", "mysql"),
    *((f"{mode}-master-{option}", f"{mode}-master") for mode in ("single", "multi") for option in ("tls", "archive")),
    *((f"multi-master-{count}", "multi-master") for count in range(2, 17)),
]
# What each thread of Borealis does.
COMPONENTS = {
    "network": "storage nodes: network, votes, log",
    "storage": "storage nodes: timers, peers",
    "rows": "storage nodes: rows",
    "volume": "instances: commits, feed",
    "mysql": "instances: sessions, SQL",
}


# Student's t for a two-sided 95% interval, by the number of rounds. More rounds use the last value.
T_95 = {2: 12.71, 3: 4.30, 4: 3.18, 5: 2.78, 6: 2.57, 7: 2.45, 8: 2.36, 9: 2.31, 10: 2.26}


def mean_with_interval(ratios: list[float]) -> str:
    """Formats the geometric mean of the rounds' ratios, with its 95% confidence interval."""
    mean = statistics.geometric_mean(ratios)
    if len(ratios) == 1:
        return f"{mean:.2f}"
    error = statistics.stdev(map(math.log, ratios)) / math.sqrt(len(ratios))
    factor = math.exp(T_95[min(len(ratios), max(T_95))] * error)
    return f"{mean:.2f} ({mean / factor:.2f} to {mean * factor:.2f})"


def table(title: str, rows: Iterable[str], columns: list[str], cell: Callable[[str, str], str]) -> str:
    lines = [f"| | {' | '.join(columns)} |", "|---|" + "---:|" * len(columns)]
    lines += [f"| {row} | {' | '.join(cell(row, column) for column in columns)} |" for row in rows]
    return f"{title}\n\n" + "\n".join(lines)


class Report:
    def __init__(self, samples: list[Sample], settings: Settings) -> None:
        self.samples, self.settings = samples, settings
        self.subjects = list(dict.fromkeys(sample.subject for sample in samples))
        self.tests = list(dict.fromkeys(sample.test for sample in samples if sample.test != IDLE))
        self.borealis = [subject for subject in self.subjects if "-master" in subject]

    def rounds(self, subject: str, test: str) -> list[Sample]:
        return [sample for sample in self.samples if (sample.subject, sample.test) == (subject, test)]

    def values(self, subject: str, test: str, metric: str) -> list[float]:
        return [sample.metrics[metric] for sample in self.rounds(subject, test)]

    def median(self, subject: str, test: str, metric: str) -> float:
        return statistics.median(self.values(subject, test, metric))

    def round_ratios(self, subject: str, peer: str, test: str) -> list[float]:
        """A ratio within one round is less sensitive to a slow period than the ratio of the medians."""
        pairs = zip(self.values(subject, test, "rate"), self.values(peer, test, "rate"), strict=True)
        return [own / other for own, other in pairs]

    def metric_table(self, title: str, metric: str, digits: int, subjects: list[str]) -> str:
        return table(title, self.tests, subjects, lambda test, one: f"{self.median(one, test, metric):,.{digits}f}")

    def introduction(self) -> str:
        settings, rounds = self.settings, max(sample.round for sample in self.samples)
        notes = {
            "oltp_": f"The `oltp_` tests are sysbench's, on 4 tables of {settings.rows:,} rows.",
            UNIFORM: f"Tests with `{UNIFORM}` choose every row equally often. The others use sysbench's default "
            "distribution, which sends most statements to 1% of the rows.",
            "one_client": "`one_client` is `oltp_update_index` with a single client.",
            "hot_row": f"In `hot_row`, {HOT_ROW_CLIENTS} clients increment one row in autocommit mode.",
        }
        sentences = [
            f"Generated by `tests/bench/run.sh` with {settings.threads} clients and warm caches.",
            f"Each value is the median of {rounds} rounds of {settings.seconds} s."
            if rounds > 1
            else f"Each test ran once, for {settings.seconds} s.",
            *(note for part, note in notes.items() if any(part in test for test in self.tests)),
            "The clients and the servers share one host.",
        ]
        return " ".join(sentences) + "\n\n" + "\n".join(f"- `{name}`: {SUBJECTS[name]}." for name in self.subjects)

    def ratios(self) -> list[str]:
        pairs = {f"{own} / {peer}": (own, peer) for own, peer in COMPARISONS if {own, peer} <= set(self.subjects)}

        def cell(test: str, column: str) -> str:
            tests = MEANS.get(test, [test])
            rounds = zip(*(self.round_ratios(*pairs[column], one) for one in tests), strict=True)
            return mean_with_interval([statistics.geometric_mean(one) for one in rounds])

        rows = [*self.tests, *(mean for mean, tests in MEANS.items() if set(tests) <= set(self.tests))]
        title = "Ratios of the rates in the same round, as the geometric mean of the rounds and its 95% confidence interval:"
        return [table(title, rows, list(pairs), cell)] if pairs else []

    def hot_row(self) -> list[str]:
        if "hot_row" not in self.tests:
            return []
        rows: dict[str, Callable[[str], str]] = {
            "commits of the slowest client / mean": lambda one: (
                f"{min(self.values(one, 'hot_row', 'slowest_client')):.2f}"
            ),
            "difference between the counter and the commits": lambda one: (
                f"{max(self.values(one, 'hot_row', 'counter_error')):.0f}"
            ),
        }
        title = "Fairness and correctness in `hot_row`, in the worst round:"
        return [table(title, rows, self.subjects, lambda row, subject: rows[row](subject))]

    def components(self, subject: str) -> str:
        threads = {component: thread for thread, component in COMPONENTS.items()}

        def cell(component: str, test: str) -> str:
            times = (sample.threads.get(threads[component], 0) for sample in self.rounds(subject, test))
            return f"{statistics.median(times):,.0f}"

        return table(f"CPU time in {subject} mode, by component:", threads, self.tests, cell)

    def idle(self) -> list[str]:
        subjects = [subject for subject in self.subjects if subject.endswith("-master") and self.rounds(subject, IDLE)]
        columns = {"ready after (s)": "startup", "a storage node (MiB)": "storage", "an instance (MiB)": "instance"}
        title = "## Startup time and memory use of an empty cluster"

        def cell(subject: str, column: str) -> str:
            return f"{self.median(subject, IDLE, columns[column]):.1f}"

        return [table(title, subjects, list(columns), cell)] if subjects else []

    def write(self, output: Path, machine: str) -> None:
        chart = output.with_suffix(".svg")
        chart.write_text(
            bar_chart({test: {one: self.median(one, test, "rate") for one in self.subjects} for test in self.tests})
        )

        def latency(test: str, subject: str) -> str:
            return " / ".join(f"{self.median(subject, test, rank):,.2f}" for rank in ("p50", "p99"))

        flushes = "Log flushes per transaction, summed over the six storage nodes:"
        sections = [
            "# Throughput and latency",
            self.introduction(),
            machine,
            "## Throughput",
            f"![A bar chart of the next table]({chart.name})",
            self.metric_table("Transactions per second:", "rate", 0, self.subjects),
            *self.ratios(),
            "## Latency and conflicts",
            table("Latency in milliseconds, p50 / p99:", self.tests, self.subjects, latency),
            self.metric_table("Failed attempts, such as error 1213, in percent:", "errors", 1, self.subjects),
            *self.hot_row(),
            "## Cost",
            self.metric_table("CPU time per transaction in microseconds, over all servers:", "cpu", 0, self.subjects),
            *(self.components(subject) for subject in self.borealis if subject.endswith("-master")),
            *([self.metric_table(flushes, "flushes", 2, self.borealis)] if self.borealis else []),
            *self.idle(),
        ]
        output.write_text("\n\n".join(sections) + "\n")
