"""Runs scripts on Borealis with a MySQL replica attached, and compares the rows of all tables on both sides."""

import random
import re
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import answers
import pymysql
from assertions import wait_until
from pymysql.constants import CLIENT

from fixtures.servers import Borealis, Login

from .readers import Replica, query

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from pymysql.connections import Connection

SCENARIOS = Path(__file__).with_name("schema_changes.sql")
SYSTEM_DATABASES = "'information_schema', 'mysql', 'performance_schema', 'sys'"
# The replica lacks these, like a server without time zone tables.
MISSING_ZONES = "'UTC', 'Australia/Adelaide'"
LOCK_WAIT_TIMEOUT = 1205
# A replica cannot even skip a transaction with this error.
UNKNOWN_TIME_ZONE = 1298
# Whatever its source is, a replica computes a stored generated column in its own time zone when it updates a row.
UNREPEATABLE_ANSWERS = ("triggers_and_upserts_keep_instants",)
# How many of the other scripts a quick run adds to the scenarios.
SAMPLE_SIZE = 10
# Each type, with values that other types must round, cut or reinterpret.
VALUES = {
    "TINYINT": ["-5", "0", "2", "100"],
    "BIGINT UNSIGNED": ["1", "2024", "20240229", "~0"],
    "DECIMAL(20,4)": ["-1.5", "2.5", "101112.9999"],
    "FLOAT": ["0.1", "-2.5", "1234567"],
    "DOUBLE": ["0.1", "2.5", "1e20", "20240229101112.5"],
    "BIT(16)": ["0", "2", "0x3132"],
    "YEAR": ["0", "2024"],
    "DATE": ["'2024-02-29'", "'1000-01-01'"],
    "TIME(1)": ["'10:11:12.5'", "'-100:00:00'"],
    "DATETIME(3)": ["'2024-02-29 23:59:59.5'", "'1960-01-01'"],
    "TIMESTAMP": ["'2024-02-29 10:11:12'"],
    "CHAR(4)": ["'a'", "'1.5'", "''", "'é'"],
    "VARCHAR(30)": ["'2024-02-29 10:11:12.5'", "'b  '", "'2'", "'😀'"],
    "TEXT CHARSET latin1": ["'é'", "'12'", "'[1]'"],
    "BINARY(3)": ["'a'", "'12'", "0xc3a9"],
    "BLOB": ["'1'", "0xff", "''"],
    "ENUM('a', 'b', '1')": ["'b'", "'1'"],
    "SET('b', 'a')": ["''", "'a'", "'a,b'"],
    "JSON": ["'1.5'", "'\"a\"'", "'true'", "'[1]'"],
}


class Script(NamedTuple):
    name: str
    statements: Sequence[str]


class DifferenceError(Exception):
    pass


def scenarios() -> Iterator[Script]:
    for paragraph in SCENARIOS.read_text().strip().split("\n\n")[1:]:
        title, *lines = paragraph.splitlines()
        yield Script(title.removeprefix("-- "), [re.sub(r"\{(.*?) \* (\d+)\}", repeat, line) for line in lines])


def repeat(match: re.Match[str]) -> str:
    return ", ".join(match[1].replace("#", str(number)) for number in range(int(match[2])))


def recorded_answers() -> Iterator[Script]:
    for path in sorted(answers.FILES.rglob("*.slt")):
        if path.stem not in UNREPEATABLE_ANSWERS:
            yield Script(f"{path.parent.name}/{path.stem}", [record.sql for record in answers.read(path)])


def type_changes() -> Iterator[Script]:
    """Outside strict mode, every change of a type succeeds and may alter values."""
    for old, values in VALUES.items():
        rows = ", ".join(f"({number}, {value})" for number, value in enumerate(values))
        for new in [other for other in VALUES if other != old]:
            statements = [
                "SET sql_mode = '', time_zone = '+02:00'",
                f"CREATE TABLE t (id INT PRIMARY KEY, c {old})",
                f"INSERT INTO t VALUES {rows}",
                f"ALTER TABLE t MODIFY c {new}",
            ]
            yield Script(f"{old} to {new}", statements)


def connect(login: Login, **options: Any) -> Connection:
    """The session returns each value as the bytes that the server has sent."""
    account = {"user": login.user, "password": login.password, "autocommit": True, "read_timeout": 120}
    return pymysql.connect(host="127.0.0.1", port=login.port, conv={}, use_unicode=False, **account, **options)


def fetch(session: Connection, sql: str | bytes) -> list[tuple[Any, ...]]:
    with session.cursor() as cursor:
        cursor.execute(sql)
        return list(cursor.fetchall())


def quote(name: bytes) -> str:
    return "`" + name.decode().replace("`", "``") + "`"


def read_all_tables(session: Connection) -> dict[str, Counter[tuple[Any, ...]]]:
    """Includes invisible columns, but not virtual ones, which each server computes when it reads them."""
    tables = f"""SELECT table_schema, table_name FROM information_schema.tables
        WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ({SYSTEM_DATABASES})"""
    found = {}
    for table in (".".join(map(quote, name)) for name in fetch(session, tables)):
        columns = [quote(it[0]) for it in fetch(session, f"SHOW COLUMNS FROM {table}") if b"VIRTUAL" not in it[5]]
        found[table] = Counter(fetch(session, f"SELECT {', '.join([*columns, '1'])} FROM {table}"))
    return found


