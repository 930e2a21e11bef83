"""The database of one pytest process, and the handle that a test gets for it.

Each process has its own cluster, so even a failover cannot reach another worker's test.
"""

import time
import warnings
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from borealis_db.dump import load_database
from borealis_db.endpoints import BorealisError, Session, quote_name

if TYPE_CHECKING:
    from borealis_db.cluster import Cluster

TEMPLATE = "borealis_template"
SETTINGS = "lock_wait_timeout = 2"
CLIENTS = "SELECT id FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND command <> 'Daemon'"
BUSY_CLIENTS = f"{CLIENTS} AND command <> 'Sleep'"
CLIENTS_IN_TRANSACTION = f"{CLIENTS} AND id IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx)"
UNKNOWN_DATABASE, UNKNOWN_THREAD, NOT_A_COPY, LOCK_WAIT_TIMEOUT, UNKNOWN_ROUTINE = 1049, 1094, 1105, 1205, 1305
READ_ONLY = 1290
STATEMENT_TIMEOUT_SECONDS = 2
RECOVERY_TIMEOUT_SECONDS = 60
POLL_INTERVAL_SECONDS = 0.005


class WorkerDatabase:
    def __init__(self, cluster: Cluster, statements: list[str], *, has_stale_reader: bool) -> None:
        self.endpoints = cluster.endpoints
        self.name = quote_name(self.endpoints.writer.database)
        self._cluster, self._has_stale_reader, self._is_reader_held = cluster, has_stale_reader, False
        # The reader endpoint leads to only one replica at a time, so each instance gets its own session.
        status = cluster.status()
        self._is_multi_master = status["mode"] == "MultiMaster"
        self._sessions = [
            Session(replace(self.endpoints.writer, port=instance["port"]), SETTINGS) for instance in status["instances"]
        ]
        self._writers: list[Session] = []
        # Whether an instance has restarted or changed its role since the reader was last prepared.
        self._has_recovered = False
        self._find_roles()
        try:
            load_database(self.endpoints.writer, TEMPLATE, statements)
        except BorealisError as error:
            if error.code != UNKNOWN_ROUTINE:
                raise
            # A view names a function with its database, so the function must exist there too.
            for name in (self.endpoints.writer.database, TEMPLATE):
                load_database(self.endpoints.writer, name, statements)
        self._copy_template()
        self.prepare_reader()

    def close(self) -> None:
        for session in self._sessions:
            session.close()

    def reset(self) -> None:
        self._find_roles()
        killed = 0
        for session in self._sessions:
            # A statement whose client has timed out could still commit, and an old snapshot has an earlier test's rows.
            running = wait_until_gone(session, BUSY_CLIENTS, session.column(BUSY_CLIENTS), STATEMENT_TIMEOUT_SECONDS)
            killed += kill_connections(session, running + session.column(CLIENTS_IN_TRANSACTION))
        try:
            self._writers[0].query(f"RESET DATABASE {self.name}")
        except BorealisError as error:
            if error.code not in (LOCK_WAIT_TIMEOUT, UNKNOWN_DATABASE, NOT_A_COPY):
                raise
            if error.code == LOCK_WAIT_TIMEOUT:
                killed += self._kill_clients_of_writers()
            self._copy_template()
        self.prepare_reader()
        if killed:
            message = f"Borealis closed {killed} connection(s), because an earlier test left a transaction or lock open"
            warnings.warn(message, RuntimeWarning, stacklevel=1)

    def prepare_reader(self) -> None:
        """Lets the replicas catch up, so that no test reads the data of the previous one."""
        self.set_reader_held(is_held=self._has_stale_reader)

    def set_reader_held(self, *, is_held: bool) -> None:
        self._find_roles()
        if is_held:
            self._require_replica("a stale reader")
        if self._has_recovered and self._replicas:
            # Connections through the reader endpoint may now be on the writer, where no test could hold their reads.
            self._kill_clients_of_writers()
        self._has_recovered = False
        hold = f"SIMULATE STALE READS IN DATABASE {self.name} FOR INTERVAL 1 HOUR"
        for replica in self._replicas:
            replica.query(f"ALTER SYSTEM {hold if is_held else f'END STALE READS IN DATABASE {self.name}'}")
        self._is_reader_held = is_held

    def add_rule(self, rule: str) -> None:
        self._query_writer(f"ALTER SYSTEM SIMULATE {rule}")

    def end_rules(self) -> list[str]:
        """Returns the rules that never fired."""
        return [rule for rule, hits, *_ in self._query_writer("ALTER SYSTEM END SIMULATION") if hits == "0"]

    def fail_over(self) -> None:
        self._find_roles()
        self._require_replica("a failover")
        self._cluster.playground("failover")
        self.set_reader_held(is_held=self._is_reader_held)

    def _require_replica(self, purpose: str) -> None:
        if not self._replicas:
            raise BorealisError(f"{purpose} needs a single-master cluster with at least two instances")

    def _query_writer(self, statement: str) -> list[tuple[Any, ...]]:
        """A writer that has stepped down refuses writes before it reports its new role and closes its connections."""
        deadline = time.monotonic() + RECOVERY_TIMEOUT_SECONDS
        self._find_roles()
        while True:
            writer = self._writers[0]
            try:
                return writer.query(statement)
            except BorealisError as error:
                self._find_roles()
                has_stepped_down = error.code == READ_ONLY or writer not in self._writers
                if not has_stepped_down or time.monotonic() > deadline:
                    raise
            time.sleep(POLL_INTERVAL_SECONDS)

    def _copy_template(self) -> None:
        self._writers[0].query(f"DROP DATABASE IF EXISTS {self.name}")
        self._writers[0].query(f"CREATE DATABASE {self.name} FROM TEMPLATE {TEMPLATE}")

    def _kill_clients_of_writers(self) -> int:
        return sum(kill_connections(writer, writer.column(CLIENTS)) for writer in self._writers)

    def _find_roles(self) -> None:
        """Waits until all instances answer and the endpoints lead to their roles. A fault may have restarted them."""
        deadline = time.monotonic() + RECOVERY_TIMEOUT_SECONDS
        while True:
            try:
                return self._read_roles()
            except BorealisError as error:
                self._has_recovered = True
                if time.monotonic() > deadline:
                    raise BorealisError(
                        f"the cluster is not ready after {RECOVERY_TIMEOUT_SECONDS} s: {error}"
                    ) from None
            time.sleep(POLL_INTERVAL_SECONDS)

    def _read_roles(self) -> None:
        writers = [session for session in self._sessions if is_writer(session)]
        if len(writers) != (len(self._sessions) if self._is_multi_master else 1):
            raise BorealisError(f"it has {len(writers)} writers")
        self._has_recovered |= self._writers not in ([], writers)
        self._writers, self._replicas = writers, [session for session in self._sessions if session not in writers]
        if self._has_recovered and self._replicas:
            for endpoint in (self.endpoints.writer, self.endpoints.reader):
                with closing(Session(endpoint, SETTINGS)) as session:
                    if is_writer(session) != (endpoint == self.endpoints.writer):
                        raise BorealisError(f"port {endpoint.port} leads to an instance with another role")


