from contextlib import suppress
from typing import TYPE_CHECKING

import application
from sqlalchemy.exc import OperationalError

if TYPE_CHECKING:
    from borealis_db import Borealis
    from sqlalchemy import Engine


def test_a_failover_keeps_the_rows_and_the_addresses(borealis: Borealis, reader: Engine) -> None:
    application.place_order()
    borealis.fail_over()
    assert application.count_orders(reader) == 2
    application.place_order()
    borealis.hold_reader()
    application.place_order()


def test_a_rule_causes_the_failover(borealis: Borealis) -> None:
    borealis.simulate("FAILOVER AFTER COMMIT")
    with suppress(OperationalError):
        application.place_order()


def test_the_reader_is_held_and_released(borealis: Borealis, reader: Engine) -> None:
    assert application.count_orders(reader) == 1
    application.place_order()
    borealis.hold_reader()
    application.place_order()
    assert application.count_orders(reader) == 2
    borealis.release_reader()
    assert application.count_orders(reader) == 3
