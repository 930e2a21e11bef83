"""Needs --borealis-stale-reader."""

from typing import TYPE_CHECKING

import application
import pytest

if TYPE_CHECKING:
    from borealis_db import Borealis
    from sqlalchemy import Engine


@pytest.mark.parametrize("fails_over", [True, False])
def test_the_reader_misses_every_write(borealis: Borealis, reader: Engine, *, fails_over: bool) -> None:
    assert application.count_orders(reader) == 1
    if fails_over:
        borealis.fail_over()
    application.place_order()
    assert (application.count_orders(), application.count_orders(reader)) == (2, 1)
    borealis.release_reader()
    assert application.count_orders(reader) == 2
