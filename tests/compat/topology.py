"""A MySQL and a Borealis of one version, each followed by the other kind of server, and Borealis also by Borealis."""

import re
import tempfile
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pymysql
from comparison import observation_difference
from pymysql.constants import CLIENT
from pymysql.cursors import DictCursor
from report import Difference

from fixtures.servers import KEPT, Borealis, Login, MySql, mysql_home

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from pymysql.connections import Connection

DATABASE = "migrated"
RESET = (
    "SET foreign_key_checks = 1, sql_mode = DEFAULT, sql_generate_invisible_primary_key = OFF; "
    f"DROP DATABASE IF EXISTS {DATABASE}; CREATE DATABASE {DATABASE}; USE {DATABASE}"
)
CATCH_UP_SECONDS = 300
# The lines of each object's definition, or the rows of each table.
Contents = dict[str, list[str]]


def connect(login: Login) -> Connection:
    # Borealis 8.4 requires TLS, and both servers have self-signed certificates.
    return pymysql.connect(
        host="127.0.0.1",
        port=login.port,
        user=login.user,
        password=login.password,
        ssl={"verify_mode": False},
        client_flag=CLIENT.MULTI_STATEMENTS,
        autocommit=True,
        conv={},
        read_timeout=300,
    )


def query(session: Connection, sql: str) -> list[dict[str, Any]]:
    """Runs one or more statements, and returns the rows of the first."""
    with session.cursor(DictCursor) as cursor:
        cursor.execute(sql)
        rows = list(cursor.fetchall())
        while cursor.nextset():
            pass
        return rows


def outcome(session: Connection, sql: str) -> list[str]:
    try:
        query(session, sql)
    except pymysql.MySQLError as error:
        if not session.open:
            raise
        return [f"error {error.args[0]}"]
    return ["ok"]


def objects(session: Connection) -> list[dict[str, str]]:
    tables = (
        "SELECT IF(table_type = 'VIEW', 'VIEW', 'TABLE') AS kind, table_name AS name FROM information_schema.tables"
    )
    routines = "SELECT routine_type, routine_name FROM information_schema.routines"
    triggers = "SELECT 'TRIGGER', trigger_name FROM information_schema.triggers"
    return query(
        session,
        f"{tables} WHERE table_schema = '{DATABASE}' UNION ALL {routines} WHERE routine_schema = '{DATABASE}' "
        f"UNION ALL {triggers} WHERE trigger_schema = '{DATABASE}'",
    )


def definitions(session: Connection) -> Contents:
    found = {}
    for one in objects(session):
        [row] = query(session, f"SHOW CREATE {one['kind']} {DATABASE}.`{one['name']}`")
        text = row.get(f"Create {one['kind'].title()}") or row["SQL Original Statement"]
        found[f"{one['kind']} {one['name']}"] = re.sub(r" AUTO_INCREMENT=\d+", "", text).splitlines()
    return found


def rows(session: Connection) -> Contents:
    tables = [one["name"] for one in objects(session) if one["kind"] == "TABLE"]
    return {name: sorted(map(repr, query(session, f"SELECT * FROM {DATABASE}.`{name}`"))) for name in tables}


def with_sorted_keys(lines: list[str]) -> list[str]:
    """MySQL orders the keys of a table by its history."""
    lines = [line.removesuffix(",") for line in lines]
    keys = [line for line in lines if re.match(r"  (\w+ )?KEY ", line)]
    return [line for line in lines if line not in keys] + sorted(keys)


def without_rewritten_clauses(lines: list[str]) -> list[str]:
    """The log overrides these clauses for a MySQL replica."""
    lines = [re.sub(r" (ROW_FORMAT|KEY_BLOCK_SIZE)=\w+", "", line) for line in lines]
    return with_sorted_keys([line for line in lines if not line.endswith(" SQL DATA")])


def first_difference(
    left: Contents, right: Contents, normalize: Callable[[list[str]], list[str]] = list
) -> tuple[str, str] | None:
    """Returns the lines that only one side has, or all of them if only their order differs."""
    for name in sorted(left.keys() | right.keys()):
        one, other = (normalize(side.get(name, ["missing"])) for side in (left, right))
        if one != other:
            only = [line for line in one if line not in other], [line for line in other if line not in one]
            one, other = only if any(only) else (one, other)
            return f"{name}: {one}", f"{name}: {other}"
    return None


