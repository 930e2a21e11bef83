"""What holds in both modes."""

import warnings

import application
import pymysql
import pytest
from borealis_db import Borealis, BorealisError
from sqlalchemy.exc import OperationalError

connection_ids: set[int] = set()


@pytest.mark.parametrize("_repetition", range(3))
def test_each_test_has_the_initial_data(borealis: Borealis, _repetition: int) -> None:
    assert application.count_orders() == 1
    assert 100 <= application.place_order() < 120
    with borealis.writer.connect(autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT * FROM stock ORDER BY label")
        assert list(cursor) == [("product 1", 9), ("product 2", 0)]
        assert cursor.execute("SELECT * FROM available") == 1
        with pytest.raises(pymysql.IntegrityError):
            cursor.execute("INSERT INTO orders (product_id) VALUES (3)")
        cursor.execute("DROP TABLE orders")
    with application.engine.connect() as pooled:
        connection_ids.add(pooled.exec_driver_sql("SELECT CONNECTION_ID()").scalar_one())
    assert len(connection_ids) == 1


def test_the_migrated_values_are_exact(borealis: Borealis) -> None:
    conditions = r"""single = CAST(1.2345678 AS FLOAT), exact = 12345678901234567890.0123456789, bits = 257,
        HEX(bytes) = '00FF275C', words = '100% ''🙂''\\\0\n', HEX(latin) = 'E9', document->>'$.a[2]' = '"',
        ST_AsText(point) = 'POINT(1 2)', day + 0 = 0, UNIX_TIMESTAMP(changed) = 1704067200.5, choice + 0 = 2,
        hidden = 7, computed = 1, @@collation_database = 'utf8mb4_bin'"""
    with borealis.writer.connect() as connection, connection.cursor() as cursor:
        cursor.execute(f"SELECT {conditions} FROM `odd ``values` WHERE id = 0")
        assert list(cursor) == [(1,) * 14]
        assert cursor.execute("SELECT id FROM `odd ``values` WHERE changed IS NULL") == 1


def test_a_commit_loses_its_reply(borealis: Borealis) -> None:
    borealis.lose_commit_reply()
    with pytest.raises(OperationalError, match="2013"):
        application.place_order()
    assert application.count_orders() == 2


def test_a_commit_conflicts(borealis: Borealis) -> None:
    borealis.cause_conflict(times=2)
    for _ in range(2):
        with pytest.raises(OperationalError, match="1213"):
            application.place_order()
    application.place_order()
    assert application.count_orders() == 2


def test_an_autocommit_statement_conflicts(borealis: Borealis) -> None:
    borealis.cause_conflict()
    with borealis.writer.connect(autocommit=True) as connection, pytest.raises(pymysql.OperationalError, match="1213"):
        connection.query("DELETE FROM orders")


def test_a_fault_spares_other_tables(borealis: Borealis) -> None:
    borealis.simulate("ERROR 1205 BEFORE WRITE", table="orders")
    with application.engine.begin() as connection:
        connection.exec_driver_sql("UPDATE products SET stock = 5")
    with pytest.raises(OperationalError, match="1205"):
        application.place_order()


def test_a_fault_needs_an_existing_table(borealis: Borealis) -> None:
    with pytest.raises(BorealisError, match="invoices"):
        borealis.cause_conflict(table="invoices")


def test_a_schema_change_is_undone_while_a_transaction_has_read_the_table(
    borealis: Borealis, request: pytest.FixtureRequest
) -> None:
    with borealis.writer.connect() as connection:
        connection.query("ALTER TABLE orders ADD note TEXT")
        connection.query("SELECT * FROM orders")
        with warnings.catch_warnings(action="ignore"):
            request.getfixturevalue("_borealis_database").begin_test()
    with borealis.writer.connect() as connection, connection.cursor() as cursor:
        assert cursor.execute("SHOW COLUMNS FROM orders") == 2
