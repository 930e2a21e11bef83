"""usage: figures.py

Fails unless the README's measured figures equal those of the reports, digit for digit. Each checked line needs an entry in
`backed_figures`, so a new figure fails until it has a source. The check covers the section "Measurements", and any other
line of prose with a duration or a percentage.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
THROUGHPUT, EVERYDAY, PLAYGROUND = "bench/results.md", "bench/everyday.md", "bench/failover.md"
KUBERNETES, COMPATIBILITY = "docs/internals/failover-results.md", "docs/internals/compatibility-results.md"
BUILD_TIMES = VERDICTS = "docs/reference/benchmarks.md"
# A number or a commit.
FIGURE = re.compile(r"\w*\d(?:[.,]?\w)*")
MEASURED_QUANTITY = re.compile(r"\d ?(%|(ms|s|seconds|min|minutes)\b)")
NOT_FIGURES = re.compile(r"\]\([^)]*\)|(?<=MySQL) 8\.0")


def column(report: str, heading: str) -> dict[str, str]:
    """Return the cells under a heading, by their whole row."""
    cells: dict[str, str] = {}
    for table in re.findall(r"(?:^\|.*\n)+", (ROOT / report).read_text(), re.MULTILINE):
        header, _, *rows = table.splitlines()
        if heading in (headings := [name.strip() for name in header.split("|")]):
            cells |= {row: row.split("|")[headings.index(heading)] for row in rows}
    return cells


def cell(report: str, row_start: str, heading: str, count: int = 1) -> list[str]:
    """Return the first `count` figures of a cell."""
    found = [text for row, text in column(report, heading).items() if row.startswith(f"| {row_start}")]
    if len(found) != 1 or len(FIGURE.findall(found[0])) < count:
        sys.exit(f"{report} must have one row that starts with {row_start!r} and has a figure under {heading!r}")
    return FIGURE.findall(found[0])[:count]


def sentence(report: str, pattern: str) -> list[str]:
    """Return the groups of a pattern."""
    if not (found := re.search(pattern, (ROOT / report).read_text())):
        sys.exit(f"{report} has nothing that matches {pattern!r}")
    return list(found.groups())


def throughput(*comparisons: str) -> list[str]:
    tests = ("geometric mean", "oltp_point_select")
    return [figure for test in tests for heading in comparisons for figure in cell(THROUGHPUT, test, heading)]


def downtime(playground_row: str, kubernetes_row: str | None = None) -> list[str]:
    figures = cell(PLAYGROUND, playground_row, "p50") + cell(PLAYGROUND, playground_row, "worst")
    if kubernetes_row:
        figures += cell(KUBERNETES, kubernetes_row, "Median") + cell(KUBERNETES, kubernetes_row, "Worst")
    return figures


def verdicts(row: str) -> list[str]:
    return [cell(VERDICTS, row, heading)[0] for heading in ("Found", "Bugs", "Accused", "Correct programs")]


def backed_figures() -> dict[str, list[str]]:
    """Map the start of each checked line to the figures that it must have, in order."""
    lost_rows = [*column(PLAYGROUND, "rows lost").values(), *column(KUBERNETES, "Rows lost").values()]
    return {
        "With Docker or podman": sentence(BUILD_TIMES, r"about (\d+) minutes for the first build of `make kind`"),
        "Build and start a cluster": cell(BUILD_TIMES, "The first build", "Elapsed time"),
        "To run the Rust tests": cell(BUILD_TIMES, "`make test`", "Elapsed time"),
        "| One MySQL": throughput("single-master / mysql", "multi-master / mysql"),
        "| One MariaDB": throughput("single-master / mariadb", "multi-master / mariadb"),
        "| Three Galera": throughput("single-master / galera", "multi-master / galera-sync"),
        "Writes are the geometric mean": cell(THROUGHPUT, "oltp_insert", "multi-master / mariadb")
        + sentence(THROUGHPUT, r"Borealis \S+ \((\w+)"),
        "Larger tables": sentence(EVERYDAY, r"Scale 10: .* (\d+) of (\d+) are above 3\.")
        + sentence(EVERYDAY, r"\| change: UPDATE a fifth \|.* (\S+) \|\n")
        + sentence(EVERYDAY, r"\| load_data: TRUNCATE \|.* (\S+) \|\n"),
        "| The writer is killed": downtime("single-master | SIGKILL", "kill"),
        "| The writer freezes": downtime("single-master | SIGSTOP", "pause"),
        "| The writer's host": cell(KUBERNETES, "node", "Median") + cell(KUBERNETES, "node", "Worst"),
        "| One of three writers": downtime("multi-master | SIGKILL", "multi-kill"),
        "| The same with Galera": downtime("galera | SIGKILL"),
        "These failovers lost": [
            str(sum(map(int, lost_rows))),
            *sentence(PLAYGROUND, r"Borealis \S+ \((\w+)"),
            *sentence(KUBERNETES, r"Commit (\w+)"),
        ],
        "| Statements of MariaDB's": cell(COMPATIBILITY, "MariaDB's own test suite", "Share"),
        "| Random statements |": cell(COMPATIBILITY, "random statements,", "Share"),
        "| Random statements with bound": cell(COMPATIBILITY, "random statements with bound parameters", "Share"),
        "| Random changes": cell(COMPATIBILITY, "random scripts of changes", "Share"),
        "| Random scripts that start": cell(COMPATIBILITY, "random scripts that start", "Share"),
        "| Lock waits": cell(COMPATIBILITY, "random schedules of transactions on one writer", "Share"),
        "| The same across writers": cell(COMPATIBILITY, "random schedules across writers", "Share"),
        "| Tests of Django": cell(COMPATIBILITY, "Django", "Same result as MySQL", count=2),
        "| Tests of SQLAlchemy": cell(COMPATIBILITY, "SQLAlchemy", "Same result as MySQL", count=2),
        "| Tests with database tools": cell(COMPATIBILITY, "tools:", "Share"),
        "| New pairs": verdicts("New pairs"),
        "| Bugs put": verdicts("Real applications"),
    }


def checked_lines(readme: str) -> Iterator[str]:
    is_measurements = False
    for line in re.sub(r"^```.*?^```", "", readme, flags=re.MULTILINE | re.DOTALL).splitlines():
        if line.startswith("## "):
            is_measurements = line == "## Measurements"
        text = NOT_FIGURES.sub("", line)
        if (FIGURE if is_measurements else MEASURED_QUANTITY).search(text):
            yield text


def problems(readme: str, backed: dict[str, list[str]], lowest_share: str) -> Iterator[str]:
    unused = dict(backed)
    for line in checked_lines(readme):
        start = next((start for start in unused if line.startswith(start)), None)
        if start is None:
            yield f"no report backs this line; give it a source in backed_figures: {line}"
        elif (expected := unused.pop(start)) != FIGURE.findall(line):
            yield f"the reports have {' ; '.join(expected)} for this line: {line}"
    yield from (f"no line with figures starts with {start!r}" for start in unused)
    if f"| {lowest_share} % |" not in readme:
        yield f"the table of comparisons with MySQL omits the lowest share in {COMPATIBILITY}, {lowest_share} %"


def self_test(readme: str, backed: dict[str, list[str]], lowest_share: str) -> None:
    """A correct README must fail with a changed digit in a table or a sentence, a new figure, or a lower share."""
    lines = [readme[readme.index(f"\n{start}") + 1 :].partition("\n")[0] for start in ("| The writer", "Larger tables")]
    wrong = [
        readme.replace(line, f"{line[: digit.start()]}{(int(digit[0]) + 1) % 10}{line[digit.end() :]}")
        for line in lines
        for digit in re.finditer(r"\d", line)
    ]
    wrong.append(readme.replace("## Measurements\n", "## Measurements\n\nIt is 3 times as fast.\n"))
    wrong.append(f"{readme}\nA failover takes 5 ms.\n")
    if not all(any(problems(text, backed, lowest_share)) for text in wrong) or not any(problems(readme, backed, "0.1")):
        sys.exit("figures.py has accepted a wrong figure in its self-test")


def main() -> None:
    readme, backed = (ROOT / "README.md").read_text(), backed_figures()
    lowest_share = min((FIGURE.findall(share)[0] for share in column(COMPATIBILITY, "Share").values()), key=float)
    if found := list(problems(readme, backed, lowest_share)):
        sys.exit("\n".join(f"README.md: {problem}" for problem in found))
    self_test(readme, backed, lowest_share)


if __name__ == "__main__":
    main()
