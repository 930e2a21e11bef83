"""Tests as people write them for mysql:8.0 with Testcontainers; only the image's name is another one."""

import os
import time
from typing import TYPE_CHECKING

import sqlalchemy
from sqlalchemy.exc import OperationalError
from testcontainers.community.mysql import MySqlContainer

if TYPE_CHECKING:
    from pathlib import Path

IMAGE = os.environ["IMAGE"]


def test_version() -> None:
    with MySqlContainer(IMAGE, dialect="pymysql") as mysql:
        engine = sqlalchemy.create_engine(mysql.get_connection_url())
        with engine.begin() as connection:
            (version,) = connection.execute(sqlalchemy.text("select version()")).one()
            assert version.startswith("8.0")


def test_seed(tmp_path: Path) -> None:
    (tmp_path / "1.sql").write_text("CREATE TABLE stuff (name VARCHAR(9)); INSERT INTO stuff VALUES ('first')")
    with MySqlContainer(IMAGE, dialect="pymysql", seed=str(tmp_path)) as mysql:
        engine = sqlalchemy.create_engine(mysql.get_connection_url())
        with engine.begin() as connection:
            assert connection.execute(sqlalchemy.text("select name from stuff")).scalar_one() == "first"


def test_failover() -> None:
    """What mysql:8.0 has not: the writer dies, and the next write finds another one behind the same port."""
    with MySqlContainer(IMAGE, dialect="pymysql") as mysql:
        engine = sqlalchemy.create_engine(mysql.get_connection_url(), pool_pre_ping=True)
        writer = sqlalchemy.text("select @@aurora_server_id")
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text("create table t (a int primary key)"))
            old = connection.execute(writer).scalar_one()
        code, _ = mysql.exec(["borealis-node", "playground", "kill", old])
        assert code == 0
        end = time.monotonic() + 30
        while True:
            try:
                with engine.begin() as connection:
                    connection.execute(sqlalchemy.text("insert into t values (1)"))
                    assert connection.execute(writer).scalar_one() != old
                break
            except OperationalError:
                assert time.monotonic() < end