def is_writer(session: Session) -> bool:
    return session.column("SELECT @@innodb_read_only") == ["0"]


def wait_until_gone(session: Session, query: str, connection_ids: list[str], seconds: float) -> list[str]:
    """Returns the connections that the query has selected for the whole time."""
    deadline = time.monotonic() + seconds
    while connection_ids and time.monotonic() < deadline:
        time.sleep(POLL_INTERVAL_SECONDS)
        connection_ids = [found for found in session.column(query) if found in connection_ids]
    return connection_ids


def kill_connections(session: Session, connection_ids: list[str]) -> int:
    """Returns the number of connections once they have closed."""
    for connection_id in connection_ids:
        try:
            session.query(f"KILL {connection_id}")
        except BorealisError as error:
            if error.code != UNKNOWN_THREAD:
                raise
    if left := wait_until_gone(session, CLIENTS, connection_ids, RECOVERY_TIMEOUT_SECONDS):
        raise BorealisError(f"connection {left[0]} is still open {RECOVERY_TIMEOUT_SECONDS} s after KILL")
    return len(set(connection_ids))


class Borealis:
    """One test's database and faults. The test fails if a fault that it has asked for never fires."""

    def __init__(self, database: WorkerDatabase) -> None:
        self._database = database
        self.writer = database.endpoints.writer
        self.reader = database.endpoints.reader
        self.writers = database.endpoints.writers

    def lose_commit_reply(self, *, table: str | None = None, times: int = 1) -> None:
        """The next commit succeeds, but its connection closes before the reply."""
        self.simulate("DISCONNECT AFTER COMMIT", table=table, times=times)

    def cause_conflict(self, *, table: str | None = None, times: int = 1) -> None:
        """The next commit is rolled back with error 1213."""
        self.simulate("ERROR 1213 BEFORE COMMIT", table=table, times=times)

    def simulate(self, fault: str, *, table: str | None = None, times: int = 1) -> None:
        """Adds any fault rule, such as `ERROR 1205 BEFORE WRITE`."""
        scope = f"ON {self._database.name}.{quote_name(table)}" if table else f"IN DATABASE {self._database.name}"
        self._database.add_rule(f"{fault} {scope} TIMES {times}")

    def hold_reader(self) -> None:
        """The reader sees all commits so far, and no later ones."""
        self._database.set_reader_held(is_held=True)

    def release_reader(self) -> None:
        """The reader sees all commits so far, and follows the writer again."""
        self._database.set_reader_held(is_held=False)

    def fail_over(self) -> None:
        """Promotes a replica, and closes its connections and the old writer's. A held reader is held again."""
        self._database.fail_over()
