"""Writes docs/internals/compatibility-results.md: a table row for each part, and a section for most parts.

The page itself keeps them: a run of some parts puts in what these have found, and leaves the others as they are.
"""

import re
from collections.abc import Sequence
from pathlib import Path

HEAD = """# Compatibility test results

`make compat` generates this page by running the same tests against Borealis and MySQL on one host. To check whether a
feature works, see [MySQL compatibility](../reference/mysql-compatibility.md). Percentages are rounded.

| Test suite | Same result as MySQL | Share | Reference server and date |
|---|---|---:|---|
"""


def about(title: str) -> str:
    """Whom a row or a section is about, without the version and what else is new with a run."""
    return re.split(r"[,:]| v?\d", title.strip("| "))[0].lower()


def put(page: Path, titles: Sequence[str], line: str, notes: str) -> None:
    """Puts a part's row and section in their places; `titles` are those of all parts, in their order."""
    head, *sections = re.split(r"^## ", page.read_text() if page.exists() else "", flags=re.M)
    table = head.partition("|---|")[2].splitlines()[1:]
    rows = {about(row): row for row in table if row.startswith("| ")}
    below = {about(section): f"## {section.strip()}" for section in sections}
    rows[about(line)], below[about(line)] = line, notes.strip()
    order = [about(title) for title in titles]
    kept = [below[one] for one in order if below.get(one)]
    page.write_text("\n\n".join([HEAD + "\n".join(rows[one] for one in order if one in rows), *kept]) + "\n")
