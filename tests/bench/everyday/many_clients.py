"""Workloads with many connections."""

import secrets
from dataclasses import replace
from typing import TYPE_CHECKING

from many_tables import create_table
from pymysql import Connection
from server import Server, Step, execute, fresh_database

if TYPE_CHECKING:
    from collections.abc import Iterator


def connect(server: Server) -> Iterator[Step]:
    """200 requests that each connect, run three statements and disconnect, as PHP does."""
    connection, password = fresh_database(server, "wl_connect"), secrets.token_hex(8)
    execute(
        connection,
        create_table(0),
        "INSERT INTO t0 (code) VALUES ('a')",
        "DROP USER IF EXISTS wl_user",
        f"CREATE USER wl_user IDENTIFIED BY '{password}'",
        "GRANT ALL ON wl_connect.* TO wl_user",
    )

    def requests(count: int) -> None:
        for _ in range(count):
            with replace(server, user="wl_user", password=password).connect("wl_connect") as own:
                execute(own, "SELECT * FROM t0 WHERE id = 1", "SELECT COUNT(*) FROM t0 WHERE code = 'a'")

    requests(1)
    yield Step("connect, query, disconnect", lambda: requests(int(200 * server.scale)))
    execute(connection, "DROP USER wl_user", "DROP DATABASE wl_connect")


def connections(server: Server) -> Iterator[Step]:
    """100 open connections."""
    admin = fresh_database(server, "wl_pool")
    pool = list[Connection]()
    execute(admin, *map(create_table, range(10)))
    selects = [f"SELECT * FROM t{n} WHERE id = 1" for n in range(10)]
    yield Step("open", lambda: pool.extend(server.connect("wl_pool") for _ in range(int(100 * server.scale))))

    def query_all() -> None:
        for own in pool:
            execute(own, *selects)

    yield Step("10 queries on each", query_all)
    for own in pool:
        own.close()
    execute(admin, "DROP DATABASE wl_pool")