class Comparison:
    def __init__(self, source: Login, replica: Login) -> None:
        self.source_login, self.replica_login = source, replica
        settings = "SET time_zone = '+00:00', lock_wait_timeout = 1"
        self.source, self.replica = (connect(login, init_command=settings) for login in (source, replica))
        # Without worker threads, the status names the statement that has failed.
        for sql in [
            "STOP REPLICA",
            "SET GLOBAL replica_parallel_workers = 0",
            f"DELETE FROM mysql.time_zone_name WHERE name IN ({MISSING_ZONES})",
            "START REPLICA",
        ]:
            fetch(self.replica, sql)

    def catch_up(self) -> str:
        """Returns the first error of the replica, which then skips the transaction."""
        [(gtids,)] = fetch(self.source, "SELECT @@global.gtid_executed")
        errors = []

        def has_caught_up() -> bool:
            if fetch(self.replica, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids.decode()}', 0.5)") == [(b"0",)]:
                return True
            [status] = query(self.replica_login, "SHOW REPLICA STATUS")
            if status["Replica_IO_Running"] == "No" or status["Last_SQL_Errno"] == UNKNOWN_TIME_ZONE:
                raise SystemExit(f"the replica cannot continue: {status['Last_IO_Error']}{status['Last_SQL_Error']}")
            if status["Replica_SQL_Running"] == "No":
                errors.append(f"the replica stops with error {status['Last_SQL_Errno']}: {status['Last_SQL_Error']}")
                [(missing,)] = fetch(self.replica, f"SELECT GTID_SUBTRACT('{gtids.decode()}', @@gtid_executed)")
                first = re.sub(r"(:\d+).*", r"\1", missing.decode())
                for sql in (f"SET gtid_next = '{first}'", "BEGIN", "COMMIT", "SET gtid_next = AUTOMATIC"):
                    fetch(self.replica, sql)
                fetch(self.replica, "START REPLICA SQL_THREAD")
            return False

        wait_until(has_caught_up, "the replica")
        return errors[0] if errors else ""

    def compare(self) -> None:
        if error := self.catch_up():
            raise DifferenceError(error)
        try:
            expected = read_all_tables(self.source)
        except pymysql.OperationalError as failure:
            # The script holds LOCK TABLES. The comparison at its end follows in any case.
            if failure.args[0] == LOCK_WAIT_TIMEOUT:
                return
            raise
        found = read_all_tables(self.replica)
        if found.keys() != expected.keys():
            raise DifferenceError(f"only one server has {sorted(found.keys() ^ expected.keys())}")
        for table, rows in expected.items():
            if found[table] != rows:
                ours, theirs = list(rows - found[table]), list(found[table] - rows)
                raise DifferenceError(f"{table} has {ours!s:.300} on Borealis and {theirs!s:.300} on the replica")

    def play(self, script: Script, *, checks_errors: bool) -> str:
        """Returns the first difference, or nothing."""
        others = f"SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN ({SYSTEM_DATABASES})"
        fetch(self.source, "SET foreign_key_checks = 0")
        for (database,) in fetch(self.source, others):
            fetch(self.source, f"DROP DATABASE {quote(database)}")
        fetch(self.source, "CREATE DATABASE test")
        sql = ""
        try:
            with connect(self.source_login, database="test", client_flag=CLIENT.MULTI_STATEMENTS) as session:
                for sql in script.statements:
                    # A statement that removes or rewrites rows could hide a difference.
                    if re.match(r"\s*(ALTER|DROP|TRUNCATE)\b", sql, re.I):
                        self.compare()
                    execute(session, sql, checks_errors=checks_errors)
            sql = "the end"
            self.compare()
        except DifferenceError as difference:
            self.catch_up()
            return f"{script.name}, at {sql:.200}: {difference!s:.900}"
        return ""


def execute(session: Connection, sql: str, *, checks_errors: bool) -> None:
    expected = re.search(r"-- error (\d+)$", sql)
    code = 0
    try:
        fetch(session, sql.encode(errors="surrogateescape"))
    except pymysql.MySQLError as error:
        code = error.args[0]
    if checks_errors and code != (int(expected[1]) if expected else 0):
        raise DifferenceError(f"Borealis answers with error {code}")


def run(cache: Path, parameters: Mapping[str, str], seed: int, *, is_quick: bool) -> int:
    """Returns the number of scripts."""
    others = [*recorded_answers(), *type_changes()]
    scripts = [(script, True) for script in scenarios()]
    scripts += [(script, False) for script in (random.Random(seed).sample(others, SAMPLE_SIZE) if is_quick else others)]
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        cleanup.callback((cluster := Borealis(Path(name) / "borealis", parameters=parameters)).stop)
        replica = Replica(cluster.login, Path(name), cache)
        replica.start()
        cleanup.callback(replica.stop)
        comparison, failed = Comparison(cluster.login, replica.server.login), 0
        for script, checks_errors in scripts:
            if difference := comparison.play(script, checks_errors=checks_errors):
                print(difference, file=sys.stderr, flush=True)
                failed += 1
    if failed:
        raise SystemExit(f"{failed} of {len(scripts)} scripts stop the replica or leave other rows")
    return len(scripts)
