"""Insert rows until Ctrl-C, reconnecting after failures, and then check that no acknowledged row was lost.

Pass the cluster endpoint of a single-master cluster, or all instance endpoints of a multi-master cluster.
The administrator's password is read from MYSQL_PWD.
"""

import argparse
import itertools
import os
import signal
import sys
import time
import uuid

import pymysql

DUPLICATE_KEY = 1062
# Storage is unavailable, conflict, read-only instance, three connection errors, and unknown commit outcome.
RETRYABLE_ERRORS = {1030, 1053, 1213, 1290, 1836, 2003, 2006, 2013, 3024}
RETRY_SECONDS = 60


class Client:
    """A connection that moves to the next endpoint after a failure."""

    def __init__(self, endpoints: list[str]) -> None:
        self.endpoints = itertools.cycle(endpoints)
        self.connection: pymysql.Connection | None = None

    def connect(self) -> pymysql.Connection:
        host, _, port = next(self.endpoints).partition(":")
        connection = pymysql.connect(
            host=host,
            port=int(port or 3306),
            user="admin",
            password=os.environ["MYSQL_PWD"],
            database="app",
            autocommit=True,
            # Without timeouts, a frozen instance would block the client indefinitely.
            connect_timeout=2,
            read_timeout=5,
        )
        with connection.cursor() as cursor:
            cursor.execute("SELECT @@aurora_server_id")
            print(f"Connected to {cursor.fetchone()[0]}", flush=True)
        return connection

    def execute(self, statement: str, *parameters: str) -> list[tuple[str, ...]]:
        """Run a statement until it succeeds. The statement must be safe to repeat."""
        started = time.monotonic()
        failed = False
        while True:
            try:
                self.connection = self.connection or self.connect()
                with self.connection.cursor() as cursor:
                    cursor.execute(statement, parameters)
                    return list(cursor.fetchall())
            except pymysql.OperationalError as error:
                if error.args[0] not in RETRYABLE_ERRORS or time.monotonic() - started > RETRY_SECONDS:
                    raise
                if not failed:
                    print(f"Error {error.args[0]}, reconnecting", flush=True)
                failed = True
                if self.connection:
                    self.connection.close()
                self.connection = None
                time.sleep(0.02)


def insert_request(client: Client, request_id: str) -> None:
    try:
        client.execute("INSERT INTO requests (id) VALUES (%s)", request_id)
    except pymysql.IntegrityError as error:
        # A duplicate key means that an earlier attempt committed, but its reply was lost.
        if error.args[0] != DUPLICATE_KEY:
            raise


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("endpoints", nargs="+", metavar="HOST:PORT")
    client = Client(parser.parse_args().endpoints)
    if "MYSQL_PWD" not in os.environ:
        parser.error("set MYSQL_PWD to the administrator's password")
    interrupts: list[int] = []
    client.execute("CREATE TABLE IF NOT EXISTS requests (id CHAR(36) PRIMARY KEY)")
    signal.signal(signal.SIGINT, lambda number, _frame: interrupts.append(number))
    print("Inserting rows. Press Ctrl-C to stop.", flush=True)

    acknowledged: set[str] = set()
    slowest = 0.0
    while not interrupts:
        request_id = str(uuid.uuid4())
        started = time.monotonic()
        insert_request(client, request_id)
        slowest = max(slowest, time.monotonic() - started)
        acknowledged.add(request_id)
        time.sleep(0.01)

    lost = acknowledged - {row[0] for row in client.execute("SELECT id FROM requests")}
    print(f"\nAcknowledged rows: {len(acknowledged)}")
    print(f"Lost rows: {len(lost)}")
    print(f"Slowest insert, including retries: {slowest * 1000:.0f} ms")
    return 1 if lost else 0


if __name__ == "__main__":
    sys.exit(main())
