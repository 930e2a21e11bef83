"""The database of one pytest process, and the handle that a test gets for it.

Each process has its own cluster, so even a failover cannot reach another worker's test.
"""

import time
import warnings
from typing import TYPE_CHECKING, Any

from borealis_db.dump import load_database
from borealis_db.endpoints import BorealisError, Session, quote_name

if TYPE_CHECKING:
    from collections.abc import Callable

    from borealis_db.cluster import Cluster

UNKNOWN_DATABASE = 1049
# An instance is stopping, has stepped down or is down, or has closed the connection.
RECOVERY_ERRORS = {1053, 1290, 1836, 2003, 2006, 2013}
RECOVERY_TIMEOUT_SECONDS = 60
POLL_INTERVAL_SECONDS = 0.005


class WorkerDatabase:
    def __init__(self, cluster: Cluster, statements: list[str]) -> None:
        self.endpoints = cluster.endpoints
        self.name = quote_name(self.endpoints.writer.database)
        self._cluster = cluster
        self._writers = [Session(cluster.as_administrator(writer)) for writer in self.endpoints.writers]
        self._readers = [Session(cluster.as_administrator(self.endpoints.reader))] if cluster.has_replica else []
        if statements:
            load_database(cluster.as_administrator(self.endpoints.writer), statements)
        self.has_stale_reader = self._query("SELECT @@borealis_reader") == [("STALE",)]
        self._alter_system("SAVE BASELINE")
        self._alter_system("SYNC READER")

    def close(self) -> None:
        for session in self._writers + self._readers:
            session.close()

    def begin_test(self) -> None:
        self._wait_for_endpoints()
        self._alter_system("BEGIN TEST")
        for *_, message in self._query("SHOW WARNINGS"):
            warnings.warn(f"Borealis: {message}", RuntimeWarning, stacklevel=1)

    def end_test(self) -> None:
        """Ends the rules, and fails if one has never fired."""
        self._alter_system("END TEST")

    def sync_stale_reader(self) -> None:
        """Shows a stale reader what the fixtures have written."""
        try:
            if self.has_stale_reader:
                self._alter_system("SYNC READER")
        except BorealisError as error:
            # Only the next reset restores a database that a test has dropped.
            if error.code != UNKNOWN_DATABASE:
                raise

    def has_stale_read(self) -> bool:
        return self._query("SHOW GLOBAL STATUS LIKE 'Borealis_stale_reader_used'")[0][1:] == ("ON",)

    def hold_reader(self) -> None:
        self._require_replica("a held reader")
        self._alter_system("HOLD READER")

    def release_reader(self) -> None:
        self._alter_system("RELEASE READER")

    def add_rule(self, rule: str) -> None:
        self._query(f"ALTER SYSTEM SIMULATE {rule}")

    def fail_over(self) -> None:
        self._require_replica("a failover")
        self._wait_for_endpoints()
        self._cluster.playground("failover")
        self._wait_for_endpoints()

    def _require_replica(self, purpose: str) -> None:
        if not self._readers:
            raise BorealisError(f"{purpose} needs a single-master cluster with at least two instances")

    def _alter_system(self, step: str) -> None:
        self._query(f"ALTER SYSTEM {step} IN DATABASE {self.name}")

    def _query(self, statement: str) -> list[tuple[Any, ...]]:
        return query_after_recovery(self._writers[0], statement, lambda _: True)

    def _wait_for_endpoints(self) -> None:
        """Waits until each endpoint leads to an instance with its role. A fault may have restarted them."""
        for session in self._writers + self._readers:
            is_read_only = [(str(int(session in self._readers)),)]
            query_after_recovery(session, "SELECT @@innodb_read_only", is_read_only.__eq__)


def query_after_recovery(
    session: Session, statement: str, is_expected: Callable[[list[tuple[Any, ...]]], bool]
) -> list[tuple[Any, ...]]:
    deadline = time.monotonic() + RECOVERY_TIMEOUT_SECONDS
    while True:
        try:
            if is_expected(rows := session.query(statement)):
                return rows
            problem = "an endpoint leads to an instance with another role"
        except BorealisError as error:
            if error.code not in RECOVERY_ERRORS:
                raise
            problem = str(error)
        if time.monotonic() > deadline:
            raise BorealisError(f"the cluster is not ready after {RECOVERY_TIMEOUT_SECONDS} s: {problem}")
        session.close()
        time.sleep(POLL_INTERVAL_SECONDS)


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
        self._database.hold_reader()

    def release_reader(self) -> None:
        """The reader sees all commits so far, and follows the writer again."""
        self._database.release_reader()

    def fail_over(self) -> None:
        """Promotes a replica, and closes its connections and the old writer's. A held reader stays as it is."""
        self._database.fail_over()
