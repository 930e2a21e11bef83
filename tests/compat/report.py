"""What a run of one comparison has found."""

import json
import re
from collections import Counter
from dataclasses import asdict, dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path


@dataclass
class Difference:
    # How the answers differ, such as "error 1064 for 1062".
    found: str
    sql: str = ""
    mysql: str = ""
    borealis: str = ""
    # The number of a generated case, the script and line of a statement, or the name of a test.
    case: str = ""
    # What the results page counts it as.
    verdict: str = ""
    # Whether the statement uses an object that differs because of an earlier statement.
    follows: bool = False

    @property
    def kind(self) -> str:
        """`found` without column names and row counts, so that it has no text of MariaDB's suite."""
        return re.sub(
            r"^\d+ rows for \d+$", "other number of rows", re.sub(r"(?s)^(other value) of .*", r"\1", self.found)
        )

    def __str__(self) -> str:
        details = {"statement": self.sql, "MySQL": self.mysql, "Borealis": self.borealis}
        lines = [f"{self.case}: {self.found}", *(f"  {name}: {text}" for name, text in details.items() if text)]
        return "\n".join(lines).encode(errors="backslashreplace").decode()


@dataclass
class Report:
    # The first three cells of the comparison's row on the results page.
    row: str
    cases: int
    differences: list[Difference] = field(default_factory=list)
    # Markdown lines for target/compat/PART.md.
    notes: list[str] = field(default_factory=list)
    # The last two cells of the row.
    origin: str = ""

    def save(self, path: Path) -> None:
        path.write_text(json.dumps(asdict(self)))

    @staticmethod
    def load(path: Path) -> Report:
        fields = json.loads(path.read_text())
        return Report(**fields | {"differences": [Difference(**one) for one in fields["differences"]]})


def percent(part: int, total: int, digits: int = 1) -> str:
    return f"{100 * part / max(total, 1):.{digits}f} %"


def suite_row(title: str, identical: int, total: int) -> str:
    return f"| {title} | {identical:,} of {total:,} tests that pass on MySQL | {percent(identical, total)} |"


def combine_pieces(title: str, reports: Sequence[Report]) -> Report:
    """Returns the report of a divided suite. Its row has the date of the last piece."""
    commits = sorted({report.origin.rpartition(" | ")[2] for report in reports})
    if len(commits) != 1:
        raise SystemExit(f"{title}: its pieces were measured on {' and '.join(commits)}. Run the suite again.")
    identical = sum(int(report.row.split(" | ")[1].split()[0].replace(",", "")) for report in reports)
    total = sum(report.cases for report in reports)
    differences = [one for report in reports for one in report.differences]
    return Report(suite_row(title, identical, total), total, differences, origin=reports[-1].origin)


def line_differences(mysql: Iterable[str], borealis: Iterable[str]) -> list[Difference]:
    """Compares the output of programs. A line is a title, optionally followed by an arrow and an answer."""
    expected, found = Counter(mysql), Counter(borealis)
    differences: dict[str, Difference] = {}
    for is_mysql, lines in ((True, expected - found), (False, found - expected)):
        for line in lines.elements():
            title, _, answer = line.partition(" → ")
            difference = differences.setdefault(title, Difference("other output", case=title))
            if is_mysql:
                difference.mysql += f"{answer or 'this line'}; "
            else:
                difference.borealis += f"{answer or 'this line'}; "
    return list(differences.values())
