"""Needs --borealis-mode=multi-master."""

import pymysql
import pytest
from borealis_db import Borealis, BorealisError


def test_two_writers_conflict(borealis: Borealis) -> None:
    with borealis.writers[0].connect() as first, borealis.writers[1].connect() as second:
        first.query("UPDATE products SET stock = stock - 1 WHERE stock = 10")
        second.query("UPDATE products SET stock = stock - 1 WHERE stock = 10")
        second.commit()
        with pytest.raises(pymysql.OperationalError, match="1213"):
            first.commit()


def test_there_is_no_replica(borealis: Borealis) -> None:
    for fault in (borealis.hold_reader, borealis.fail_over):
        with pytest.raises(BorealisError, match="needs a single-master cluster"):
            fault()
