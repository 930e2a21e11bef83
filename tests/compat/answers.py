"""Plays node/sql/executor/answers: statements with what MySQL says to them, each file over a database of its own.

The form is that of sqllogictest; the cells of a row stand apart by tabs, and a blank line ends a record.
"""

import re
from typing import TYPE_CHECKING, NamedTuple

import pymysql
from pymysql.constants import CLIENT, FIELD_TYPE

from fixtures.paths import ROOT
from fixtures.servers import ADMINISTRATOR, Login

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

FILES = ROOT / "node/sql/executor/answers"
# What is there before a file is played; others may have been left by the one before.
OWN_DATABASES = {"information_schema", "mysql", "performance_schema", "sys", "app"}
ESCAPES = {"\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t", "\0": "\\0"}


class Record(NamedTuple):
    """`what` the statement is to do (`ok`, `count N`, `error REGEX`), or the rows of a query."""

    line: int
    sql: str
    what: str
    rows: list[str] | None


def read(path: Path) -> Iterator[Record]:
    lines = path.read_text().split("\n")
    at = 0
    while at < len(lines):
        line, at = lines[at], at + 1
        if not line or line.startswith("#"):
            continue
        begin, kind, _, what = at, *line.partition(" ")
        while at < len(lines) and lines[at] and lines[at] != "----":
            at += 1
        sql, rows = "\n".join(lines[begin:at]), None
        if kind == "query":
            first = at + 1
            while at < len(lines) and lines[at]:
                at += 1
            rows = lines[first:at]
        yield Record(begin, sql, what, rows)


def shown(cell: bytes | str | None) -> str:
    """A cell as the files have it, where the account is root."""
    if cell is None:
        return "NULL"
    text = cell if isinstance(cell, str) else cell.decode("utf-8", "replace")
    text = text.replace(f"`{ADMINISTRATOR}`@", "`root`@")
    return "".join(ESCAPES.get(letter, letter) for letter in text) or "(empty)"


def judged(cursor: pymysql.cursors.Cursor, record: Record) -> str:
    """What is wrong with the answer, or nothing."""
    try:
        count = cursor.execute(record.sql)
    except pymysql.MySQLError as error:
        said = f"{error.args[0]}: {shown(error.args[-1])}"
        expected = record.what.removeprefix("error ") if record.what.startswith("error ") else None
        return "" if expected and re.search(expected, said) else said
    if record.rows is not None:
        rows = ["\t".join(map(shown, row)) for row in cursor.fetchall()]
        return "" if rows == record.rows else "\n".join(rows) or "no rows"
    if record.what.startswith("error "):
        return "no error"
    return "" if record.what in ("ok", f"count {count}") else f"{count} rows"


def play(login: Login, path: Path) -> list[str]:
    """What a server says otherwise than the file."""
    texts = {kind: str for kind in vars(FIELD_TYPE).values() if isinstance(kind, int)}
    session = pymysql.connect(
        host="127.0.0.1",
        port=login.port,
        user=login.user,
        password=login.password,
        autocommit=True,
        client_flag=CLIENT.MULTI_STATEMENTS,
        conv=dict.fromkeys(texts),
    )
    name = f"{path.parent.name}/{path.stem}"
    with session, session.cursor() as cursor:
        cursor.execute("SHOW DATABASES")
        for left in {shown(database) for (database,) in cursor.fetchall()} - OWN_DATABASES:
            cursor.execute(f"DROP DATABASE `{left}`")
        cursor.execute("CREATE DATABASE test")
        cursor.execute("USE test")
        return [
            f"{name}:{record.line}: {record.sql}\n{found}" for record in read(path) if (found := judged(cursor, record))
        ]
