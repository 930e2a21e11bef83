"""Small programs on PyMySQL for races, reads, later transactions and test suites. Usage: ledger.py PROGRAM [fixed]"""

import contextlib
import os
import sys
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any
from urllib.parse import urlparse

import pymysql

IS_FIXED = sys.argv[2:] == ["fixed"]
LOCK = " FOR UPDATE" if IS_FIXED else ""
WRITERS = os.environ["DATABASE_WRITER_URLS"].split(",")
Query = Callable[..., Any]


def connect(url: str) -> pymysql.Connection:
    parts = urlparse(url)
    return pymysql.connect(
        host=parts.hostname or "",
        port=parts.port or 3306,
        user=parts.username,
        password=os.environ["MYSQL_PWD"],
        database=parts.path[1:],
        read_timeout=5,
    )


def query(connection: pymysql.Connection, statement: str, *values: object) -> Any:
    cursor = connection.cursor()
    cursor.execute(statement, values)
    return cursor.fetchall()


def transact(work: Callable[[Query], Any], url: str = WRITERS[0], attempts: int = 50) -> Any:
    for _ in range(attempts):
        with contextlib.suppress(pymysql.OperationalError, pymysql.InterfaceError), connect(url) as connection:
            result = work(partial(query, connection))
            connection.commit()
            return result
        time.sleep(0.1)
    raise TimeoutError


def commit(statement: str, *values: object, attempts: int = 50) -> Any:
    return transact(lambda sql: sql(statement, *values), attempts=attempts)


def in_threads(work: Callable[[int, Query], None]) -> None:
    with ThreadPoolExecutor(3) as threads:
        list(threads.map(lambda number: transact(partial(work, number), WRITERS[number % len(WRITERS)]), range(3)))


def deposit(number: int, sql: Query) -> None:
    ((balance,),) = sql(f"SELECT balance FROM accounts WHERE id = 1{LOCK}")
    sql("UPDATE accounts SET balance = %s WHERE id = 1", balance + 10**number)


def number_ticket(number: int, sql: Query) -> None:
    """Which thread gets which seat depends on their order."""
    ((last,),) = sql(f"SELECT COALESCE(MAX(seat), 0) FROM tickets{LOCK}")
    sql("INSERT INTO tickets (bookingId, seat, createdAt) VALUES (%s, %s, NOW())", number, last + 1)


def overdraw(number: int, sql: Query) -> None:
    """The accounts share one overdraft."""
    if sum(balance for (balance,) in sql(f"SELECT balance FROM accounts{LOCK}")) >= 0:
        sql("UPDATE accounts SET balance = balance - 50 WHERE id = %s", 1 + number % 2)


def restock() -> None:
    try:
        ((stock,),) = commit("SELECT stock FROM products", attempts=50 if IS_FIXED else 1)
    except TimeoutError:
        stock = 0
    commit("UPDATE products SET stock = %s", stock + 5)


def import_chunks() -> None:
    chunk = 0
    while chunk < 3:
        try:
            commit("INSERT INTO tickets (seat) VALUES (%s)", chunk, attempts=1)
            chunk += 1
        except TimeoutError:
            chunk = chunk if IS_FIXED else 0


def report() -> None:
    """Copies a number from a replica. Without the fix, it does not connect again."""
    reader = os.environ["DATABASE_READER_URL"]
    commit("UPDATE accounts SET balance = 1 WHERE id = 1")
    ((stock,),) = transact(lambda sql: sql("SELECT stock FROM products"), reader, attempts=50 if IS_FIXED else 1)
    commit("UPDATE accounts SET balance = %s WHERE id = 2", stock)


def suite() -> None:
    """A test suite with its own database, which it drops."""
    for statement in ["DATABASE suite", "TABLE suite.migrations (n INT)", "TABLE suite.payments (k CHAR(36) UNIQUE)"]:
        commit(f"CREATE {statement}")
    commit("INSERT INTO suite.migrations VALUES (1)", attempts=1)
    key = uuid.uuid4()
    transact(lambda sql: sql("INSERT IGNORE INTO suite.payments VALUES (%s)", str(key if IS_FIXED else uuid.uuid4())))
    payments = commit("SELECT k FROM suite.payments")
    commit("DROP DATABASE suite")
    sys.exit(len(payments) != 1)


PROGRAMS: dict[str, Callable[[], None]] = {
    "lost-update": partial(in_threads, deposit),
    "next-number": partial(in_threads, number_ticket),
    "write-skew": partial(in_threads, overdraw),
    "failed-read": restock,
    "restarts-import": import_chunks,
    "one-replica": report,
    "suite": suite,
}
PROGRAMS[sys.argv[1]]()
