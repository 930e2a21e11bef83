"""Compares the events that MySQL and Borealis write for the same statements."""

import random
import struct
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

from fixtures.servers import Login, mysql_home, run

from .readers import mysqlbinlog
from .workload import SCHEMA, TYPES, connect, typed_row

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

ROWS = (30, 31, 32)
# Values that some clients cannot decode, or that are too large for the workload.
RARE_VALUES = {
    "TIME(6)": "'-00:00:01.000001'",
    "TIME(1)": "'-838:59:58.9'",
    "DATE": "'0000-00-00'",
    "DATETIME(1)": "'2024-00-00'",
    "TIMESTAMP": "0",
    "YEAR": "0",
    "BIT(64)": "~0",
    "FLOAT": "0.1",
    "BINARY(5)": "'a '",
    "CHAR(0)": "''",
    "CHAR(9) CHARACTER SET utf16": "'é😀'",
    "TEXT CHARACTER SET cp1251": "'я'",
    "SET('', 'a')": "''",
    "ENUM('a')": "'none'",
    "JSON": """CONCAT('{"k": [-1, -70000, 18446744073709551615, "', REPEAT('x', 70000), '"], "z": false}')""",
}


def statements() -> Iterator[str]:
    rng = random.Random(len(TYPES))
    yield from ["CREATE DATABASE compared", "USE compared", "SET sql_mode = ''", SCHEMA[0]]
    for number in range(20):
        yield f"INSERT INTO every_type VALUES ({number}, {', '.join(typed_row(rng))})"
    yield from ["UPDATE every_type SET c0 = 5 WHERE id = 1"] * 2
    yield from (f"UPDATE every_type SET c10 = {zero} WHERE id = 1" for zero in ("0e0", "-0e0"))
    yield "DELETE FROM every_type WHERE id < 2"
    for number, (column_type, value) in enumerate(RARE_VALUES.items()):
        yield f"CREATE TABLE t{number} (c {column_type}, hidden INT INVISIBLE DEFAULT 1)"
        yield f"INSERT INTO t{number} VALUES ({value})"


def parse_rows(cache: Path, file: bytes) -> list[str]:
    """Returns the rows as the crate mysql_common decodes them. Its arithmetic relies on wrapping."""
    package, target = Path(__file__).with_name("parser"), cache / "binlog-parser"
    options = [f"--target-dir={target}", "--config=profile.dev.overflow-checks=false"]
    run("cargo", "clippy", *options, "--", "-Dwarnings", cwd=package)
    return subprocess.check_output(["cargo", "run", "--quiet", *options], cwd=package, input=file).decode().splitlines()


def capture(
    home: Path, login: Login, directory: Path, script: Iterable[str]
) -> tuple[Path, list[tuple[int, bytes]], list[str]]:
    """Returns the log file after the script, its rows events without their table IDs, and its parsed table maps."""
    with connect(login, None) as session, session.cursor() as cursor:
        cursor.execute("SET GLOBAL binlog_row_metadata = FULL")
        for sql in [*script, "SHOW MASTER STATUS"]:
            cursor.execute(sql)
        name = cursor.fetchall()[0][0]
    run(*mysqlbinlog(home, login), name, cwd=directory)
    data, events = (directory / name).read_bytes()[4:], []
    while data:
        kind, size = struct.unpack_from("<4xB4xI", data)
        events += [(kind, data[25 : size - 4])] if kind in ROWS else []
        data = data[size:]
    options = ["--verify-binlog-checksum", "--print-table-metadata"]
    # The members of an ENUM are printed in its own character set.
    text = subprocess.check_output([home / "bin/mysqlbinlog", *options, directory / name]).decode("latin-1")
    maps = [line for line in text.split("\n") if line.startswith(("# Columns", "#   ", "# Primary"))]
    return directory / name, events, maps


def logged(cache: Path, login: Login, directory: Path) -> tuple[list[tuple[int, bytes]], list[str]]:
    """Returns the rows events without their table IDs, and what two parsers make of table maps and rows."""
    file, events, maps = capture(mysql_home(cache), login, directory, statements())
    return events, maps + parse_rows(cache, file.read_bytes())
