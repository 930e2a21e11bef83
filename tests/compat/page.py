"""Writes docs/internals/compatibility-results.md: a table row for each comparison.

The page itself keeps them: a run of some comparisons puts in what these have found, and leaves the others as they are.
"""

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

HEAD = """# Compatibility test results

`make compat` generates this page by running the same tests against Borealis and MySQL on one host. To check whether a
feature works, see [MySQL compatibility](../reference/mysql-compatibility.md). Percentages are rounded.

Exact types must be equal digit for digit, and errors must have the same code. In random statements, `FLOAT` and `DOUBLE`
values may differ after the twelfth digit. Every difference counts, even if
[`tests/compat/differences.toml`](../../tests/compat/differences.toml) explains it or an earlier difference causes it. MariaDB's suite
leaves out statements that neither server knows, and storage details such as a table's size.

A run also writes `target/compat/COMPARISON.md`, which counts the differences by cause. [`tests/compat/known`](../../tests/compat/known) lists
the differences in the samples that CI runs.

If a result with bound parameters differs, the run checks whether MySQL gives Borealis's result with another plan or with
literals, and whether Borealis still warns once the statement has been shrunk. Every such result still counts as a difference.

CI runs small samples with seed 1. Their differences were fixed first, so publish a run with another seed.
The suites run separately, so each row names its own commit of Borealis. A `+` marks uncommitted changes.

| Test suite | Same result as MySQL | Share | Reference server and date | Commit |
|---|---|---:|---|---|
"""


def about(title: str) -> str:
    """Whom a row is about, without the version and what else is new with a run."""
    return re.split(r"[,:]| v?\d| \|", title.strip("| "))[0].lower()


def put(page: Path, titles: Sequence[str], line: str) -> None:
    """Puts a comparison's row in its place; `titles` are those of all comparisons, in their order."""
    table = (page.read_text() if page.exists() else "").partition("|---|")[2].splitlines()[1:]
    rows = {about(row): row for row in table if row.startswith("| ")}
    rows[about(line)] = line
    order = [about(title) for title in titles]
    page.write_text(HEAD + "".join(f"{rows[one]}\n" for one in order if one in rows))
