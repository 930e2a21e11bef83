"""Real clients that follow the binary log, and reconnect when their server dies."""

import json
import logging
import os
import subprocess
import threading
from abc import ABC, abstractmethod
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import pymysql
from applications import MAVEN, once
from assertions import require_equal, wait_until
from pymysql.cursors import DictCursor
from pymysqlreplication import BinLogStreamReader
from pymysqlreplication.event import GtidEvent, QueryEvent, XidEvent
from pymysqlreplication.row_event import DeleteRowsEvent, UpdateRowsEvent, WriteRowsEvent

from fixtures.paths import ROOT
from fixtures.servers import Login, MySql, mysql_home, run

from .workload import TABLES, TYPES, connect

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

Row = dict[str, Any]
Tables = dict[str, dict[int, Row]]
GTID_OPTIONS = ("--server-id=100", "--gtid-mode=ON", "--enforce-gtid-consistency", "--sync-binlog=0")
# The workload ends by adding this row to `counter`.
LAST_ID = 2
# python-mysql-replication logs every reconnection.
logging.disable(logging.WARNING)


def query(login: Login, sql: str) -> list[Row]:
    with connect(login, None) as session, session.cursor(DictCursor) as cursor:
        cursor.execute(sql)
        return list(cursor.fetchall())


def read_tables(login: Login) -> Tables:
    return {table: {row["id"]: row for row in query(login, f"SELECT * FROM app.{table}")} for table in TABLES}


def executed_gtids(login: Login) -> str:
    return str(query(login, "SELECT @@global.gtid_executed AS gtids")[0]["gtids"])


def start_replica(replica: Login, source: Login) -> None:
    query(
        replica,
        f"""CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {source.port},
        SOURCE_USER = '{source.user}', SOURCE_PASSWORD = '{source.password}', SOURCE_SSL = 1,
        SOURCE_AUTO_POSITION = 1, SOURCE_CONNECT_RETRY = 1""",
    )
    query(replica, "START REPLICA")


def mysqlbinlog(home: Path, login: Login) -> list[str | Path]:
    account = [f"--user={login.user}", f"--password={login.password}"]
    return [home / "bin/mysqlbinlog", "--no-defaults", "-R", "--raw", "-h127.0.0.1", f"-P{login.port}", *account]


class Model:
    """Applies row changes, each of which must start from the row that the previous one left."""

    def __init__(self) -> None:
        self.tables: Tables = defaultdict(dict, {table: {} for table in TABLES})

    def apply(self, table: str, before: Row | None, after: Row | None) -> None:
        if table not in TABLES:
            return
        rows = self.tables[table]
        if before:
            require_equal(before, rows.pop(before["id"], None), f"the old row in {table}")
        if after:
            require_equal(rows.get(after["id"]), None, f"the row that an insert into {table} replaces")
            rows[after["id"]] = after
        elif before and table == "parent":
            # The log omits cascades.
            children = self.tables["child"].items()
            self.tables["child"] = {key: row for key, row in children if row["parent"] != before["id"]}

    def is_complete(self) -> bool:
        return LAST_ID in self.tables["counter"]


@dataclass
class Reader(ABC):
    source: Login
    directory: Path
    cache: Path

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def require_running(self) -> None:
        """Fails with the reader's error, if it has stopped."""

    @abstractmethod
    def verify(self) -> None:
        """Waits for the end of the log, and fails unless the reader has the source's rows."""

    @abstractmethod
    def stop(self) -> None: ...


class Replica(Reader):
    def start(self) -> None:
        self.server = MySql(mysql_home(self.cache), self.directory / "mysql", GTID_OPTIONS)
        query(self.server.login, "RESET MASTER")
        start_replica(self.server.login, self.source)

    def require_running(self) -> None:
        [status] = query(self.server.login, "SHOW REPLICA STATUS")
        if "No" in (status["Replica_IO_Running"], status["Replica_SQL_Running"]):
            raise SystemExit((self.server.directory / "log").read_text()[-2000:])

    def has_caught_up(self) -> bool:
        self.require_running()
        return executed_gtids(self.server.login) == executed_gtids(self.source)

    def verify(self) -> None:
        wait_until(self.has_caught_up, "the replica")
        require_equal(read_tables(self.server.login), read_tables(self.source), "the replica")

    def stop(self) -> None:
        self.server.stop()


class RestartedReader(Reader):
    """A client that is started again whenever it exits."""

    def start(self) -> None:
        self.stopped, self.model = threading.Event(), Model()
        self.process: subprocess.Popen[bytes] | None = None
        self.task = ThreadPoolExecutor(1).submit(self.repeat)

    def repeat(self) -> None:
        while not self.stopped.wait(0.3) and not self.model.is_complete():
            self.follow()

    @abstractmethod
    def follow(self) -> None: ...

    def require_running(self) -> None:
        if self.task.done():
            self.task.result()

    def wait_for(self, condition: Callable[[], object]) -> None:
        wait_until(lambda: self.task.done() or condition(), type(self).__name__)
        self.require_running()

    def stop(self) -> None:
        self.stopped.set()
        if self.process:
            self.process.kill()


