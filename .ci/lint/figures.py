"""usage: figures.py

Fails unless the README's measured figures equal those of the reports, digit for digit. Each checked line needs an entry in
`backed_figures`, so a new figure fails until it has a source. The check covers the section "Measurements", and any other
line of prose with a duration or a percentage.
"""

import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).resolve().parents[2]
THROUGHPUT, PLAYGROUND = "tests/bench/results.md", "tests/bench/failover.md"
KUBERNETES, COMPATIBILITY = "docs/internals/failover-results.md", "docs/internals/compatibility-results.md"
EIGHT_CLIENTS = "tests/bench/results-8.md"
BUILD_TIMES = "docs/reference/benchmarks.md"
FIGURE = re.compile(r"\w*\d(?:[.,]?\w)*")
MEASURED_QUANTITY = re.compile(r"\d ?(%|(ms|s|seconds|min|minutes)\b)")
LINK_TARGET = re.compile(r"\]\([^)]*\)")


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


def backed_figures() -> dict[str, list[str]]:
    """Map the start of each checked line to the figures that it must have, in order."""
    return {
        "With Docker or podman": cell(BUILD_TIMES, "`make kind`", "Elapsed time"),
        "The *playground*": cell(BUILD_TIMES, "`make playground`", "Elapsed time"),
        "| Median write downtime": cell(KUBERNETES, "kill", "Median"),
        "| Median pause": cell(PLAYGROUND, "multi-master", "p50") + cell(PLAYGROUND, "galera", "p50"),
        "| Multi-master write throughput": cell(THROUGHPUT, "geometric mean", "multi-master / galera-sync", count=3),
        "| The same, relative": cell(THROUGHPUT, "geometric mean", "multi-master / mariadb"),
        "| With three storage": cell(EIGHT_CLIENTS, "geometric mean of", "multi-master-small / galera-sync", count=3),
        "| Django's tests": cell(COMPATIBILITY, "Django", "Same result as MySQL", count=2),
        "| Statements of MariaDB's": cell(COMPATIBILITY, "MariaDB's own test suite", "Share"),
    }


def checked_lines(readme: str) -> Iterator[str]:
    is_measurements = False
    for line in re.sub(r"^```.*?^```", "", readme, flags=re.MULTILINE | re.DOTALL).splitlines():
        if line.startswith("## "):
            is_measurements = line == "## Measurements"
        text = LINK_TARGET.sub("", line)
        if (FIGURE if is_measurements else MEASURED_QUANTITY).search(text):
            yield text


def problems(readme: str, backed: dict[str, list[str]]) -> Iterator[str]:
    unused = dict(backed)
    for line in checked_lines(readme):
        start = next((start for start in unused if line.startswith(start)), None)
        if start is None:
            yield f"no report backs this line; give it a source in backed_figures: {line}"
        elif (expected := unused.pop(start)) != FIGURE.findall(line):
            yield f"the reports have {' ; '.join(expected)} for this line: {line}"
    yield from (f"no line with figures starts with {start!r}" for start in unused)


def self_test(readme: str, backed: dict[str, list[str]]) -> None:
    """A correct README must fail with a changed digit in a table or a sentence, or with a new figure."""
    lines = [readme[readme.index(f"\n{start}") + 1 :].partition("\n")[0] for start in ("| Median", "The *play")]
    wrong = [
        readme.replace(line, f"{line[: digit.start()]}{(int(digit[0]) + 1) % 10}{line[digit.end() :]}")
        for line in lines
        for digit in re.finditer(r"\d", line)
    ]
    wrong.append(readme.replace("## Measurements\n", "## Measurements\n\nIt is 3 times as fast.\n"))
    wrong.append(f"{readme}\nA failover takes 5 ms.\n")
    if not all(any(problems(text, backed)) for text in wrong):
        sys.exit("figures.py has accepted a wrong figure in its self-test")


def main() -> None:
    readme, backed = (ROOT / "README.md").read_text(), backed_figures()
    if found := list(problems(readme, backed)):
        sys.exit("\n".join(f"README.md: {problem}" for problem in found))
    self_test(readme, backed)


if __name__ == "__main__":
    main()
