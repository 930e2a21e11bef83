"""Runs in an environment that has only the wheel and its dependencies, and is not activated."""

import importlib.metadata
from typing import TYPE_CHECKING

import pymysql
import pytest

if TYPE_CHECKING:
    from borealis_db import Borealis


def test_rows_survive_a_failover(borealis: Borealis) -> None:
    with borealis.writer.connect(autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TABLE orders (id INT PRIMARY KEY)")
        cursor.execute("INSERT INTO orders VALUES (1)")
        borealis.fail_over()
        with pytest.raises(pymysql.OperationalError):
            cursor.execute("INSERT INTO orders VALUES (2)")
    with borealis.writer.connect(autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("INSERT INTO orders VALUES (2)")
        assert cursor.execute("SELECT id FROM orders") == 2


def test_the_wheel_has_the_licences_and_the_types() -> None:
    names = {file.name for file in importlib.metadata.files("borealis-db") or []}
    assert names >= {"LICENSE", "NOTICE", "THIRD-PARTY-LICENSES", "py.typed"}
