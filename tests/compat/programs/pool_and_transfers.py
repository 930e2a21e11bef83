"""A pool of connections, and transfers between accounts, while the writer hands over.

usage: python3 pool_and_transfers.py PORT USER PASSWORD [COMMAND …]

The command makes the cluster fail over. After that everybody writes again by himself, no acknowledged row is missing, and
each transaction has happened as a whole or not at all, never twice. A server without one says the same.

What happened to people: pools kept connections to the old writer, which refused every write for hours (mysql2#2050,
HikariCP#1971, laravel#33933), and drivers that connected again in the middle of a transaction booked half of it
(mysql2-aurora PR 10, sqlalchemy#5657).
"""

import logging
import random
import subprocess
import sys
import threading
import time
import uuid
from typing import TYPE_CHECKING

from sqlalchemy import URL, Connection, Engine, create_engine, exc, text

if TYPE_CHECKING:
    from collections.abc import Callable

THREADS, ACCOUNTS, BALANCE, LONG = 6, 20, 1000, 500
# Each thread writes this often without any thread failing, before and after the failover.
WRITES = 30
TIMEOUT_SECONDS = 120
LOCK_TIMEOUT, DEADLOCK = 1205, 1213
MISSING = "SELECT COUNT(*) FROM (SELECT balance, id FROM account) a WHERE balance <> :balance + (SELECT IFNULL(SUM(amount), 0) FROM booking WHERE target = a.id) - (SELECT IFNULL(SUM(amount), 0) FROM booking WHERE source = a.id)"


class Clients:
    """Threads that write until they are stopped, and their results."""

    def __init__(self, engine: Engine, stopped: threading.Event) -> None:
        self.engine, self.stopped = engine, stopped
        self.acknowledged: set[str] = set()
        self.asked: set[str] = set()
        # Each thread's writes since the last failure of any thread.
        self.writes = [0] * THREADS

    def work(self, thread: int, write: Callable[[Connection, str], None]) -> None:
        while not self.stopped.is_set():
            key = str(uuid.uuid4())
            self.asked.add(key)
            try:
                with self.engine.begin() as connection:
                    write(connection, key)
                self.acknowledged.add(key)
                self.writes[thread] += 1
            except exc.DBAPIError as error:
                # One that has lost to another is tried again.
                if error.orig is None or error.orig.args[0] not in (LOCK_TIMEOUT, DEADLOCK):
                    self.writes = [0] * THREADS
            time.sleep(0.02)


def keep_writing(*groups: Clients) -> bool:
    """Waits until every thread has written repeatedly without a failure."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    for clients in groups:
        clients.writes = [0] * THREADS
    while any(min(clients.writes) < WRITES for clients in groups):
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


def insert(connection: Connection, key: str) -> None:
    connection.execute(text("INSERT INTO seen VALUES (:key)"), {"key": key})


def transfer(connection: Connection, key: str) -> None:
    source, target = random.sample(range(ACCOUNTS), 2)
    booking = {"key": key, "amount": random.randrange(1, 50), "source": source, "target": target}
    connection.execute(text("UPDATE account SET balance = balance - :amount WHERE id = :source"), booking)
    connection.execute(text("INSERT INTO booking VALUES (:key, :amount, :source, :target)"), booking)
    connection.execute(text("UPDATE account SET balance = balance + :amount WHERE id = :target"), booking)


def long_transaction(engine: Engine, failed_over: threading.Event) -> None:
    """Is open while the writer changes."""
    try:
        with engine.begin() as connection:
            for number in range(LONG):
                connection.execute(text("INSERT INTO batch VALUES (:number)"), {"number": number})
            failed_over.wait()
            connection.execute(text("INSERT INTO batch VALUES (:number)"), {"number": LONG})
    except exc.SQLAlchemyError:
        pass


def main() -> None:
    # The pool logs a traceback if the failover happens to close a connection that is being returned.
    logging.getLogger("sqlalchemy.pool").setLevel(logging.CRITICAL)
    port, user, password, *failover = sys.argv[1:]
    address = URL.create("mysql+pymysql", user, password, "127.0.0.1", int(port))
    with create_engine(address).begin() as connection:
        for statement in ("DROP DATABASE IF EXISTS q_failover", "CREATE DATABASE q_failover"):
            connection.execute(text(statement))
    # As most pools are set up: nobody asks a connection whether it still lives.
    engine = create_engine(
        address.set(database="q_failover"),
        pool_size=2 * THREADS + 1,
        max_overflow=0,
        connect_args={"connect_timeout": 3, "read_timeout": 10},
    )
    with engine.begin() as connection:
        connection.execute(text("CREATE TABLE seen (id CHAR(36) PRIMARY KEY)"))
        connection.execute(text("CREATE TABLE batch (id INT PRIMARY KEY)"))
        connection.execute(text("CREATE TABLE account (id INT PRIMARY KEY, balance INT NOT NULL)"))
        connection.execute(text("CREATE TABLE booking (id CHAR(36) PRIMARY KEY, amount INT, source INT, target INT)"))
        accounts = [{"id": number, "balance": BALANCE} for number in range(ACCOUNTS)]
        connection.execute(text("INSERT INTO account VALUES (:id, :balance)"), accounts)
    failed_over, stopped = threading.Event(), threading.Event()
    pool, transfers = Clients(engine, stopped), Clients(engine, stopped)
    threads = [threading.Thread(target=long_transaction, args=(engine, failed_over))]
    for number in range(THREADS):
        threads.append(threading.Thread(target=pool.work, args=(number, insert)))
        threads.append(threading.Thread(target=transfers.work, args=(number, transfer)))
    for thread in threads:
        thread.start()
    try:
        print("all threads write before the failover:", keep_writing(pool, transfers))
        if failover:
            subprocess.run(failover, check=True, stdout=subprocess.DEVNULL)
        failed_over.set()
        print("all threads write after the failover:", keep_writing(pool, transfers))
    finally:
        failed_over.set()
        stopped.set()
    for thread in threads:
        thread.join()
    with engine.connect() as connection:
        for name, table, clients in (("pool", "seen", pool), ("transfers", "booking", transfers)):
            there = set(connection.scalars(text(f"SELECT id FROM {table}")))
            print(f"{name}: {len(clients.acknowledged - there)} acknowledged and missing")
            print(f"{name}: {len(there - clients.asked)} there that nobody asked for")
        print("transfers: sum", connection.scalar(text("SELECT SUM(balance) FROM account")))
        print("transfers: accounts that do not add up", connection.scalar(text(MISSING), {"balance": BALANCE}))
        rows = connection.scalar(text("SELECT COUNT(*) FROM batch"))
        print("long transaction:", "as a whole or not at all" if rows in (0, LONG + 1) else f"{rows} rows")


if __name__ == "__main__":
    main()