@dataclass
class Replica:
    name: str
    source_login: Login
    source: Connection
    session: Connection
    is_mysql: bool
    # Removes what may differ from the lines of a definition.
    normalize: Callable[[list[str]], list[str]]

    def log_end(self) -> tuple[str, int]:
        last = query(self.source, "SHOW BINARY LOGS")[-1]
        return last["Log_name"], int(last["File_size"])

    def follow_from_now(self) -> None:
        (file, position), login = self.log_end(), self.source_login
        if self.is_mysql:
            start = (
                f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {login.port}, SOURCE_SSL = 1, "
                f"SOURCE_USER = '{login.user}', SOURCE_PASSWORD = '{login.password}', SOURCE_LOG_FILE = '{file}', "
                f"SOURCE_LOG_POS = {position}"
            )
        else:
            account = f"{login.port}, '{login.user}', '{login.password}'"
            start = f"CALL mysql.rds_set_external_source('127.0.0.1', {account}, '{file}', {position}, 1)"
        query(self.session, f"STOP REPLICA; {start}; START REPLICA")

    def catch_up(self) -> Difference | None:
        """If the replica stops, it skips to the end of the log."""
        end, deadline = self.log_end(), time.monotonic() + CATCH_UP_SECONDS
        while True:
            [status] = query(self.session, "SHOW REPLICA STATUS")
            if (status["Relay_Source_Log_File"], int(status["Exec_Source_Log_Pos"])) >= end:
                return None
            if int(status["Last_SQL_Errno"]):
                self.follow_from_now()
                side = "mysql" if self.is_mysql else "borealis"
                found = f"{self.name} stops with {status['Last_SQL_Errno']}"
                return Difference(found, **{side: status["Last_SQL_Error"]})
            if time.monotonic() > deadline:
                raise SystemExit(f"{self.name} does not catch up: {status}")
            time.sleep(0.01)

    def compare(self) -> Difference | None:
        for what, read, normalize in (("rows", rows, list), ("definitions", definitions, self.normalize)):
            if found := first_difference(read(self.source), read(self.session), normalize):
                mysql, borealis = found[::-1] if self.is_mysql else found
                return Difference(f"{self.name} has other {what}", mysql=mysql, borealis=borealis)
        return None


@dataclass
class Topology:
    # The sessions that run migrations on MySQL and on Borealis.
    sessions: list[Connection]
    # The sessions that read their results.
    observers: list[Connection]
    replicas: list[Replica]
    # Whether MySQL has refused the last statement.
    is_refused: bool = False

    def reset(self) -> None:
        """Empties the database everywhere."""
        for replica in self.replicas:
            replica.catch_up()
        for session in self.sessions:
            query(session, RESET)

    def run(self, sql: str) -> Difference | None:
        """Runs statements on both sources, and waits for the replicas."""
        mysql, borealis = (outcome(session, sql) for session in self.sessions)
        self.is_refused = mysql != ["ok"]
        stops = [replica.catch_up() for replica in self.replicas]
        found = observation_difference(mysql, borealis)
        direct = Difference(found, mysql=mysql[0], borealis=borealis[0]) if found else None
        return next(filter(None, (*stops, direct)), None)

    def compare(self) -> Difference | None:
        """Compares the definitions of the two sources, and each replica with its source."""
        mysql, borealis = map(definitions, self.observers)
        if found := first_difference(mysql, borealis, with_sorted_keys):
            return Difference("other definitions", mysql=found[0], borealis=found[1])
        return next(filter(None, (replica.compare() for replica in self.replicas)), None)


@contextmanager
def topology(version: str) -> Iterator[Topology]:
    home = mysql_home(KEPT, version)
    with tempfile.TemporaryDirectory(prefix="borealis-compat.") as name, ExitStack() as stack:

        def start_mysql(number: int) -> Login:
            # Without worker threads, the status names the statement that has failed.
            options = (f"--server-id={number}", "--sync-binlog=0", "--replica-parallel-workers=0")
            stack.callback((server := MySql(home, Path(name, f"mysql-{number}"), options)).stop)
            return server.login

        def start_borealis(role: str) -> Login:
            cluster = Borealis(Path(name, role), parameters={"binlog_format": "ROW"}, is_small=True, version=version)
            stack.callback(cluster.stop)
            return cluster.login

        mysql, borealis = start_mysql(101), start_borealis("source")
        replicas = [
            Replica(title, source, connect(source), connect(login), is_mysql, normalize)
            for title, source, login, is_mysql, normalize in (
                ("Borealis after MySQL", mysql, start_borealis("inbound"), False, with_sorted_keys),
                ("MySQL after Borealis", borealis, start_mysql(102), True, without_rewritten_clauses),
                ("Borealis after Borealis", borealis, start_borealis("green"), False, list),
            )
        ]
        for replica in replicas:
            replica.follow_from_now()
        yield Topology([connect(mysql), connect(borealis)], [connect(mysql), connect(borealis)], replicas)
