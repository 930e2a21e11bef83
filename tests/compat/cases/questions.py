"""Plays the files of questions (*.sql) on a server and prints each answer: names, types and rows.

usage: python3 questions.py PORT USER PASSWORD [WORD …]      only the files whose names have a WORD in them

A statement ends where a line ends with a semicolon; each file has a database of its own with the tables of schema.sql. Before
a statement, on a line of its own:

-- shape    its rows are the server's own affair: only its columns are said, and whether there are rows
-- sorted   its rows have no order
-- quiet    only an error is said
-- other    another connection runs it
-- together it and those that follow, up to an empty line, come in one packet
"""

import re
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pymysql
from pymysql.constants import CLIENT, FIELD_TYPE

if TYPE_CHECKING:
    from collections.abc import Iterator

# A long text is a long text, whatever its length may be.
TYPES = {number: re.sub(".*_BLOB", "BLOB", name) for name, number in vars(FIELD_TYPE).items() if name.isupper()}
# What has just been made, with or without parts of a second.
# A run may cross midnight.
DAYS = "|".join(time.strftime("%Y-%m-%d", time.gmtime(time.time() + days * 86400)) for days in (-1, 0, 1))
NOW = re.compile(f"({DAYS})" + r" \d\d:\d\d:\d\d(\.\d+)?")
SCHEMA = Path(__file__).parent / "schema.sql"
SHOWN = re.compile(r"^-- (shape|sorted|quiet|other|together)$")


def text(value: Any) -> str:
    if isinstance(value, bytes):
        return value.decode(errors="backslashreplace")
    return "NULL" if value is None else str(value)


def result(cursor: Any, shown: str) -> list[str]:
    """What a statement has given."""
    if shown == "quiet":
        return []
    if not cursor.description:
        return [f"{cursor.rowcount} rows changed"]
    names = [" | ".join(f"{column[0]} {TYPES[column[1]]}" for column in cursor.description)]
    rows = [" | ".join(map(text, row)) for row in cursor.fetchall()]
    if shown == "shape":
        return [*names, "rows" if rows else "no rows"]
    return names + (sorted(rows) if shown == "sorted" else rows)


def answer(cursor: Any, statement: str, shown: str) -> list[str]:
    said = []
    try:
        cursor.execute(statement)
        said += result(cursor, shown)
        while cursor.nextset():
            said += result(cursor, shown)
    except pymysql.MySQLError as error:
        number, message = (*error.args, "")[:2]
        said.append(f"ERROR {number}: {message}")
    return said


def statements(file: Path) -> Iterator[tuple[str, str]]:
    """The statements of a file, and how each is shown."""
    lines, shown = list[str](), ""
    for line in [*file.read_text().splitlines(), ""]:
        if not lines and (marked := SHOWN.match(line)):
            shown = marked[1]
        elif line.strip() and (lines or not line.startswith("--")):
            lines.append(line)
        ends = not line.strip() if shown == "together" else line.endswith(";")
        if lines and ends:
            yield "\n".join(lines).removesuffix(";"), shown
            lines, shown = [], ""


def play(file: Path, port: int, user: str, password: str) -> None:
    database = "q_" + re.sub(r"\W", "_", file.stem)

    def connect() -> Any:
        return pymysql.connect(
            host="127.0.0.1",
            port=port,
            user=user,
            password=password,
            charset="utf8mb4",
            autocommit=True,
            client_flag=CLIENT.MULTI_STATEMENTS,
        )

    with connect() as connection, connect() as second, connection.cursor() as cursor, second.cursor() as other:
        for prepare in (f"DROP DATABASE IF EXISTS {database}", f"CREATE DATABASE {database}", f"USE {database}"):
            cursor.execute(prepare)
        other.execute(f"USE {database}")
        for made in filter(str.strip, SCHEMA.read_text().split(";\n")):
            cursor.execute(made)
        for statement, shown in statements(file):
            title = " ".join(statement.split())[:100]
            for told in answer(other if shown == "other" else cursor, statement, shown):
                print(NOW.sub("today", f"{file.stem}: {title} → {told}".replace("\n", "⏎")))


def main() -> None:
    port, user, password, *words = sys.argv[1:]
    for file in sorted(Path(__file__).parent.glob("questions/*.sql")):
        if not words or any(word in file.stem for word in words):
            play(file, int(port), user, password)


if __name__ == "__main__":
    main()
