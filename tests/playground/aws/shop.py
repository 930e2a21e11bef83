"""The cluster that the tests of several clients make, as its application sees it."""

import threading
import time
from typing import TYPE_CHECKING

import boto3
import pymysql
from backends import BACKEND
from here import HERE

if TYPE_CHECKING:
    from collections.abc import Callable

RDS = boto3.client("rds", **HERE)
LOGIN = {"user": "root", "password": "secret%word", "connect_timeout": 5}
ENGINE = "aurora-mysql"


def cluster(name: str = "shop") -> dict:
    return RDS.describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]


def ask(host: str, query: str, port: int | None = None, **options: object) -> object:
    login = LOGIN | options
    with (
        BACKEND.connect(host, port or cluster()["Port"], autocommit=True, **login) as connection,
        connection.cursor() as cursor,
    ):
        cursor.execute(query)
        row = cursor.fetchone()
        return row[0] if row else None


def until(condition: Callable[[], object], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, condition
        time.sleep(0.05)


def writer(name: str = "shop") -> str | None:
    members = cluster(name)["DBClusterMembers"]
    return next((one["DBInstanceIdentifier"] for one in members if one["IsClusterWriter"]), None)


def events(source_type: str, source: str, category: str) -> list[str]:
    found = RDS.describe_events(SourceType=source_type, SourceIdentifier=source, EventCategories=[category])
    return [event["Message"] for event in found["Events"]]


class Load:
    """One client that inserts rows one after the other, and connects again when it must."""

    def __init__(self) -> None:
        self.host, self.acknowledged, self.gap, self.ended = cluster()["Endpoint"], [], 0.0, False
        self.port, self.thread = cluster()["Port"], threading.Thread(target=self.run)

    def run(self) -> None:
        number, last = 0, time.monotonic()
        while not self.ended:
            try:
                with BACKEND.connect(self.host, self.port, database="app", autocommit=True, **LOGIN) as connection:
                    while not self.ended:
                        number += 1
                        with connection.cursor() as cursor:
                            cursor.execute("INSERT INTO numbers VALUES (%s)", (number,))
                        self.acknowledged.append(number)
                        self.gap, last = max(self.gap, time.monotonic() - last), time.monotonic()
            except pymysql.err.MySQLError:
                continue


def fail_over_under_load(order: Callable[[str], object]) -> None:
    """Has a client order a failover to a reader: nothing is lost, and the events tell it in order."""
    ask(cluster()["Endpoint"], "CREATE TABLE app.numbers (number INT PRIMARY KEY)")
    load = Load()
    load.thread.start()
    try:
        until(lambda: len(load.acknowledged) > 100)
        to = next(one["DBInstanceIdentifier"] for one in cluster()["DBClusterMembers"] if not one["IsClusterWriter"])
        order(to)
        until(lambda: writer() == to and cluster()["Status"] == "available")
        before = len(load.acknowledged)
        until(lambda: len(load.acknowledged) > before + 100)
    finally:
        load.ended = True
        load.thread.join()
    acknowledged = ",".join(map(str, load.acknowledged))
    rows = ask(load.host, f"SELECT COUNT(*) FROM app.numbers WHERE number IN ({acknowledged})")
    assert rows == len(load.acknowledged)
    until(lambda: events("db-cluster", "shop", "failover"))
    messages = events("db-cluster", "shop", "failover")
    assert len(messages) == 2
    assert messages[0].startswith("Started")
    assert messages[0].endswith(f"AZ failover to DB instance: {to}")
    assert messages[1] == f"Completed customer initiated failover to DB instance: {to}"
    print(f"{len(load.acknowledged)} rows acknowledged, {rows} there; longest gap {load.gap * 1000:.0f} ms")