class MysqlBinlog(RestartedReader):
    """Keeps a copy of the files, which is finally replayed on a new MySQL server."""

    def files(self) -> list[Path]:
        return sorted(self.directory.glob("mysql-bin-changelog.*"))

    def follow(self) -> None:
        name = max((file.name for file in self.files()), default="mysql-bin-changelog.000001")
        command = [*mysqlbinlog(mysql_home(self.cache), self.source), "--stop-never", name]
        self.process = subprocess.Popen(command, cwd=self.directory, stderr=subprocess.DEVNULL)
        self.process.wait()

    def verify(self) -> None:
        sizes = [file["File_size"] for file in query(self.source, "SHOW BINARY LOGS")]
        self.wait_for(lambda: [file.stat().st_size for file in self.files()] == sizes)
        home = mysql_home(self.cache)
        script = subprocess.check_output([home / "bin/mysqlbinlog", "--verify-binlog-checksum", *self.files()])
        server = MySql(home, self.directory / "mysql", GTID_OPTIONS)
        try:
            subprocess.run([home / "bin/mysql", *server.client[1:]], input=script, check=True)
            require_equal(read_tables(server.login), read_tables(self.source), "the replayed files")
        finally:
            server.stop()


def decoded(value: Any) -> Any:
    if isinstance(value, dict):
        return {decoded(key): decoded(item) for key, item in value.items()}
    if isinstance(value, list):
        return [decoded(item) for item in value]
    return value.decode() if isinstance(value, bytes) else value


class PythonReader(RestartedReader):
    """Follows by file and position, and checks that the GTIDs are consecutive."""

    position, transactions = ("mysql-bin-changelog.000001", 4), 0

    def follow(self) -> None:
        login, (file, offset) = self.source, self.position
        settings = {"host": "127.0.0.1", "port": login.port, "user": login.user, "password": login.password}
        stream = BinLogStreamReader(settings, 200, resume_stream=True, blocking=True, log_file=file, log_pos=offset)
        try:
            self.read(stream)
        except pymysql.OperationalError as error:
            if error.args[0] == 1236:
                raise
        finally:
            stream.close()

    def read(self, stream: BinLogStreamReader) -> None:
        changes: list[tuple[str, Row | None, Row | None]] = []
        for event in stream:
            if isinstance(event, GtidEvent):
                require_equal(event.gno, self.transactions + 1, "the next GTID")
            elif isinstance(event, WriteRowsEvent):
                changes += [(event.table, None, row["values"]) for row in event.rows]
            elif isinstance(event, UpdateRowsEvent):
                changes += [(event.table, row["before_values"], row["after_values"]) for row in event.rows]
            elif isinstance(event, DeleteRowsEvent):
                changes += [(event.table, row["values"], None) for row in event.rows]
            elif isinstance(event, XidEvent) or (isinstance(event, QueryEvent) and event.query != "BEGIN"):
                for change in changes:
                    self.model.apply(*change)
                changes, self.position = [], (stream.log_file, stream.log_pos)
                self.transactions += 1
                if self.model.is_complete():
                    return

    def verify(self) -> None:
        self.wait_for(self.model.is_complete)
        expected = read_tables(self.source)
        # How to bring this library's values and the driver's into the same form.
        forms: dict[str, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
            "BIT": (lambda bits: int(bits, 2), int.from_bytes),
            "SET": (set, lambda text: set(text.split(","))),
            "JSON": (decoded, json.loads),
            "VARBINARY": (lambda value: value or b"", bytes),
        }
        for number, column_type in enumerate(TYPES):
            conversions = forms.get(column_type.split("(")[0], ())
            for tables, convert in zip((self.model.tables, expected), conversions, strict=False):
                for row in tables["every_type"].values():
                    row[f"c{number}"] = None if row[f"c{number}"] is None else convert(row[f"c{number}"])
        require_equal(self.model.tables, expected, "python-mysql-replication")


class Debezium(RestartedReader):
    """Runs the manual's example. Its result is compared with a second snapshot."""

    def start(self) -> None:
        self.seen: set[tuple[Any, ...]] = set()
        self.is_streaming = False
        libraries = ("dependency:copy-dependencies", f"-DoutputDirectory={self.cache}/debezium")
        once(self.cache / "debezium", lambda: run(*MAVEN, "-f", ROOT / "examples/debezium/pom.xml", *libraries))
        super().start()
        self.wait_for(lambda: self.is_streaming)

    def follow(self) -> None:
        command = ["java", "-Dfile.encoding=UTF-8", "-XX:TieredStopAtLevel=1", "-cp", f"{self.cache}/debezium/*"]
        command += ["-Dorg.slf4j.simpleLogger.logFile=System.err"]
        command += [f"{ROOT}/examples/debezium/Changes.java", f"database.port={self.source.port}"]
        command += ["bigint.unsigned.handling.mode=precise"]
        environment = os.environ | {"MYSQL_PWD": self.source.password}
        with (self.cache / "debezium.log").open("a") as log:
            process = subprocess.Popen(command, cwd=self.directory, env=environment, stdout=subprocess.PIPE, stderr=log)
        self.process = process
        for line in process.stdout or ():
            self.receive(json.loads(line))

    def receive(self, change: Row) -> None:
        source, document = change["source"], f"c{[*TYPES].index('JSON')}"
        self.is_streaming |= change["op"] != "r"
        # Debezium delivers at least once, and a consumer recognizes a repetition by its position.
        position = (source["file"], source["pos"], source["row"], change["op"])
        if change["op"] != "r" and position in self.seen:
            return
        self.seen.add(position)
        for row in filter(None, (change["before"], change["after"])):
            if row.get(document):
                row[document] = json.loads(row[document])
        self.model.apply(source["table"], change["before"], change["after"])

    def verify(self) -> None:
        self.wait_for(self.model.is_complete)
        self.stop()
        self.task.result()
        streamed, count = self.model.tables, sum(map(len, read_tables(self.source).values()))
        for state in self.directory.glob("*.dat"):
            state.unlink()
        super().start()
        self.wait_for(lambda: sum(map(len, self.model.tables.values())) == count)
        require_equal(streamed, self.model.tables, "Debezium")
