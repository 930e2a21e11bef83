"""A client that retries conflicts, moves to another writer after a failure, and returns when the writer recovers."""

import contextlib
import random
import threading
import time
from typing import TYPE_CHECKING

import pymysql
from progress import Progress, log

if TYPE_CHECKING:
    from collections.abc import Callable

    from connections import Cluster
    from pymysql.cursors import Cursor

# A frozen writer never replies, and a writer that is cut off from storage can take 20 s to report an error. This
# timeout is what detects both. Choose a value well above the time of your slowest statement.
TIMEOUT_SECONDS = 1.0
RETRY_SECONDS = 60
HEALTH_CHECK_INTERVAL_SECONDS = 1
CONFLICT = 1213
WRITER_ERRORS = {
    *(1040, 1053, 2003),  # The writer accepts no connection.
    *(1030, 1180),  # The writer has lost contact with the storage nodes.
    *(1290, 1792, 1836),  # The writer has become a replica.
    *(2006, 2013, 3024),  # There was no reply in time. After COMMIT, the outcome is unknown.
}


class WriterHealth:
    """Tracks which writers have failed. All threads share it, and no order has to wait for a health check."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.failed: set[str] = set()
        self.lock = threading.Lock()

    def choose(self, preferred: str, current: str) -> str:
        with self.lock:
            available = [address for address in self.cluster.writers if address not in self.failed]
        for address in (preferred, current):
            if address in available:
                return address
        # If all writers have failed, keep trying them. This is the normal case during a single-master failover.
        return random.choice(available or self.cluster.writers)

    def report_failure(self, address: str, code: int) -> None:
        with self.lock:
            if address in self.failed:
                return
            self.failed.add(address)
        log(f"{self.cluster.instance_names[address]} is unavailable (error {code})")
        threading.Thread(target=self.wait_for_recovery, args=(address,), daemon=True).start()

    def wait_for_recovery(self, address: str) -> None:
        while not self.can_commit(address):
            time.sleep(HEALTH_CHECK_INTERVAL_SECONDS)
        log(f"{self.cluster.instance_names[address]} is available")
        with self.lock:
            self.failed.remove(address)

    def can_commit(self, address: str) -> bool:
        """Only a write proves recovery: a replica or an isolated writer still accepts connections."""
        with contextlib.suppress(pymysql.Error), self.cluster.connect(address, TIMEOUT_SECONDS) as connection:
            connection.cursor().execute(
                "INSERT INTO health_checks VALUES (%s, 1) ON DUPLICATE KEY UPDATE checks = checks + 1", (address,)
            )
            connection.commit()
            return True
        return False


class CorrectClient:
    """The connection of one thread. It uses its preferred writer whenever that writer is available."""

    def __init__(
        self, health: WriterHealth, preferred: str, progress: Progress, timeout_seconds: float = TIMEOUT_SECONDS
    ) -> None:
        self.health, self.progress, self.timeout_seconds = health, progress, timeout_seconds
        self.preferred = self.address = preferred
        self.connection: pymysql.Connection | None = None

    def run[Result](self, transaction: Callable[[Cursor], Result]) -> Result:
        """Repeat the whole transaction until it commits. It must be idempotent, because a failed COMMIT may succeed."""
        deadline = time.monotonic() + RETRY_SECONDS
        backoff_seconds = 0.01
        while True:
            try:
                return self.attempt(transaction)
            except pymysql.Error as error:
                code = error.args[0]
                if code == CONFLICT:  # The server has rolled the transaction back, and the connection is still usable.
                    self.progress.record_conflict()
                else:
                    self.disconnect()
                    if code not in WRITER_ERRORS:
                        raise
                    self.health.report_failure(self.address, code)
                if time.monotonic() > deadline:
                    raise
            # A random delay keeps two transactions from conflicting with each other in every attempt.
            time.sleep(random.uniform(0, backoff_seconds))
            backoff_seconds = min(2 * backoff_seconds, 0.2)

    def attempt[Result](self, transaction: Callable[[Cursor], Result]) -> Result:
        address = self.health.choose(self.preferred, self.address)
        if address != self.address or not self.connection:
            self.disconnect()
            self.address = address
            self.connection = self.health.cluster.connect(address, self.timeout_seconds)
        result = transaction(self.connection.cursor())
        self.connection.commit()
        return result

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None
