"""Cause a write conflict between two instances of a multi-master cluster, and retry the transaction that fails.

The administrator's password is read from MYSQL_PWD.
"""

import argparse
import os
import random
import time
from typing import TYPE_CHECKING

import pymysql

if TYPE_CHECKING:
    from collections.abc import Callable

CONFLICT = 1213
MAX_ATTEMPTS = 5


def connect(endpoint: str) -> pymysql.Connection:
    host, _, port = endpoint.partition(":")
    password = os.environ["MYSQL_PWD"]
    return pymysql.connect(
        host=host, port=int(port or 3306), user="admin", password=password, database="app", autocommit=True
    )


def log(connection: pymysql.Connection, message: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT @@aurora_server_id")
        print(f"{cursor.fetchone()[0]}: {message}")


def sell(connection: pymysql.Connection, amount: int) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT quantity FROM stock WHERE id = 1 FOR UPDATE")
        (quantity,) = cursor.fetchone()
        cursor.execute("UPDATE stock SET quantity = %s WHERE id = 1", (quantity - amount,))
    log(connection, f"sells {amount}, stock goes from {quantity} to {quantity - amount}")


def run_transaction(connection: pymysql.Connection, body: Callable[[int], None]) -> None:
    """Run `body` in a transaction, and repeat the whole transaction after a conflict."""
    for attempt in range(1, MAX_ATTEMPTS + 1):
        try:
            connection.begin()
            body(attempt)
            connection.commit()
        except pymysql.OperationalError as error:
            if error.args[0] != CONFLICT or attempt == MAX_ATTEMPTS:
                raise
            log(connection, f"error {CONFLICT}, rolled back, retrying")
            time.sleep(random.uniform(0, 0.01 * 2**attempt))
        else:
            log(connection, "committed")
            return


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("endpoints", nargs=2, metavar="HOST:PORT")
    endpoints = parser.parse_args().endpoints
    if "MYSQL_PWD" not in os.environ:
        parser.error("set MYSQL_PWD to the administrator's password")
    first, second = map(connect, endpoints)
    with first.cursor() as cursor:
        cursor.execute("CREATE TABLE IF NOT EXISTS stock (id INT PRIMARY KEY, quantity INT NOT NULL)")
        cursor.execute("REPLACE INTO stock VALUES (1, 10)")

    def sell_with_competition(attempt: int) -> None:
        sell(first, 1)
        if attempt == 1:
            # Force a conflict: the second instance changes the same row before the first instance commits.
            run_transaction(second, lambda _attempt: sell(second, 2))

    run_transaction(first, sell_with_competition)
    with second.cursor() as cursor:
        cursor.execute("SELECT quantity FROM stock WHERE id = 1")
        print(f"Final stock: {cursor.fetchone()[0]}")


if __name__ == "__main__":
    main()
