"""What the programs here share: the server, a database with the tables of cases/schema.sql, and the way to say things."""

import contextlib
import os
import re
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pymysql

HERE, INSTALLED = Path(__file__).parent, Path(os.environ["INSTALLED"])
HOST, PORT, USER, PASSWORD = "127.0.0.1", os.environ["PORT"], os.environ["DBUSER"], os.environ["MYSQL_PWD"]
# Patterns, and what is said in their place.
Hidden = Mapping[str, str]
# The rows of the schema are older than this, and its event is later.
ALWAYS: Hidden = {
    rf"({time.strftime('%Y')}|{time.gmtime().tm_year + 1})-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+)?": "now",
    rf"\b{PORT}\b": "PORT",
    re.escape(PASSWORD): "PASSWORD",
    re.escape(str(Path.cwd())): "~",
    r"\x1b\[[\d;?]*[a-zA-Z]": "",
}


def connect(database: str | None = None) -> Any:
    return pymysql.connect(host=HOST, port=int(PORT), user=USER, password=PASSWORD, database=database, autocommit=True)


def sql(database: str | None, *statements: str) -> list[tuple[Any, ...]]:
    """The rows of the last."""
    with connect(database) as connection, connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)
        return list(cursor.fetchall())


@contextlib.contextmanager
def databases(filled: str, *empty: str) -> Iterator[None]:
    """One with the schema and others with nothing; the next tool sees none of them."""
    try:
        sql(None, *(f"CREATE DATABASE {name}" for name in (filled, *empty)))
        schema = (HERE.parent / "cases/schema.sql").read_text()
        sql(filled, *filter(str.strip, schema.split(";\n")), "UPDATE author SET changed = '2024-01-01 00:00:00'")
        yield
    finally:
        sql(None, *(f"DROP DATABASE IF EXISTS {name}" for name in (filled, *empty)))


def say(title: str, text: str, hidden: Hidden | None = None) -> None:
    """Each line that has a word in it, and each once."""
    for pattern, instead in {**ALWAYS, **(hidden or {})}.items():
        text = re.sub(pattern, instead, text, flags=re.M)
    for line in dict.fromkeys(" ".join(line.split()) for line in text.splitlines()):
        if re.search(r"\w", line):
            print(f"{title} → {line}".encode(errors="backslashreplace").decode(), flush=True)


def heard(*command: str | Path, given: str = "") -> str:
    """All that a tool says, and how it ends."""
    out = subprocess.PIPE
    done = subprocess.run(
        command, input=given, stdout=out, stderr=subprocess.STDOUT, errors="backslashreplace", timeout=120, check=False
    )
    return f"{done.stdout}\nexit {done.returncode}"


def say_contents(title: str, database: str) -> None:
    """What a tool has made of a database."""
    client = ("mysqldump", f"-h{HOST}", f"-P{PORT}", f"-u{USER}", "--no-tablespaces", "--set-gtid-purged=OFF")
    options = ("--compact", "--skip-extended-insert", "--hex-blob", "--routines", "--events")
    say(title, heard(*client, *options, database), {r"^/\*!\d+ SET .*": ""})


@contextlib.contextmanager
def served(command: Sequence[str | Path], port: int) -> Iterator[None]:
    """A tool that listens; what it logs is in the file `log`."""
    with Path("log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            until = time.monotonic() + 60
            while not listens(port):
                if process.poll() is not None or time.monotonic() > until:
                    raise SystemExit(f"{command[0]} does not start: {Path('log').read_text()}")
                time.sleep(0.1)
            yield
        finally:
            process.terminate()


def listens(port: int) -> bool:
    with socket.socket() as one:
        return one.connect_ex((HOST, port)) == 0
